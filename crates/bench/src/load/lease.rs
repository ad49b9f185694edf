//! Spends from leases: each client has a limiter on the budget of one leaf.

use quorate_client::{Client, Limiter, LimiterOptions};

use super::Asker;
use crate::meter::{Outcome, Outcomes};
use crate::tree::Tree;
use crate::{BenchError, Figure};

/// A budget of the default catalogue.
pub(super) const BUDGET: &str = "api_calls";

/// Spends that are timed together: the meter takes longer than one of them.
const SPENDS: usize = 1_000;

/// The ledger's own count.
pub(super) struct Totals {
    revision: u64,
    spent: f64,
}

impl Totals {
    pub(super) async fn read(client: &Client, tree: &Tree) -> Result<Self, BenchError> {
        let response =
            client.get_quota(tree.root(), BUDGET).await.map_err(BenchError::client("read the budget"))?;
        let spent = response.quota.and_then(|quota| quota.period?.lifetime_used.parse().ok()).unwrap_or(0.0);
        Ok(Self { revision: response.revision, spent })
    }

    /// With the warm-up, and with the commands of other clients of the cluster.
    pub(super) fn since(&self, before: &Self) -> [Figure; 3] {
        let (spent, commands) = (self.spent - before.spent, (self.revision - before.revision) as f64);
        [
            Figure { name: "spends in the ledger", value: spent, unit: "" },
            Figure { name: "log commands", value: commands, unit: "" },
            Figure { name: "spends per log command", value: spent / commands.max(1.0), unit: "" },
        ]
    }
}

impl Asker {
    pub(super) async fn lease(mut self, options: LimiterOptions) {
        let scope = self.tree.leaf(self.draw.pick(&mut self.random));
        let limiter = match Limiter::new(&self.client, &scope, BUDGET, options) {
            Ok(limiter) => limiter,
            Err(error) => return self.meter.trouble(|| error.to_string()),
        };
        while let Some(due) = self.course.next().await {
            let mut outcomes = Outcomes::default();
            for _ in 0..SPENDS {
                match limiter.spend(1).await {
                    Ok(()) => outcomes.count(Outcome::Done),
                    Err(error) => {
                        self.meter.trouble(|| error.to_string());
                        outcomes.count(Outcome::of_error(&error));
                        break;
                    }
                }
            }
            self.meter.note(due, outcomes);
            // The limiter refills on this thread too.
            tokio::task::yield_now().await;
        }
        let (problem, closed) = (limiter.last_error(), limiter.close().await);
        if let Some(problem) = problem.or(closed.err().map(|error| error.to_string())) {
            self.meter.trouble(|| problem);
        }
    }
}
