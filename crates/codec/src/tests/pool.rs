//! Guarantees, waiters, victims and extended bookings: samples for the round trips, and their own tests.

use quorate_ledger::event::{QueueChange, QueueEvent, QueueScanned, WaitEnd};
use quorate_ledger::hold::{HoldFlags, HoldName, JobTerms, RunTime};
use quorate_ledger::pool::{
    Borrowing, Cursor, Draw, Earmark, History, LaneHistory, Notice, NoticeCause, PoolRow, Preemptible,
    Progress, Retired, Scheduling, WaitTerms, Waiter,
};
use quorate_ledger::tree::{Pacing, Sharing, Timing};
use quorate_ledger::value::Window;

use super::*;

const SCOPE: ScopeId = ScopeId(3);
const RESOURCE: ResourceId = ResourceId(4);
const LOWEST: Scheduling = Scheduling { priority: i32::MIN, preemptible: true, confirm_release: true };
const FIRM: Scheduling = Scheduling { priority: 0, preemptible: false, confirm_release: false };
const LASTING: HoldFlags = HoldFlags { lasting: true, defer_cost: false, lease: false };
const DEFERRED: HoldFlags = HoldFlags { lasting: false, defer_cost: true, lease: false };
const JOB: JobTerms = JobTerms {
    run: Some(RunTime { ends_at: 9, notice_at: Some(8), is_declared: true }),
    alternative: 7,
    acknowledge_by: Some(6),
};
const EARMARKS: [Option<Earmark>; 4] =
    [None, Some(Earmark::Claim), Some(Earmark::DependentClaim), Some(Earmark::Head)];
const PROGRESS: [Progress; 3] = [
    Progress { retry_at: None, cursor: None },
    Progress { retry_at: Some(0), cursor: Some(Cursor { next: 0, moved_at: 0, repeats: false }) },
    Progress { retry_at: Some(7), cursor: Some(Cursor { next: 8, moved_at: 9, repeats: true }) },
];

/// A zero differs from an absent field.
fn pacing<A>(of: fn(&str) -> A) -> Pacing<A> {
    let sharing = Sharing {
        guarantee: Some(of("2.5")),
        lend: Some(of("0")),
        weight: Some(number("0.125")),
        notice_ms: Some(0),
        max_run_ms: Some(1),
        half_life_ms: Some(2),
        min_run_ms: Some(3),
        shared_priority: true,
    };
    Pacing { sharing, ..Pacing::default() }
}

fn terms() -> WaitTerms {
    WaitTerms {
        deadline: 9,
        scheduling: LOWEST,
        flags: DEFERRED,
        commit: false,
        ttl_ms: Some(8),
        tags: tags(),
        name: Some("ada".into()),
        run_ms: Some(7),
        acknowledge_within_ms: Some(6),
        draw: Some(Draw { booking: 5, lines: 4 }),
        overdraft: Some(Arc::new(quorate_ledger::hold::QueuedOverdraft {
            minimums: [(quorate_ledger::Name::parse("tokens").unwrap(), 3.into())].into(),
            cost: Some(2.into()),
            minimum_cost: Some(1.into()),
            optional: vec![quorate_ledger::Name::parse("api_calls").unwrap()],
        })),
    }
}

fn request(change: fn(&mut v1::ReserveRequest)) -> Message {
    let line =
        v1::Line { scope: "acme".into(), resource: "vcpus".into(), amount: "1".into(), ..Default::default() };
    let mut message = v1::ReserveRequest { lines: vec![line], ..Default::default() };
    change(&mut message);
    Message::Reserve(message)
}

fn reservations() -> [Command; 8] {
    [
        request(|_| {}),
        request(|message| message.wait_ms = Some(1)),
        request(|message| message.priority = -1),
        request(|message| message.run_ms = Some(1)),
        request(|message| (message.booking_id, message.wait_ms, message.priority) = (7, Some(1), 2)),
        request(|message| message.alternatives = vec![v1::Alternative { lines: message.lines.clone() }]),
        request(|message| message.preemptible = true),
        request(|message| (message.preemptible, message.confirm_release) = (true, true)),
    ]
    .map(|message| command::decode(message).expect("a command"))
}

