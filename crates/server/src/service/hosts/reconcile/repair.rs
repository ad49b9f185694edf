//! Proposes repairs as commands of the caller. Each has an idempotency key that a concurrent reconcile derives too.
//! The commands of one key go in turn, each on the condition that only its predecessors have changed the key's holds.

use std::collections::VecDeque;
use std::sync::Arc;

use quorate_base::reason;
use quorate_codec::batch::Prepared;
use quorate_codec::command::{Message, condition_mut};
use quorate_codec::idempotency;
use quorate_ledger::access::Permission;
use quorate_ledger::command::Precondition;
use quorate_ledger::{Command, HoldId, Malformed, Rejection, Revision, State};
use quorate_node::{Error, ErrorKind};
use quorate_proto::v1;
use quorate_proto::v1::{HoldDriftKind, RepairOutcome};

use super::changes::Changes;
use super::compare::{Amounts, Drift, LiveHold, Step, text};
use super::{MESSAGE_CHARACTERS, reason_and_message};
use crate::service::write::prepare::{self, Door};
use crate::service::{Caller, Failure, Service};

/// Keys that are repaired together.
const CHUNK: usize = 256;
/// The greatest N of `KEY#rN`.
const MAX_SUFFIX: u32 = 2_000;

/// The remaining commands for one key.
struct Repair {
    /// Of its drift in the chunk.
    index: usize,
    proposals: VecDeque<Proposal>,
    condition: v1::HoldCondition,
}

struct Proposal {
    message: Message,
    after_denial: Option<Message>,
}

impl Service {
    pub(super) async fn repair_drift(
        &self,
        caller: &Caller,
        changes: &mut Changes,
        drift: &mut [Drift],
    ) -> Result<(), Failure> {
        let reason = match &*caller.reason {
            "" => format!("reconcile with the inventory of revision {}", changes.since).into(),
            _ => Arc::clone(&caller.reason),
        };
        let caller = Caller { reason, ..caller.clone() };
        for chunk in drift.chunks_mut(CHUNK) {
            self.repair_chunk(&caller, changes, chunk).await.map_err(interrupted)?;
        }
        Ok(())
    }

    async fn repair_chunk(
        &self,
        caller: &Caller,
        changes: &mut Changes,
        chunk: &mut [Drift],
    ) -> Result<(), Failure> {
        self.node.linearize(caller.deadline).await?;
        let mut planned = Vec::new();
        for (index, drift) in
            chunk.iter_mut().enumerate().filter(|(_, drift)| drift.kind != HoldDriftKind::Invalid)
        {
            drift.outcome = RepairOutcome::Superseded;
            let proposals = plan(&self.node.state(), caller, drift, changes.since);
            match proposals {
                Ok(proposals) => planned.push((index, proposals)),
                Err(error) => reject(drift, &error.into()),
            }
        }
        // The events cover the time up to this revision, with holds that came and went, and the condition the rest.
        // It is read after the keys are chosen, so a rival's reservation is among the events or has the same key.
        let revision = self.node.state().revision();
        changes.read_through(self, caller, revision).await?;
        let mut repairs = Vec::new();
        for (index, proposals) in planned {
            let (Drift { key, entry, .. }, state) = (&chunk[index], self.node.state());
            let is_unchanged =
                |hold: &LiveHold| state.live_hold(hold.id).is_some_and(|now| now.revision <= changes.since);
            if entry.holds.iter().all(is_unchanged) && !changes.affect(key, entry) {
                let hold_ids = entry.holds.iter().take(Precondition::MAX_HOLDS).map(|hold| hold.id).collect();
                let condition = v1::HoldCondition {
                    revision,
                    hold_ids,
                    key: key.clone(),
                    epoch_id: state.fencing_epoch(),
                };
                repairs.push(Repair { index, proposals, condition });
            }
        }
        while !repairs.is_empty() {
            repairs = self.propose_repairs(caller, repairs, chunk).await?;
        }
        Ok(())
    }

    /// Proposes the next command of each repair, and returns the repairs that go on.
    async fn propose_repairs(
        &self,
        caller: &Caller,
        repairs: Vec<Repair>,
        chunk: &mut [Drift],
    ) -> Result<Vec<Repair>, Failure> {
        let (mut requests, mut sent, mut next) = (Vec::<Prepared>::new(), Vec::new(), Vec::new());
        for mut repair in repairs {
            let Some(Proposal { mut message, after_denial }) = repair.proposals.pop_front() else { continue };
            *condition_mut(&mut message).expect("every repair takes a condition") =
                Some(Box::new(repair.condition.clone()));
            if let Message::Release(release) = &message {
                repair.condition.hold_ids.retain(|id| *id != release.hold_id);
            }
            match prepare::request(caller, message) {
                Ok(request) => {
                    requests.push(request);
                    sent.push((repair, after_denial));
                }
                Err(error) => {
                    reject(&mut chunk[repair.index], &error.into());
                    next.push(repair);
                }
            }
        }
        if requests.is_empty() {
            return Ok(next);
        }
        let mut answers = self.decide(caller, Door::Batch, requests).await;
        for (mut repair, after_denial) in sent {
            let drift = &mut chunk[repair.index];
            match (answers.take(), after_denial) {
                (Ok(done), _) if done.replayed => repair.condition.revision = done.revision,
                (Ok(done), _) => {
                    repair.condition.revision = done.revision;
                    drift.outcome = drift.outcome.max(RepairOutcome::Repaired);
                }
                (Err(Failure::Failed(error)), _) if !matches!(error.kind, ErrorKind::NoRoom { .. }) => {
                    return Err(error.into());
                }
                (Err(Failure::Rejected { rejection, .. }), Some(message))
                    if matches!(*rejection, Rejection::Denied(_)) =>
                {
                    repair.proposals.push_front(Proposal { message, after_denial: None });
                }
                (Err(Failure::Rejected { rejection, .. }), _) if is_lost_race(&rejection) => continue,
                (Err(failure), _) => reject(drift, &failure),
            }
            next.push(repair);
        }
        Ok(next)
    }
}

