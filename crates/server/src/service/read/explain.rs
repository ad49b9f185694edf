//! Explains a denial from the current state.

use quorate_base::long_work::aside_if;
use quorate_base::panics::isolate;
use quorate_codec::command::Message;
use quorate_codec::view;
use quorate_ledger::access::{Permission, Rights};
use quorate_ledger::outcome::Blocking;
use quorate_ledger::query::Holder;
use quorate_ledger::tree::Rule;
use quorate_ledger::{self as ledger, Labels, Rejection, State};
use quorate_proto::v1;

use crate::service::call::failure::Explanation;
use crate::service::{Caller, Failure, Service};

/// Of how many blocking quotas a denial names the largest holders.
const MAX_EXPLAINED: usize = 3;

impl Service {
    /// Adds to a denial what this node knows now: so many largest holders per blocking quota, the end of a period, the
    /// window of a cap, and the bookings in the way.
    pub(in crate::service) fn explained(
        &self,
        caller: &Caller,
        failure: Failure,
        holders: usize,
        asking: &Asking,
    ) -> Failure {
        let is_timed = |blocking: &Blocking| {
            matches!(blocking.rule, Rule::PeriodLimit | Rule::Cap | Rule::LabelCap | Rule::Booked)
        };
        let Failure::Rejected { rejection, .. } = &failure else { return failure };
        if holders == 0
            && !matches!(&**rejection, Rejection::Denied(blocking) if blocking.iter().any(is_timed))
        {
            return failure;
        }
        // Bookings, and holds that are not indexed yet, are scanned.
        let scans = holders > 0
            || matches!(&**rejection, Rejection::Denied(blocking) if blocking.iter().any(|blocking| blocking.rule == Rule::Booked));
        let now = self.node.log_time();
        aside_if(scans, || {
            let state = self.node.state();
            let hold = asking.hold_id(&state, caller).and_then(|id| state.live_hold(id));
            let expiry = hold.and_then(|hold| Some(hold.expires_at?.get()));
            let labels = hold.map_or_else(|| asking.labels.clone(), ledger::PackedHold::labels);
            explain(&state, &caller.session.rights, failure, holders, now, expiry, &labels)
        })
    }
}

/// The hold that a command would keep for longer, or the labels of a new request.
#[derive(Default)]
pub(in crate::service) struct Asking {
    hold_id: ledger::HoldId,
    hold_key: String,
    hold_name: Option<Box<(ledger::Path, String)>>,
    pub(in crate::service) labels: Labels,
}

impl Asking {
    pub(in crate::service) fn of(message: &Message) -> Self {
        match message {
            Message::Renew(v1::RenewRequest { hold_id, hold_key, hold_scope, hold_name, .. })
            | Message::ReportLease(v1::ReportLeaseRequest {
                hold_id, hold_key, hold_scope, hold_name, ..
            })
            | Message::Commit(v1::CommitRequest { hold_id, hold_key, hold_scope, hold_name, .. }) => {
                let scope =
                    quorate_codec::idempotency::scope_of_name(hold_scope, hold_name, hold_key).ok().flatten();
                let hold_name = scope.map(|scope| Box::new((scope, hold_name.clone())));
                Self { hold_id: *hold_id, hold_key: hold_key.clone(), hold_name, ..Self::default() }
            }
            Message::Reserve(v1::ReserveRequest { labels, .. })
            | Message::Consume(v1::ConsumeRequest { labels, .. })
                if !labels.is_empty() =>
            {
                let mut pairs: Vec<_> = labels.iter().map(|(key, value)| (&**key, &**value)).collect();
                Self {
                    labels: Labels::from_pairs("labels", &mut pairs).unwrap_or_default(),
                    ..Self::default()
                }
            }
            _ => Self::default(),
        }
    }

