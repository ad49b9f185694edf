//! A port-forward whose target can change. Open connections stay where they are, as when a DNS name is repointed.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use tokio::io::{AsyncReadExt as _, copy, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

pub struct Forwarder {
    /// With a host name.
    pub address: String,
    target: Arc<Mutex<String>>,
    closed: Arc<AtomicUsize>,
    _task: JoinSet<()>,
}

impl Forwarder {
    pub async fn to(target: &str) -> Self {
        Self::cutting_once(target, None).await
    }

    /// Cuts the first connection after so many bytes from the target.
    pub async fn cutting_once(target: &str, after: Option<u64>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = format!("localhost:{}", listener.local_addr().expect("bound").port());
        let target = Arc::new(Mutex::new(target.to_owned()));
        let (mut task, closed) = (JoinSet::new(), Arc::default());
        task.spawn(forward(listener, Arc::clone(&target), Arc::clone(&closed), after));
        Self { address, target, closed, _task: task }
    }

    /// How many connections it has carried to their end.
    pub fn closed(&self) -> usize {
        self.closed.load(Ordering::SeqCst)
    }

    pub fn repoint(&self, target: &str) {
        target.clone_into(&mut self.target.lock().expect("not poisoned"));
    }
}

async fn forward(
    listener: TcpListener,
    target: Arc<Mutex<String>>,
    closed: Arc<AtomicUsize>,
    mut cut: Option<u64>,
) {
    let mut connections = JoinSet::new();
    while let Ok((mut near, _)) = listener.accept().await {
        let target = target.lock().expect("not poisoned").clone();
        let (closed, cut) = (Arc::clone(&closed), cut.take());
        connections.spawn(async move {
            let mut far = TcpStream::connect(target).await?;
            near.set_nodelay(true)?;
            far.set_nodelay(true)?;
            let carried = match cut {
                None => copy_bidirectional(&mut near, &mut far).await.map(drop),
                Some(bytes) => {
                    let ((mut up, mut to_near), (down, mut to_far)) = (near.split(), far.split());
                    let mut down = down.take(bytes);
                    tokio::select! {
                        carried = copy(&mut up, &mut to_far) => carried.map(drop),
                        carried = copy(&mut down, &mut to_near) => carried.map(drop),
                    }
                }
            };
            closed.fetch_add(1, Ordering::SeqCst);
            carried
        });
    }
}