/// Earlier repairs may have taken effect, so the call as a whole was neither untried nor rejected.
fn interrupted(failure: Failure) -> Failure {
    if matches!(&failure, Failure::Failed(error) if error.kind == ErrorKind::Fault && !error.is_panic()) {
        return failure;
    }
    let cause = failure.detail(MESSAGE_CHARACTERS).message;
    Error::new(
        ErrorKind::Unavailable,
        format!("the repairs were interrupted, and are safe to repeat: {cause}"),
    )
    .into()
}

fn is_lost_race(rejection: &Rejection) -> bool {
    match rejection {
        Rejection::HoldClosed { .. } | Rejection::HoldTooSmall { .. } => true,
        Rejection::PreconditionFailed { reason, .. } => {
            matches!(&**reason, reason::KEY_REUSED | reason::HOLD_CHANGED)
        }
        _ => false,
    }
}

fn reject(drift: &mut Drift, failure: &Failure) {
    drift.outcome = RepairOutcome::Rejected;
    drift.rejection = reason_and_message(failure);
}

pub(super) fn step_key(hold: HoldId, since: Revision, verb: &str) -> String {
    format!("reconcile/{since}/{verb}/{hold}")
}

fn plan(
    state: &State,
    caller: &Caller,
    drift: &Drift,
    since: Revision,
) -> Result<VecDeque<Proposal>, Malformed> {
    let resize = |hold_id: HoldId, amounts: &Amounts, verb: &str| {
        let key = step_key(hold_id, since, verb);
        Message::Resize(v1::ResizeRequest { hold_id, lines: lines(amounts), key, ..Default::default() })
    };
    // An item that moved then stays counted. A caller that cannot force every limit needs the released room first.
    let mut trees = drift.entry.wanted.0.iter().map(|((scope, _), _)| scope.tree());
    let reserves_first = trees.all(|tree| caller.session.rights.at(tree).has(Permission::Force));
    let mut proposals = VecDeque::new();
    for step in drift.entry.steps() {
        let (message, after_denial) = match step {
            Step::Release(hold_id, all) => {
                let (lines, key) = (lines(&all), step_key(hold_id, since, "release"));
                (Message::Release(v1::ReleaseRequest { hold_id, lines, key, ..Default::default() }), None)
            }
            Step::StartCost(hold_id) => {
                let key = step_key(hold_id, since, "start");
                (Message::StartCost(v1::StartCostRequest { hold_id, key, ..Default::default() }), None)
            }
            Step::Shrink(hold, to) => (resize(hold, &to, "shrink"), None),
            Step::Grow(hold, to, by) => {
                (resize(hold, &to, "grow"), Some(reserve(state, caller, drift, &by)?))
            }
            Step::Reserve(amounts) => (reserve(state, caller, drift, &amounts)?, None),
        };
        let position =
            if matches!(message, Message::Reserve(_)) && reserves_first { 0 } else { proposals.len() };
        proposals.insert(position, Proposal { message, after_denial });
    }
    Ok(proposals)
}

fn lines(amounts: &Amounts) -> Vec<v1::HoldAmount> {
    let lines = amounts.0.iter().map(|((scope, resource), amount)| v1::HoldAmount {
        scope: scope.to_string(),
        resource: resource.to_string(),
        amount: text(*amount),
    });
    lines.collect()
}

fn reserve(state: &State, caller: &Caller, drift: &Drift, amounts: &Amounts) -> Result<Message, Malformed> {
    let item = drift.entry.item.as_deref().expect("only an item lacks anything");
    let line = |v1::HoldAmount { scope, resource, amount }| v1::Line {
        scope,
        resource,
        amount,
        ..Default::default()
    };
    let lines = lines(amounts).into_iter().map(line).collect();
    Ok(Message::Reserve(v1::ReserveRequest { lines, key: free_key(state, caller, drift)?, ..item.clone() }))
}

/// The first of KEY, `KEY#r1`, `KEY#r2`, … that the caller has not used.
fn free_key(state: &State, caller: &Caller, drift: &Drift) -> Result<String, Malformed> {
    for number in u32::from(!drift.entry.holds.is_empty())..=MAX_SUFFIX {
        let key = if number == 0 { drift.key.clone() } else { format!("{}#r{number}", drift.key) };
        // One that is too long is refused only if it comes to be proposed.
        let Ok(mut probe) = idempotency::keyed(&key, Command::release(1)) else {
            return Ok(key);
        };
        if let Some(keyed) = &mut probe.key {
            keyed.key.own(&caller.session.identity());
        }
        if !state.knows_key_of(&probe) {
            return Ok(key);
        }
    }
    Err(Malformed::new("key", format!("has had {MAX_SUFFIX} repairs within the key window")))
}
