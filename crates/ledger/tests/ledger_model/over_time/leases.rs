//! Leases against a journal of what their clients were told: under a period with rollover, a budget of money, changing
//! prices, locks and outages.

use std::collections::{BTreeMap, BTreeSet};

use quorate_codec::command::Message;
use quorate_codec::digest::StateDigest;
use quorate_ledger as ledger;
use quorate_ledger::{Granted, Rejection};
use quorate_proto::v1;

use super::run::{MINUTE, Run, START, amounts, set};

const CALLS: &str = "api_calls";
const COST: &str = "cost_usd";
const LIMIT: u64 = 300;
const ROLLOVER: u64 = 100;
const MONEY: u64 = 1_200;

#[derive(Clone, Copy)]
struct Lease {
    total: u64,
    used: u64,
    price: u64,
    expires_at: u64,
}

#[derive(Default)]
struct Journal {
    leases: BTreeMap<u64, Lease>,
    /// Calls and their cost, by the minute in which they count.
    spent: BTreeMap<u64, (u64, u64)>,
    prices: BTreeMap<u64, u64>,
    is_locked: bool,
    seen: BTreeSet<&'static str>,
}

impl Journal {
    fn price(&self, time: u64) -> u64 {
        self.prices.range(..=time).next_back().map_or(0, |(_, price)| *price)
    }

    fn charge(&mut self, time: u64, calls: u64, price: u64) {
        let spent = self.spent.entry(time / MINUTE).or_default();
        *spent = (spent.0 + calls, spent.1 + calls * price);
    }

    fn forfeit(&mut self, now: u64) {
        for (_, lease) in Vec::from_iter(self.leases.extract_if(.., |_, lease| lease.expires_at <= now)) {
            self.charge(lease.expires_at - 1, lease.total - lease.used, lease.price);
            self.seen.insert(if lease.expires_at / MINUTE < now / MINUTE {
                "late forfeit"
            } else {
                "forfeit"
            });
        }
    }

    /// The end that a lease gets now.
    fn end(&self, now: u64, ttl: u64) -> u64 {
        let price_change = self.prices.range(now + 1..).next().map(|(time, _)| *time);
        (now + ttl).min((now / MINUTE + 1) * MINUTE).min(price_change.unwrap_or(u64::MAX))
    }

    fn open(&mut self, run: &mut Run) {
        let (asked, ttl) = (run.upto(120), run.upto(40_000));
        let line = v1::Line {
            scope: run.pick(&["a/b", "a/d"]).into(),
            resource: CALLS.into(),
            amount: asked.to_string(),
            minimum: "1".into(),
            ..Default::default()
        };
        let mode = v1::Mode::Partial.into();
        let request = v1::ReserveRequest {
            lines: vec![line],
            mode,
            lease: true,
            ttl_ms: Some(ttl),
            ..Default::default()
        };
        let Ok(grant) = run.run(Message::Reserve(request)) else { return };
        let Granted::Lease { hold, expires_at, ttl_ms } = grant.what else { panic!("{grant:?}") };
        let total = grant.details().granted.as_ref().map_or(asked, |granted| granted[0].try_into().unwrap());
        assert!(!self.is_locked && total <= asked);
        assert_eq!((expires_at, expires_at), (self.end(run.now, ttl), run.now + u64::from(ttl_ms)));
        self.seen.insert(if expires_at < run.now + ttl { "cut short" } else { "opened" });
        self.leases.insert(hold, Lease { total, used: 0, price: self.price(run.now), expires_at });
    }

    fn report(&mut self, run: &mut Run) {
        let Some((hold_id, old)) = run.any(self.leases.iter().map(|(id, lease)| (*id, *lease))) else {
            return;
        };
        let (said, close) = (run.upto(old.total + 2) - 1, run.is(5));
        let (top_up, ttl) = (if close { 0 } else { run.upto(80) - 1 }, run.upto(40_000));
        let verdict = run.run(Message::ReportLease(v1::ReportLeaseRequest {
            hold_id,
            used: said.to_string(),
            top_up: top_up.to_string(),
            ttl_ms: (!close).then_some(ttl),
            close,
            ..Default::default()
        }));
        let grant = match verdict.map_err(|rejection| *rejection) {
            Ok(grant) => grant,
            Err(Rejection::HoldTooSmall { .. }) if said > old.total => return,
            Err(Rejection::Locked(_)) if self.is_locked && !close => return self.seen.extend(["locked"]),
            Err(Rejection::Denied(_)) if self.price(run.now) > old.price && !close => {
                return self.seen.extend(["too dear"]);
            }
            Err(rejection) => panic!("{rejection:?}"),
        };
        let used = said.max(old.used);
        assert!(used <= old.total);
        self.charge(run.now, used - old.used, old.price);
        let Granted::Lease { expires_at, .. } = grant.what else {
            assert!(close || used == old.total, "the ledger took what a client may be spending");
            self.leases.remove(&hold_id);
            return self.seen.extend(["closed"]);
        };
        let total: u64 = grant.details().granted.as_ref().unwrap()[0].try_into().unwrap();
        assert!(!self.is_locked && (old.total..=old.total + top_up).contains(&total));
        assert_eq!(expires_at, self.end(run.now, ttl).max(old.expires_at));
        assert!(total == old.total || self.end(run.now, MINUTE) >= expires_at, "a top-up outlasts its price");
        self.seen.insert(if total < old.total + top_up { "short top-up" } else { "top-up" });
        self.leases.insert(hold_id, Lease { total, used, price: self.price(run.now), expires_at });
    }

