//! A TCP relay in front of a node, which loses the node's answers.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::future::try_join;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

/// Runs until the test's runtime ends.
pub struct Relay {
    pub address: String,
}

impl Relay {
    /// Passes on every request. Once a connection has carried `marker`, its client hears nothing more.
    pub async fn losing_answers_after(marker: &'static [u8], node: impl Into<String>) -> Self {
        let node = node.into();
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("an address").to_string();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(relay(client, node.clone(), marker));
            }
        });
        Self { address }
    }
}

async fn relay(mut client: TcpStream, node: String, marker: &[u8]) -> io::Result<((), ())> {
    let mut node = TcpStream::connect(node).await?;
    let ((mut from_client, mut to_client), (mut from_node, mut to_node)) = (client.split(), node.split());
    let is_losing = AtomicBool::new(false);
    let requests = async {
        let mut sent = Vec::new();
        while let count @ 1.. = from_client.read_buf(&mut sent).await? {
            is_losing.store(sent.windows(marker.len()).any(|bytes| bytes == marker), Ordering::SeqCst);
            to_node.write_all(&sent[sent.len() - count..]).await?;
        }
        Ok(())
    };
    let answers = async {
        let mut buffer = [0; 4096];
        while let count @ 1.. = from_node.read(&mut buffer).await? {
            if !is_losing.load(Ordering::SeqCst) {
                to_client.write_all(&buffer[..count]).await?;
            }
        }
        Ok(())
    };
    try_join(requests, answers).await
}