    pub(in crate::service) fn hold_id(&self, state: &State, caller: &Caller) -> Option<ledger::HoldId> {
        let by_key = || {
            let mut key = quorate_codec::idempotency::key("hold_key", &self.hold_key).ok()?;
            key.own(&caller.session.identity());
            state.hold_with_key(&key, state.time()).ok()
        };
        let by_name = || {
            let (scope, name) = self.hold_name.as_deref()?;
            state.hold_with_name(scope, name, state.time()).ok()
        };
        Some(self.hold_id).filter(|id| *id != 0).or_else(by_key).or_else(by_name)
    }
}

pub(in crate::service) fn explain(
    state: &State,
    rights: &Rights,
    failure: Failure,
    count: usize,
    now: ledger::LogTime,
    expiry: Option<ledger::LogTime>,
    labels: &Labels,
) -> Failure {
    let Failure::Rejected { rejection, revision, replayed, .. } = failure else {
        return failure;
    };
    let holders = match &*rejection {
        Rejection::Denied(blocking) => {
            let explanation = |(position, blocking): (_, &Blocking)| {
                let is_told = position < MAX_EXPLAINED
                    && rights.at(blocking.quota.scope.as_str()).has(Permission::View);
                explanation(state, blocking, if is_told { count } else { 0 }, now, expiry, labels)
            };
            let all = || blocking.iter().enumerate().map_while(explanation).collect::<Vec<_>>();
            // The denial is decided, so after a panic it is told without them.
            isolate("the explanations of a denial", all).unwrap_or_default()
        }
        _ => Vec::new(),
    };
    Failure::Rejected { rejection, holders, revision, replayed }
}

/// `None` when the quota is gone since.
fn explanation(
    state: &State,
    blocking: &Blocking,
    holders: usize,
    now: ledger::LogTime,
    expiry: Option<ledger::LogTime>,
    labels: &Labels,
) -> Option<Explanation> {
    let (scope, resource) =
        (state.scope_at(&blocking.quota.scope)?, state.resource_id(&blocking.quota.resource)?);
    let mut explanation = Explanation::default();
    if holders > 0 {
        let largest: Vec<Holder> = state.largest_holders(&[(scope.id, resource)], holders).concat();
        explanation.holders = largest.iter().map(|holder| view::holder(state, holder)).collect();
    }
    match blocking.rule {
        Rule::PeriodLimit => explanation.period_ends_at_ms = scope.quota(resource)?.period_at(now)?.end,
        Rule::Cap => {
            // A rejection has only the figures of a cap, and several caps may have the same amount.
            let caps =
                scope.quota(resource)?.caps_at(now).filter(|(cap, _)| cap.amount.number() == blocking.limit);
            let closest = caps.min_by_key(|(_, current)| {
                (blocking.fits_at != Some(current.window.end), current.used.number() != blocking.used)
            });
            if let Some((cap, current)) = closest {
                explanation.window = cap.every.to_string();
                explanation.period_ends_at_ms = blocking.fits_at.unwrap_or(current.window.end);
            }
        }
        Rule::LabelCap => {
            let caps = state
                .label_cap_meters((scope.id, resource), now)
                .filter(|it| it.cap.amount.number() == blocking.limit);
            let counting = caps.filter_map(|meter| Some((meter, meter.reading(labels)?)));
            let closest = counting.min_by_key(|(meter, reading)| {
                (
                    blocking.fits_at != Some(meter.current.window.end),
                    (reading.used.number(), reading.pending.number()) != (blocking.used, blocking.held),
                    reading.room,
                )
            });
            if let Some((meter, _)) = closest {
                explanation.window = meter.cap.every.to_string();
                explanation.selector = meter.of.selector.to_string();
                explanation.period_ends_at_ms = blocking.fits_at.unwrap_or(meter.current.window.end);
            }
        }
        Rule::Booked => {
            let units =
                ledger::Amount::new(blocking.requested, state.resource(resource).decimals).ok()?.units();
            // A hold has its room until it expires, so only later bookings stand against extending it.
            let mut starts = expiry.into_iter().chain([now]);
            explanation.booked = starts
                .find_map(|from| state.bookings_in_the_way(scope.id, resource, units, from))
                .unwrap_or_default();
        }
        _ => {}
    }
    Some(explanation)
}
