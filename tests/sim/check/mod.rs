//! What must hold of a run: the invariants, one a file, checked on the events that the cluster has in the
//! end, on what clients were told, on what the nodes said of themselves on the way, and on their disks.
//!
//! | file | invariant |
//! |---|---|
//! | `real_time`, `linear` | S1, of commands as the log shows it, and as a search finds it that knows no log; of reads in `../reads/` |
//! | `once` | S2 no acknowledged command is lost, S3 each takes effect once and is answered as it was decided |
//! | `counters`, `clock` | S4 conservation and ceilings, counted once more |
//! | `rate` | S4 over time: no more is granted than a rate and a period allow |
//! | `calendar`, `counted` | S4 over time: decisions under calendar periods, and under a rate that counts its denials |
//! | `prepaid` | S4 of money: credits, a cap and the invoice |
//! | `sharing` | S4 of a shared pool: guarantees, waiters and victims |
//! | `bookings` | the windows of a booking are those asked for, and each ends once and on time |
//! | `agreement` | S5 equal digests at equal revision, on every node and at all times |
//! | `raft`, `forward` | S6 what Raft promises, of the logs on the disks, and of what nodes say of themselves |
//! | `stream`, `proofs` | S7 the stream of events has no gap, its decisions follow, its tree is what nodes sign; of watchers in `../watchers` |
//! | `stops` | S8 who meets a failed or damaged disk stops, and nobody else does |
//! | `permission` | S9 no effect without permission |
//! | `automation/` | S10 rules, autoscaling and alerts do what is called for, at once and only once |
//! | `heals` | L1 everything heals, for which `../run` waits |
//! | `progress` | L2 a majority goes on while a fault lasts |
//! | `stalls` | L4 the status explains every outage, and only a node at fault goes out of service |
//!
//! What must hold of time is in `../deadlines/`.

pub mod agreement;
mod automation;
mod bookings;
mod calendar;
pub mod clock;
mod counted;
mod counters;
pub mod forward;
pub mod heals;
pub mod linear;
mod once;
pub mod permission;
mod prepaid;
pub mod progress;
pub mod proofs;
pub mod raft;
mod rate;
mod real_time;
mod sharing;
pub mod stalls;
pub mod stops;
mod stream;

use std::collections::{BTreeMap, BTreeSet};

use counters::Ledger;
use quorate::client::v1::Event;
use quorate::client::v1::batch_command::Command;
use quorate::client::v1::event::Body;
use quorate_codec::event;
use quorate_ledger::{ResourceId, State};

use crate::fair::FAIR;
use crate::tenants::is_by_tenant;
use crate::workload::{Asked, Operation};

/// What is wrong, in words.
pub type Verdict = Result<(), String>;

/// Puts the codes of the violated invariants in front of a problem. `scripts/planted.sh` reads them.
pub fn violates<E: std::fmt::Display>(invariants: &'static str) -> impl Fn(E) -> String {
    move |problem| format!("violates {invariants}: {problem}")
}

/// Checks events against what clients asked and were told. Every operation must have been
/// answered, so nothing may be left over on either side.
pub fn check_history(events: &[Event], history: &[Operation]) -> Verdict {
    stream::check(events).map_err(violates("S7"))?;
    once::check(events, history).map_err(violates("S2, S3"))?;
    real_time::check(events, history).map_err(violates("S1"))?;
    rate::check(events).map_err(violates("S4"))?;
    calendar::check(events).map_err(violates("S4"))?;
    counted::check(events, history).map_err(violates("S4"))?;
    prepaid::check(events).map_err(violates("S4"))?;
    sharing::check(events).map_err(violates("S4"))?;
    bookings::check(events).map_err(violates("S4"))?;
    automation::check(events)?;
    let mut ledger = Ledger::default();
    let by_id = operations(history);
    let elsewhere = elsewhere(events, &by_id);
    events
        .iter()
        .filter(|event| !elsewhere.contains(&event.revision))
        .try_for_each(|event| match by_id.get(event.request_id.as_str()) {
            Some(operation) => ledger.replay(event, operation),
            None => ledger.replay_time(event),
        })
        .map_err(violates("S4"))
}

