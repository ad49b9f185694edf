//! One reservation per call.

use super::Asker;
use crate::meter::{Outcome, Outcomes};

impl Asker {
    pub(super) async fn unary(mut self) {
        let template = self.tree.reserve(0);
        while let Some(due) = self.course.next().await {
            let id = self.ids.next(due);
            let message = self.reservation(&template);
            let outcome = match self.client.reserve(id, message).await {
                Ok(response) => Outcome::of_reserve(&response),
                Err(error) => {
                    self.meter.trouble(|| error.to_string());
                    Outcome::of_error(&error)
                }
            };
            self.meter.note(due, Outcomes::of_one(outcome));
        }
    }
}
