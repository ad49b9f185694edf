//! The charge of a replayed answer. The ledger does not remember it, so it is read from the event.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::long_work::aside_if;
use quorate_ledger::command::{Action, Mode, Settlement};
use quorate_ledger::outcome::{Charging, Note};
use quorate_ledger::{Command, Grant, Outcome, Revision};
use quorate_node::Read;
use tokio::time::Instant;

use crate::service::{Caller, Service};

/// The longest wait for this replica to apply the event.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// Bounds the decoded events in memory.
const EVENTS_PER_READ: usize = 256;

/// Whether the answer to a command has a charge, or that to one of its parts.
#[inline]
pub(super) fn has_charge(command: &Command) -> bool {
    match &command.action {
        Action::Consume(_) | Action::Refund(_) => true,
        Action::Settle(_, settlement) => matches!(
            settlement,
            Settlement::Commit(_) | Settlement::Actual(_) | Settlement::Report(_) | Settlement::Resize(_)
        ),
        Action::Reserve(reserve) => {
            reserve.commit || reserve.cost.is_some() || reserve.mode == Mode::Overdraft
        }
        Action::Batch(batch) => batch.commands().iter().any(has_charge),
        _ => false,
    }
}

/// The grant of a replayed outcome, with the revision of its event.
pub(super) fn replayed(outcome: &mut Outcome) -> Option<(Revision, &mut Grant)> {
    Some((outcome.revision, outcome.verdict.as_mut().ok().filter(|_| outcome.replayed)?))
}

/// Each part of an atomic batch has one event, and the last gives the batch its revision.
fn revisions(last: Revision, grant: &Grant) -> impl Iterator<Item = Revision> + use<> {
    (last + 1).saturating_sub(grant.details().parts.len().max(1) as u64)..=last
}

fn restore(grant: &mut Grant, revision: Revision, charges: &BTreeMap<Revision, Charging>) {
    *grant = if !grant.details().parts.is_empty() {
        let mut details = grant.details().clone();
        details
            .parts
            .iter_mut()
            .zip(revisions(revision, grant))
            .for_each(|(part, own)| restore(part, own, charges));
        Grant::new(grant.what, details)
    } else if let Some(charge) = charges.get(&revision) {
        grant.clone().with_charging(charge.clone())
    } else {
        let text = format!("the charge is unknown: this node does not have the event {revision}");
        grant.clone().with_notes(vec![Note { scope: None, text }])
    };
}

impl Service {
    /// The commands are done in any case, so an event that cannot be read gives a note and no failure.
    pub(super) async fn restore_charges(&self, grants: Vec<(Revision, &mut Grant)>, caller: &Caller) {
        let mut wanted: Vec<_> = grants.iter().flat_map(|(last, grant)| revisions(*last, grant)).collect();
        wanted.sort_unstable();
        let Some(&newest) = wanted.last() else { return };
        let now = Instant::now();
        let until = now + MAX_WAIT.min(caller.deadline.saturating_duration_since(now) / 2);
        drop(self.node.reach(Read::AtLeast(newest), until).await);
        let charges = aside_if(wanted.len() > 1, || {
            let reads =
                wanted.chunks(EVENTS_PER_READ).map_while(|some| self.node.events_at(some, usize::MAX).ok());
            let events = reads.flatten().filter_map(|message| self.decode_event(message).ok());
            events
                .map(|it| (it.revision, it.charging(|| self.node.state().plain_charge_id(it.revision))))
                .collect()
        });
        for (revision, grant) in grants {
            restore(grant, revision, &charges);
        }
    }
}