/// Lets an event happen, as it stands in the stream, to the state before it.
pub fn fold(state: &mut State, event: &Event) -> Verdict {
    let decimals = |id: ResourceId| state.resources().get(id.0 as usize).map(|resource| resource.decimals);
    let event = event::decode(event.clone(), &decimals).map_err(|error| error.to_string())?;
    state.evolve(&event);
    Ok(())
}

/// Whether nobody asked for an event: it was time, or a rule, autoscaling or an alert acted.
fn is_by_time(event: &Event) -> bool {
    event.request_id.is_empty()
}

/// Whether no client has it in its history: a node made its request id, or a tenant, whose token may end before it
/// learns the outcome.
fn is_outside_history(event: &Event) -> bool {
    is_by_tenant(event)
        || matches!(
            command(event),
            Some(Command::UpgradeCluster(_) | Command::CountDenials(_) | Command::RecordOperation(_))
        )
}

/// What was asked for.
fn command(event: &Event) -> Option<&Command> {
    event.command.as_ref()?.command.as_ref()
}

/// How much of a resource a `consume` asked for, and whether it was granted.
fn consumed(event: &Event, resource: &str) -> Option<(u64, bool)> {
    let Command::Consume(consume) = command(event)? else { return None };
    let line = consume.lines.iter().find(|line| line.resource == resource)?;
    let amount = line.amount.parse().expect("the keeper asks for whole numbers");
    Some((amount, matches!(event.body, Some(Body::Consumed(_)))))
}

/// Operations by their ids.
pub fn operations(history: &[Operation]) -> BTreeMap<String, &Operation> {
    history.iter().map(|operation| (operation.request_id.to_string(), operation)).collect()
}

/// The events that came of commands to trees of which nobody keeps account here, at once or by time.
pub fn elsewhere(events: &[Event], by_id: &BTreeMap<String, &Operation>) -> BTreeSet<u64> {
    let mut elsewhere = BTreeSet::new();
    let mut fair = None;
    for event in events {
        fair = fair.or_else(|| event.touched.iter().find(|it| it.scope == FAIR).map(|it| it.scope_id));
        let is_asked =
            by_id.get(&event.request_id).is_some_and(|operation| operation.asked == Asked::Elsewhere);
        let made = match &event.body {
            _ if !is_by_time(event) => None,
            Some(Body::Expired(expired)) => Some(expired.hold_id),
            Some(Body::Consumed(forfeit)) => Some(forfeit.hold_id),
            Some(Body::OverrideSwitched(switched)) => Some(switched.schedule_id),
            Some(Body::IncreaseChanged(changed)) => changed.increase.as_ref().map(|it| it.increase_id),
            Some(Body::ScheduleFailed(failed)) => Some(failed.schedule_id),
            Some(Body::QuotaSet(set)) => Some(set.schedule_id),
            Some(Body::TransferReturned(returned)) => Some(returned.transfer_id),
            Some(Body::Accrued(accrued)) => Some(accrued.hold_id),
            Some(Body::BookingEnded(ended)) => Some(ended.booking_id),
            Some(Body::Reserved(granted)) => Some(granted.hold_id),
            Some(Body::Earmarked(waiter)) => Some(waiter.hold_id),
            Some(Body::Dequeued(waiter)) => Some(waiter.hold_id),
            Some(Body::Preempted(victim)) => Some(victim.hold_id),
            Some(Body::NoticeWithdrawn(victim)) => Some(victim.hold_id),
            Some(Body::PreemptionOverdue(victim)) => Some(victim.hold_id),
            _ => None,
        };
        let is_dry = matches!(&event.body, Some(Body::BudgetExhausted(dry)) if Some(dry.scope_id) == fair);
        if is_asked
            || is_dry
            || matches!(
                event.body,
                Some(Body::CreditActivated(_) | Body::CreditLapsed(_) | Body::QueueScanned(_))
            )
            || automation::is_automatic(event)
            || is_outside_history(event)
            || made.is_some_and(|made| elsewhere.contains(&made))
        {
            elsewhere.insert(event.revision);
        }
    }
    elsewhere
}

#[cfg(test)]
mod tests;