pub(super) fn commands() -> Vec<Command> {
    let set = |fields| {
        let policy = NewPolicy { pacing: pacing(number), ..NewPolicy::default() };
        let (scope, resource) = (path("acme"), name("vcpus"));
        Action::SetQuota(Box::new(SetQuota {
            scope,
            resource,
            policy,
            fields,
            effective_at: None,
            if_version: None,
        }))
    };
    let fields = vec![
        PolicyField::Guarantee,
        PolicyField::Lend,
        PolicyField::Weight,
        PolicyField::Notice,
        PolicyField::MaxRun,
        PolicyField::HalfLife,
        PolicyField::MinRun,
        PolicyField::SharedPriority,
    ];
    let extend = Action::ExtendBooking(ExtendBooking::new(7, 9).expect("an extension"));
    let flagged = [
        request(|message| message.lasting = true),
        Message::UpdateHold(v1::UpdateHoldRequest { hold_id: 3, priority: Some(0), ..Default::default() }),
        Message::UpdateHold(v1::UpdateHoldRequest { hold_id: 3, run_ms: Some(1), ..Default::default() }),
        Message::UpdateHold(v1::UpdateHoldRequest { hold_id: 3, acknowledge: true, ..Default::default() }),
        Message::Reclaim(v1::ReclaimRequest {
            scope: "acme".into(),
            resource: "vcpus".into(),
            ..Default::default()
        }),
        request(|message| message.defer_cost = true),
        request(|message| (message.lease, message.ttl_ms) = (true, Some(5_000))),
        command::Message::ReportLease(v1::ReportLeaseRequest {
            hold_id: 3,
            used: "0".into(),
            top_up: "1.5".into(),
            ttl_ms: Some(5_000),
            ..Default::default()
        }),
        request(|message| {
            message.if_unchanged = Some(Box::new(v1::HoldCondition {
                revision: 9,
                hold_ids: vec![3],
                key: "vm".into(),
                epoch_id: Some(0),
            }));
        }),
    ]
    .map(|message| command::decode(message).expect("a command"));
    reservations()
        .into_iter()
        .chain(flagged)
        .chain([set(None), set(Some(fields)), extend].map(Command::from))
        .chain([Command::settle(3, Settlement::StartCost)])
        .collect()
}

pub(super) fn denial() -> Rejection {
    Rejection::Denied(
        [Rule::Guaranteed, Rule::LendingLimit, Rule::Earmarked]
            .map(|rule| Blocking { rule, ..blocking() })
            .into(),
    )
}

fn reserved() -> Reserved {
    let Body::Reserved(reserved) = hold_bodies().remove(0) else { panic!("a reservation") };
    reserved
}

/// A preemptible hold, and the grants of two waiters whose ids are below the revision.
fn grants() -> [Event; 3] {
    [
        (12, LOWEST, None),
        (3, FIRM, Some((0, "".into()))),
        (3, Scheduling { priority: 7, ..LOWEST }, Some((5, "bob".into()))),
    ]
    .map(|(hold, scheduling, queued)| {
        let name = Some("ada".into());
        let details =
            EventDetails { scheduling, flags: LASTING, job: Some(JOB), name, queued, ..Default::default() };
        event_with(Body::Reserved(Reserved { hold, ..reserved() }), details)
    })
}

pub(super) fn events() -> Vec<Event> {
    let origin = Origin { actor: "bob".into(), consumer: Some("alice".into()), job: Some("job-1".into()) };
    let queue = |change| {
        let alternatives =
            vec![reserved().lines; if matches!(change, QueueChange::Queued(_)) { 2 } else { 0 }];
        Body::Queue(Box::new(QueueEvent {
            hold: 3,
            alternatives,
            origin: origin.clone(),
            lines: reserved().lines,
            change,
        }))
    };
    let ends = [WaitEnd::Cancelled, WaitEnd::TimedOut, WaitEnd::Rejected(Box::new(denial()))];
    let changes = [
        QueueChange::Queued(terms()),
        QueueChange::Queued(WaitTerms { scheduling: FIRM, commit: true, ttl_ms: None, ..terms() }),
        QueueChange::Preempted { claimant: 7, until: 9, cause: None },
        QueueChange::Preempted { claimant: 0, until: 9, cause: Some(NoticeCause::RunTime) },
        QueueChange::Withdrawn,
        QueueChange::Prioritized(0),
        QueueChange::Acknowledged,
        QueueChange::Overdue,
    ];
    let changes = changes
        .into_iter()
        .chain(EARMARKS.map(QueueChange::Earmarked))
        .chain(ends.map(QueueChange::Dequeued));
    let scanned =
        |progress| Body::QueueScanned(Box::new(QueueScanned { root: SCOPE, path: path("acme"), progress }));
    let [.., mut itemized] = grants();
    itemized.details.edit(|details| details.actual_of = Some(3));
    let extended = Body::BookingExtended {
        id: 7,
        lines: reserved().lines,
        window: Window { start: 5, end: 9 },
        previous_end: 8,
    };
    let bodies = changes.map(queue).chain(PROGRESS.map(scanned)).chain([extended]);
    bodies.map(event_of).chain(grants()).chain([itemized]).collect()
}

