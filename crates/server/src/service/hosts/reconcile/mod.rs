//! Compares the holds of a subtree with an inventory of what exists, and repairs the drift with ordinary commands.
//! The ledger knows nothing of inventories.
//!
//! | file | subject |
//! |---|---|
//! | `gather` | the items and the holds, by key |
//! | `owners` | whose holds are compared |
//! | `lines` | the amounts of the items |
//! | `changes` | the keys that were reserved or released after the inventory |
//! | `compare` | the drift, the steps that repair it, and the guard against mass release; pure |
//! | `repair` | proposing those steps |

mod changes;
mod compare;
mod gather;
mod lines;
mod owners;
mod repair;
#[cfg(test)]
mod tests;

use quorate_base::panics::{Isolated, isolate};
use quorate_base::reason;
use quorate_codec::access::TOP;
use quorate_codec::command;
use quorate_ledger::access::Permission;
use quorate_ledger::{Malformed, Rejection, Revision};
use quorate_node::{Error, ErrorKind};
use quorate_proto::v1;
use quorate_proto::v1::RepairOutcome;
use tokio::time::Instant;

use self::changes::Changes;
use self::compare::Drift;
use crate::service::access::Need;
use crate::service::call::size;
use crate::service::{Caller, Failure, Service};

const MAX_LISTED: usize = 1_000;
const MAX_LISTED_BYTES: usize = 1 << 20;
const MESSAGE_CHARACTERS: usize = 400;

impl Service {
    pub(in crate::service) async fn reconcile(
        &self,
        caller: &Caller,
        request: v1::ReconcileRequest,
    ) -> Result<v1::ReconcileResponse, Failure> {
        // Boxed: it would make the future of the adapters large.
        Isolated::when(!request.apply, "Reconcile", Box::pin(self.run_reconcile(caller, request))).await?
    }

    async fn run_reconcile(
        &self,
        caller: &Caller,
        mut request: v1::ReconcileRequest,
    ) -> Result<v1::ReconcileResponse, Failure> {
        crate::service::normalize_names(&mut request);
        self.node.linearize(caller.deadline).await.map_err(|error| Failure::from(error).before_command())?;
        let authorized =
            self.authorize_locally(caller, Need::Subtree(&[Permission::View]), Some(&mut request.scope))?;
        let caller = authorized.as_ref().unwrap_or(caller);
        if request.apply {
            self.authorize_locally(caller, Need::Subtree(&[Permission::Settle]), Some(&mut request.scope))?;
        }
        self.check_inventory(&mut request)?;
        let fenced = self.fence_inventory(&mut request);

        let gathering = Box::pin(self.gather_entries(caller, &mut request));
        let (mut entries, skipped, notes) = Isolated::new("Reconcile", gathering).await??;
        let revision = self.node.state().revision();
        let mut changes = Changes::new(&request);
        if entries.values().any(|entry| entry.skip.is_none() && !entry.matches(&entry.held())) {
            changes.read_through(self, caller, revision).await?;
            for (key, entry) in &mut entries {
                if changes.affect(key, entry) {
                    entry.skip = Some(compare::Skip::Newer);
                }
            }
        }
        let (mut drift, mut response) = isolate("Reconcile", || compare::compare(entries, skipped))?;
        response.revision = revision;
        response.notes = fenced.into_iter().chain(notes).collect();
        self.metrics.note_drift(&response);
        if request.apply {
            if !response.mass_release.is_empty() && !request.allow_mass_release {
                let problem = format!(
                    "{}, so nothing was changed; if the inventory is complete, allow it with --allow-mass-release \
                     (allow_mass_release)",
                    response.mass_release
                );
                return Err(refusal(reason::MASS_RELEASE, problem, revision));
            }
            self.repair_drift(caller, &mut changes, &mut drift).await?;
        }
        list(&drift, &mut response);
        Ok(response)
    }

    /// An inventory that may be of a lost history is evidence only against the holds from before the cut. Returns a note.
    fn fence_inventory(&self, request: &mut v1::ReconcileRequest) -> Option<String> {
        let (now, state) = (self.node.log_time(), self.node.state());
        let epoch = state.fencing_epoch()?;
        request.revision = state.check_position(request.revision, request.epoch_id, now).err()? - 1;
        Some(format!(
            "changes since the restore are skipped; if the inventory is newer than that, give it epoch_id: {epoch}"
        ))
    }

    /// Leaves the scope empty if it stands for every tree.
    fn check_inventory(&self, request: &mut v1::ReconcileRequest) -> Result<(), Failure> {
        let (revision, last) = (request.revision, self.node.state().revision());
        if !matches!(request.scope.as_str(), "" | TOP) {
            let root = command::path("scope", &request.scope)?;
            if self.node.state().scope_at(&root).is_none() {
                return Err(Failure::not_found(Rejection::UnknownScopes(vec![root]), last));
            }
        } else if request.key_prefix.is_empty() {
            return Err(Malformed::new("scope", "is missing; comparing every tree needs a key_prefix").into());
        } else {
            request.scope.clear();
        }
        let problem = match revision {
            0 => "is missing".to_owned(),
            _ if revision > last => format!("is {revision}, and the ledger is only at {last}"),
            _ if request.epoch_id.is_some()
                && self.check_position(revision + 1, request.epoch_id).is_err() =>
            {
                return Err(stale("its revision is of another epoch of the ledger", last));
            }
            _ => return Ok(()),
        };
        let root = if request.scope.is_empty() { "SCOPE" } else { &request.scope };
        let remedy = format!("read it before taking the inventory: quorate scope get {root} --output json");
        Err(Malformed::new("revision", format!("{problem}; {remedy}")).into())
    }
}

fn list(drift: &[Drift], response: &mut v1::ReconcileResponse) {
    let with = |outcome: RepairOutcome| drift.iter().filter(move |drift| drift.outcome == outcome);
    let count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
    response.repaired = count(with(RepairOutcome::Repaired).count());
    response.rejected = count(with(RepairOutcome::Rejected).count());
    response.superseded = count(with(RepairOutcome::Superseded).count());
    let others = drift.iter().filter(|drift| drift.outcome != RepairOutcome::Rejected);
    let mut listed: Vec<_> =
        with(RepairOutcome::Rejected).chain(others).take(MAX_LISTED).map(Drift::encode).collect();
    listed.truncate(size::fitting(&listed, MAX_LISTED_BYTES));
    response.drift_omitted = count(drift.len() - listed.len());
    response.drift = listed;
}

fn reason_and_message(failure: &Failure) -> (String, String) {
    let detail = failure.detail(MESSAGE_CHARACTERS);
    (detail.reason.to_owned(), detail.message)
}

fn refusal(reason: &str, violation: String, revision: Revision) -> Failure {
    let rejection = Rejection::PreconditionFailed { reason: reason.into(), violations: vec![violation] };
    Failure::rejected(Box::new(rejection), revision, false)
}

fn stale(cause: &str, revision: Revision) -> Failure {
    refusal(reason::STALE_INVENTORY, format!("the inventory is too old: {cause}; take a new one"), revision)
}

/// Lets commands be applied between two pages of work.
async fn pause(caller: &Caller) -> Result<(), Failure> {
    tokio::task::yield_now().await;
    if Instant::now() >= caller.deadline {
        return Err(Error::new(ErrorKind::Untried, "the comparison needs a longer timeout").into());
    }
    Ok(())
}
