//! Prices and bookings together, against the same ledger reloaded from its rows, rolled back, and folded from its
//! encoded events.

use quorate_codec::command::Message;
use quorate_codec::digest::StateDigest;
use quorate_codec::event;
use quorate_ledger as ledger;
use quorate_ledger::{Name, Path, State};
use quorate_proto::v1;

use super::run::{GPUS, MINUTE, Run, amounts, set};

/// `strict`: nothing is forced, so that every booking must stay whole.
fn random_command(run: &mut Run, strict: bool) -> Message {
    let scope = run.pick(&["a", "a/b", "a/b/c", "a/d", "a/d/c"]);
    let resource = run.pick(&[GPUS, GPUS, "gpu_hours"]);
    let holds: Vec<u64> = run.state.live_holds_from(0).map(|hold| hold.id).chain([1]).collect();
    let bookings: Vec<u64> = run.state.bookings_from(0).map(|booking| booking.id).chain([1]).collect();
    let (hold_id, booking_id, amount) = (run.pick(&holds), run.pick(&bookings), run.upto(6));
    let of_hold = run.state.live_hold(hold_id).map_or_else(
        || amounts(scope, resource, amount),
        |hold| {
            let line = hold.lines[0];
            amounts(
                run.state.scope(line.scope).path.as_str(),
                run.state.resource(line.resource).name.as_str(),
                amount,
            )
        },
    );
    let (later, span, force) = (run.now + run.upto(90) * MINUTE, run.upto(90) * MINUTE, !strict && run.is(4));
    let has_flags = run.state.version() >= 14;
    match run.upto(22) {
        1..=6 => {
            let line = v1::Line {
                scope: scope.into(),
                resource: resource.into(),
                amount: amount.to_string(),
                ..Default::default()
            };
            let mut request = v1::ReserveRequest {
                lines: vec![line],
                ttl_ms: (!run.is(4)).then_some(span),
                booking_id: if run.is(3) { booking_id } else { 0 },
                lasting: has_flags && run.is(4),
                defer_cost: has_flags && run.is(4),
                ..Default::default()
            };
            if force {
                request.set_mode(v1::Mode::Force);
            } else if run.is(3) {
                request.set_mode(v1::Mode::Partial);
                request.lines[0].minimum = "1".into();
            }
            Message::Reserve(request)
        }
        7 | 8 => Message::Commit(v1::CommitRequest {
            hold_id,
            lines: if run.is(2) { of_hold } else { Vec::new() },
            close: run.is(2),
            force,
            ..Default::default()
        }),
        9 | 10 if run.state.hold_flags(hold_id).defer_cost => {
            Message::StartCost(v1::StartCostRequest { hold_id, ..Default::default() })
        }
        9..=11 => Message::Release(v1::ReleaseRequest { hold_id, ..Default::default() }),
        12 => Message::Renew(v1::RenewRequest { hold_id, ttl_ms: span, ..Default::default() }),
        13 => Message::Resize(v1::ResizeRequest { hold_id, lines: of_hold, ..Default::default() }),
        14 => Message::Consume(v1::ConsumeRequest {
            lines: amounts(scope, "gpu_hours", amount),
            force,
            ..Default::default()
        }),
        15 => Message::Refund(v1::RefundRequest {
            lines: amounts(scope, "gpu_hours", amount),
            ..Default::default()
        }),
        16 | 17 => {
            let mut request = v1::CreateBookingRequest {
                lines: amounts(scope, GPUS, amount),
                start_ms: later,
                end_ms: later + span,
                lapse_after_ms: if run.is(3) { 20 * MINUTE } else { 0 },
                ..Default::default()
            };
            if run.is(5) {
                request.set_repeat(v1::Recurrence::Daily);
                request.count = 2;
            }
            Message::CreateBooking(request)
        }
        18 if run.is(2) => {
            Message::CancelBooking(v1::CancelBookingRequest { booking_id, ..Default::default() })
        }
        18 => Message::UpdateResource(v1::UpdateResourceRequest {
            resource: run.pick(&["gpu_hours", "cost_usd"]).into(),
            decimals: 10,
            ..Default::default()
        }),
        19 => Message::SetPrice(v1::SetPriceRequest {
            resource: resource.into(),
            amount: run.pick(&["0", "0.07", "1", "2.5", "inherit"]).into(),
            per_hour: resource == GPUS,
            into: if resource == GPUS && run.is(2) { "gpu_hours" } else { "" }.into(),
            scope: if run.is(2) { scope } else { "" }.into(),
            effective_at_ms: if run.is(2) { later } else { 0 },
            ..Default::default()
        }),
        20 => {
            let (path, to) = run.pick(&[("a/b/c", "a/d/c"), ("a/d/c", "a/b/c")]);
            Message::MoveScope(v1::MoveScopeRequest {
                path: path.into(),
                to: to.into(),
                force,
                ..Default::default()
            })
        }
        21 => {
            let policy =
                v1::Policy { period: run.pick(&["", "hour", "100m", "day"]).into(), ..Default::default() };
            set(scope, run.pick(&["cost_usd", "gpu_hours"]), 10 * amount, policy)
        }
        _ => {
            let Message::SetQuota(mut request) = set(scope, GPUS, 4 + 2 * amount, v1::Policy::default())
            else {
                unreachable!()
            };
            request.force = force;
            Message::SetQuota(request)
        }
    }
}

