//! Batches of reserves, commits and releases. They cannot be made ahead: each names holds from earlier answers.

use quorate_client::{new_request_id, v1};
use tokio::sync::OwnedMutexGuard;

use super::Asker;
use crate::lifecycle::Cycle;

impl Asker {
    pub(super) async fn lifecycle(self, mut cycle: OwnedMutexGuard<Cycle>, size: usize) {
        while let Some(due) = self.course.next().await {
            let commands = (0..size).map(|_| cycle.command()).collect();
            let message = v1::BatchRequest { commands, ..Default::default() };
            let answer = self.client.batch(new_request_id(), message).await;
            self.note_batch(due, size, &answer);
            if let Ok(response) = answer {
                response.results.iter().for_each(|result| cycle.answered(result));
            }
        }
    }
}