pub(super) fn rows() -> Vec<Row> {
    let (held, used) = (amount("1.25"), amount("0"));
    let waiter = |earmark| {
        let lines = vec![HoldLine { scope: SCOPE, resource: RESOURCE, held, used }];
        PoolRow::Waiter(Arc::new(Waiter {
            id: 3,
            alternatives: vec![lines.clone(); 2],
            seniority: 2,
            lines,
            terms: terms(),
            queued_at: 4,
            signed: "bob".into(),
            earmark,
            revision: 5,
        }))
    };
    let notice = Notice {
        root: SCOPE,
        claimant: 7,
        until: 8,
        revision: 9,
        is_overdue: true,
        cause: Some(NoticeCause::Guest),
    };
    let subtree = LaneHistory {
        admitted: 2,
        borrowing: [(RESOURCE, Borrowing { since: 3, level: 4, average: i128::MAX })].into(),
    };
    let retired = PoolRow::Retired(SCOPE, Retired::from([("/a".into(), subtree.clone())]).into());
    let history = PoolRow::History(
        SCOPE,
        History {
            subtree,
            own: LaneHistory::default(),
            preempted: 5,
            released: 6,
            appointed_at: 7,
            appointments: [(vec![RESOURCE], 8)].into(),
        }
        .into(),
    );
    let preemptible = |notice| {
        PoolRow::Preemptible(3, Preemptible { priority: -2, confirm_release: true, notice, seniority: 4 })
    };
    let quota =
        Some(Quota::new(Policy::with_pacing(Limit::Inherit, Terms::default(), Timing::NONE, pacing(amount))));
    EARMARKS
        .map(waiter)
        .into_iter()
        .chain([None, Some(notice)].map(preemptible))
        .chain(PROGRESS.map(|progress| PoolRow::Progress(SCOPE, progress)))
        .chain([LASTING, DEFERRED].map(|flags| PoolRow::Flags(3, flags)))
        .chain([
            PoolRow::Job(3, JOB),
            PoolRow::Name(3, HoldName { scope: SCOPE, text: "ada".into() }),
            history,
            retired,
        ])
        .map(Row::Pool)
        .chain([Row::Account(
            SCOPE,
            Account { resource: RESOURCE, used, held, sequence: 6, version: 7, quota },
        )])
        .collect()
}

#[test]
fn each_scheduling_field_changes_the_fingerprint() {
    let fingerprints = std::collections::BTreeSet::from(reservations().each_ref().map(batch::fingerprint));
    assert_eq!(fingerprints.len(), 8);
    let acknowledged = request(|it| (it.wait_ms, it.acknowledge_within_ms) = (Some(1), Some(2)));
    let command = command::decode(acknowledged).expect("a command");
    let prepared = batch::Prepared::new(Default::default(), "".into(), "".into(), command).request;
    assert!(
        fingerprints.contains(&prepared.fingerprint)
            && prepared.fingerprint == batch::fingerprint(&prepared.command)
    );
}

#[test]
fn scheduling_fields_that_do_not_go_together_are_named() {
    assert_eq!(refused(request(|it| it.wait_ms = Some(0))), "wait_ms");
    assert_eq!(refused(request(|it| (it.wait_ms, it.mode) = (Some(1), v1::Mode::Force.into()))), "wait_ms");
    assert_eq!(refused(request(|it| it.run_ms = Some(0))), "run_ms");
    assert_eq!(refused(request(|it| it.acknowledge_within_ms = Some(1))), "acknowledge_within_ms");
    assert_eq!(refused(request(|it| it.confirm_release = true)), "confirm_release");
    assert_eq!(refused(request(|it| (it.booking_id, it.preemptible) = (7, true))), "booking_id");
}

#[test]
fn a_keyed_extension_may_compute_its_end_again() {
    let fingerprint = |end_ms, end_from_now_ms| {
        let message = v1::ExtendBookingRequest {
            booking_id: 7,
            end_ms,
            end_from_now_ms,
            key: "k".into(),
            ..Default::default()
        };
        let Ok(Command { key: Some(keyed), .. }) = command::decode(Message::ExtendBooking(message)) else {
            panic!("a keyed command")
        };
        keyed.fingerprint
    };
    assert_eq!(fingerprint(8, 5), fingerprint(9, 5));
    assert_ne!(fingerprint(8, 0), fingerprint(9, 0));
}

#[test]
fn a_redacted_guarantee_keeps_its_rule_and_has_no_figures() {
    let [limit, used, held, shortfall] = [Decimal::ZERO; 4];
    let redacted = Blocking { rule: Rule::Guaranteed, limit, used, held, shortfall, ..blocking() };
    let message = rejection::encode_blocking(&redacted);
    assert_eq!(rejection::decode_blocking(&message), Ok(redacted));
    assert_eq!([message.limit, message.used, message.held, message.shortfall], [""; 4]);
}

#[test]
fn a_grant_without_cost_has_no_itemization() {
    for event in grants() {
        assert_eq!(event::encode(&event, Position::default()).itemization, None);
    }
}

#[test]
fn abridged_events_of_a_pool_come_back_byte_for_byte() {
    let events: Vec<Event> =
        events().into_iter().zip(1..).map(|(event, revision)| Event { revision, ..event }).collect();
    let mut abridged = event::abridged::AbridgedEntry::new(0, Position::default());
    abridged.add_due(&events);
    let full = event::write_entry(&events, &[], &batch::commands(&[]), Position::default());
    assert_eq!(crate::block::in_full(&abridged.finish().expect("events")).expect("a block"), full);
}
