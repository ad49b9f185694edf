//! A backup, as the bytes of its file.

use std::time::Duration;

use bytes::Bytes;
use quorate_proto::v1::{BackupChunk, CreateBackupRequest};
use tokio::time::timeout;
use tonic::Streaming;

use super::call;
use crate::retry::{Repeat, words};
use crate::{Client, ClientError};

/// A node may be silent for so long between two chunks, or for the client's timeout if that is longer.
const SILENCE: Duration = Duration::from_secs(60);

impl Client {
    /// Begins a backup on any node. It has everything that was acknowledged before the call; with `local` it has what
    /// that node has applied, and needs no quorum. The timeout bounds only the beginning.
    pub async fn create_backup(&self, local: bool) -> Result<Backup, ClientError> {
        let chunks = call!(self, Repeat::Read, cluster.create_backup, CreateBackupRequest { local })?;
        Ok(Backup { chunks, patience: self.inner.timeout.max(SILENCE) })
    }
}

/// A backup on its way from one node.
#[derive(Debug)]
pub struct Backup {
    chunks: Streaming<BackupChunk>,
    patience: Duration,
}

impl Backup {
    /// The next bytes of the file; `None` when it is complete.
    ///
    /// # Errors
    ///
    /// [`ClientError::Unavailable`] when the node is lost. A backup cannot be resumed: begin another.
    pub async fn next(&mut self) -> Result<Option<Bytes>, ClientError> {
        let problem = match timeout(self.patience, self.chunks.message()).await {
            Ok(Ok(chunk)) => return Ok(chunk.map(|chunk| chunk.data)),
            Ok(Err(status)) => words(&status),
            Err(_) => format!("silent for {:?}", self.patience),
        };
        Err(ClientError::Unavailable { last: format!("the backup was cut off: {problem}") })
    }
}
