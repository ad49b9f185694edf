//! A port-forward that can be narrow, or change its target. Open connections stay where they are, as when a DNS name is repointed.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy, copy_bidirectional};
use tokio::net::tcp::{ReadHalf, WriteHalf};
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
        Self::start(target, after, None).await
    }

    /// Each connection carries so many bytes a second in each direction. The kernel's buffers queue the rest.
    pub async fn narrow(target: &str, rate: u32) -> Self {
        Self::start(target, None, Some(rate)).await
    }

    async fn start(target: &str, after: Option<u64>, rate: Option<u32>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = format!("localhost:{}", listener.local_addr().expect("bound").port());
        let target = Arc::new(Mutex::new(target.to_owned()));
        let (mut task, closed) = (JoinSet::new(), Arc::default());
        task.spawn(forward(listener, Arc::clone(&target), Arc::clone(&closed), after, rate));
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
    rate: Option<u32>,
) {
    let mut connections = JoinSet::new();
    while let Ok((mut near, _)) = listener.accept().await {
        let target = target.lock().expect("not poisoned").clone();
        let (closed, cut) = (Arc::clone(&closed), cut.take());
        connections.spawn(async move {
            let mut far = TcpStream::connect(target).await?;
            near.set_nodelay(true)?;
            far.set_nodelay(true)?;
            let carried = match (cut, rate) {
                (None, None) => copy_bidirectional(&mut near, &mut far).await.map(drop),
                (None, Some(rate)) => {
                    let ((up, to_near), (down, to_far)) = (near.split(), far.split());
                    tokio::try_join!(trickle(up, to_far, rate), trickle(down, to_near, rate)).map(drop)
                }
                (Some(bytes), _) => {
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

async fn trickle(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, rate: u32) -> std::io::Result<()> {
    let mut piece = [0; 4 << 10];
    while let length @ 1.. = from.read(&mut piece).await? {
        to.write_all(&piece[..length]).await?;
        tokio::time::sleep(Duration::from_secs(length as u64) / rate).await;
    }
    to.shutdown().await
}