    fn change(&mut self, run: &mut Run) {
        let (scope, resource) = ("a".to_owned(), CALLS.to_owned());
        if self.is_locked {
            run.must(Message::UnlockQuota(v1::UnlockQuotaRequest { scope, resource, ..Default::default() }));
            self.is_locked = false;
        } else if run.is(4) {
            let reason = "test".into();
            run.must(Message::LockQuota(v1::LockQuotaRequest {
                scope,
                resource,
                reason,
                ..Default::default()
            }));
            self.is_locked = true;
        } else {
            let (price, from) = (run.upto(9), run.now + if run.is(2) { 0 } else { run.upto(MINUTE) });
            let amount = price.to_string();
            run.must(Message::SetPrice(v1::SetPriceRequest {
                resource,
                amount,
                effective_at_ms: from,
                ..Default::default()
            }));
            self.prices.insert(from, price);
        }
    }

    fn check(&self, run: &Run) {
        let (mut rolled_over, current) = (0, run.now / MINUTE);
        let spent = |minute| self.spent.get(&minute).copied().unwrap_or_default();
        for minute in START / MINUTE..current {
            assert!(spent(minute).0 <= LIMIT + rolled_over && spent(minute).1 <= MONEY, "minute {minute}");
            rolled_over = (LIMIT + rolled_over - spent(minute).0).min(ROLLOVER);
        }
        let rest = |price: fn(&Lease) -> u64| -> u64 {
            self.leases.values().map(|lease| (lease.total - lease.used) * price(lease)).sum()
        };
        let all = |part: fn(&(u64, u64)) -> u64| -> u64 { self.spent.values().map(part).sum() };
        let figures = |resource| {
            let (lifetime, standing) = run.standing(("a", resource)).unwrap();
            [lifetime, standing.used, standing.held, standing.limit.unwrap()].map(ledger::Amount::number)
        };
        let calls = [all(|spent| spent.0), spent(current).0, rest(|_| 1), LIMIT + rolled_over];
        let cost = [all(|spent| spent.1), spent(current).1, rest(|lease| lease.price), MONEY];
        assert_eq!([figures(CALLS), figures(COST)], [calls, cost].map(|row| row.map(Into::into)));
        assert!(calls[1] + calls[2] <= calls[3] && cost[1] + cost[2] <= MONEY);
    }
}

#[test]
fn leases_count_where_they_were_admitted_and_never_pass_a_budget() {
    let mut seen = BTreeSet::new();
    for seed in (0..24).filter(|seed| crate::version_of(*seed) >= 14) {
        let (mut run, mut journal) = (Run::new(seed), Journal::default());
        let minutely = || v1::Policy { period: "1m".into(), ..Default::default() };
        run.must(set("a", CALLS, LIMIT, v1::Policy { rollover: ROLLOVER.to_string(), ..minutely() }));
        run.must(set("a", COST, MONEY, minutely()));
        for step in 0..300 {
            run.now += if run.is(25) { run.upto(3 * MINUTE) } else { run.upto(3_000) };
            journal.forfeit(run.now);
            let mut reloaded = run.reloaded();
            assert_eq!(
                run.tick(),
                ledger::apply(&mut reloaded, run.now, &[]).events,
                "seed {seed}, step {step}"
            );
            match run.upto(10) {
                1..=3 => journal.open(&mut run),
                4..=8 => journal.report(&mut run),
                9 => journal.change(&mut run),
                _ => {
                    let calls = run.upto(30);
                    let request =
                        v1::ConsumeRequest { lines: amounts("a/b", CALLS, calls), ..Default::default() };
                    if run.run(Message::Consume(request)).is_ok() {
                        journal.charge(run.now, calls, journal.price(run.now));
                    }
                }
            }
            journal.check(&run);
        }
        assert_eq!(StateDigest::of(&run.state), StateDigest::of(&run.follower), "seed {seed}");
        seen.append(&mut journal.seen);
    }
    let all = [
        "closed",
        "cut short",
        "forfeit",
        "late forfeit",
        "locked",
        "opened",
        "short top-up",
        "too dear",
        "top-up",
    ];
    assert_eq!(Vec::from_iter(seen), all);
}