/// At each start of a window, what is booked and what may still be held fits every limit. It visits everything.
fn check_guarantee(state: &State, now: u64) {
    let gpus = state.resource_id(&Name::parse(GPUS).unwrap()).unwrap();
    let times =
        state.bookings_from(0).flat_map(|booking| &booking.windows).map(|window| window.start.max(now));
    for time in times {
        for scope in state.trees().flat_map(|root| state.subtree(root.id)) {
            let Some(limit) = scope.account(gpus).and_then(ledger::tree::Account::limit) else { continue };
            let is_open = |booking: &&ledger::pool::Booking| {
                booking.windows.iter().any(|window| (window.start..window.end).contains(&time))
            };
            let booked = state.bookings_from(0).filter(is_open).flat_map(|booking| &booking.lines);
            let booked: i128 = booked
                .filter(|line| state.is_within(line.scope, scope.id))
                .map(|line| line.amount.units())
                .sum();
            let mut held = 0;
            for hold in state.live_holds_from(0) {
                let line = hold.lines[0];
                let is_covered = state.booking_of(hold.id).is_some_and(|booking| {
                    let top = booking.lines[0].scope;
                    time < booking.windows[0].end
                        && state.is_within(top, scope.id)
                        && state.is_within(line.scope, top)
                });
                if line.resource == gpus && state.is_within(line.scope, scope.id) && !is_covered {
                    let has_ended = hold.is_expired(time) && !state.hold_flags(hold.id).lasting;
                    held += if has_ended { line.used } else { line.live() }.units();
                }
            }
            assert!(
                booked == 0 || booked + held <= limit.units(),
                "{} at {time}: {booked} + {held} > {limit}",
                scope.path
            );
        }
    }
}

#[test]
fn prices_and_bookings_survive_reloads_rollbacks_and_replays_and_keep_their_promises() {
    let mut kinds = std::collections::BTreeSet::new();
    for seed in 0..24 {
        let (mut run, strict) = (Run::new(seed), seed % 2 == 0);
        run.must(set("a", GPUS, 16, v1::Policy::default()));
        run.must(set("a", "gpu_hours", 1_000, v1::Policy::default()));
        let mut charged = rust_decimal::Decimal::ZERO;
        let cost = run.state.resource_id(&Name::parse("cost_usd").unwrap()).unwrap();
        for step in 0..400 {
            run.now += if run.is(60) { 600 * MINUTE } else { (run.upto(3) - 1) * run.upto(5 * MINUTE) };
            let (message, tried) = (random_command(&mut run, strict), random_command(&mut run, false));
            let (request, tried) = (run.request(message), run.request(tried));
            let mut reloaded = run.reloaded();
            ledger::preview(&mut run.state, run.now + 200 * MINUTE, &tried);
            assert_eq!(run.state.next_deadline(), reloaded.next_deadline(), "seed {seed}, step {step}");
            let applied = run.apply(&request);
            assert_eq!(
                applied,
                ledger::apply(&mut reloaded, run.now, &[request]),
                "seed {seed}, step {step}"
            );
            for happened in &applied.events {
                kinds.insert(event::filter::kind(
                    &event::encode(happened, event::Position::default()).body.unwrap(),
                ));
                let charges = happened.details.cost.iter().flat_map(|cost| &cost.charges);
                charged += charges
                    .filter(|charge| charge.key.budget == cost)
                    .map(|charge| charge.amount)
                    .sum::<rust_decimal::Decimal>();
            }
            let root = run.state.scope_at(&Path::parse("a").unwrap()).unwrap().account(cost);
            let billed = run
                .state
                .live_holds_from(0)
                .filter_map(|hold| run.state.billing(hold.id))
                .flat_map(|billing| &billing.lines);
            let held = billed.filter(|line| line.key.budget == cost).map(|line| line.held.number()).sum();
            assert_eq!(
                root.map(|root| (root.used.number(), root.held.number())).unwrap_or_default(),
                (charged, held),
                "seed {seed}, step {step}"
            );
            if strict {
                check_guarantee(&run.state, run.now);
            }
        }
        assert_eq!(StateDigest::of(&run.state), StateDigest::of(&run.follower), "seed {seed}");
    }
    for kind in [
        "consumed",
        "refunded",
        "accrued",
        "budget_exhausted",
        "booking_ended",
        "scope_moved",
        "renewed",
        "cost_started",
    ] {
        assert!(kinds.contains(kind), "no {kind}");
    }
}
