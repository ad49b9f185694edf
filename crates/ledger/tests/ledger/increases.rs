//! The laws of raises:
//!
//! - No approval exceeds the limit that its approver, or the author of the policy, could set.
//! - A scope can take exactly the higher of its limit and its raise, and a raise outlives all but a cut.
//! - A raise pays for use, and never rolls over.

use quorate_ledger::access::{Identity, SYSTEM};
use quorate_ledger::tree::IncreaseState;
use quorate_ledger::value::version::NEWEST;
use quorate_ledger::{Granted, State};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::driver::{Ledger, MINUTE_MS};

const HOUR_MS: u64 = 60 * MINUTE_MS;
const AUTO_UP_TO: u64 = 45;
const TEAMS: [&str; 2] = ["acme/a", "acme/b"];

impl Ledger {
    fn by(&mut self, principal: &str) -> &mut Self {
        self.actor = Identity::named(principal).sign("");
        self
    }

    fn would_grant(&self, principal: &str, line: &str) -> bool {
        let mut fork =
            Self { state: self.state.clone(), now: self.now, books: Default::default(), actor: "".into() };
        fork.by(principal).ask(line).verdict.is_ok()
    }

    fn assert_room(&self, quota: &str, room: u64, seed: u64) {
        let principal = if self.state.has_auth() { SYSTEM } else { "" };
        let fits = |amount| amount == 0 || self.would_grant(principal, &format!("reserve {quota}={amount}"));
        assert!(fits(room) && !fits(room + 1), "seed {seed}: the room of {quota} is not {room}");
    }
}

#[derive(Clone, Copy, Default)]
struct Team {
    limit: u64,
    /// An amount and its end, like `asked`.
    raise: (u64, u64),
    asked: (u64, u64),
    id: u64,
}

fn closed_ledger(seed: u64) -> Ledger {
    let mut ledger = Ledger::at(NEWEST);
    ledger.grant(
        ["update_scope acme child_policy=sum", "update_scope acme child_policy=each"][seed as usize % 2],
    );
    if !seed.is_multiple_of(3) {
        ledger.grant("quota acme instances 90");
    }
    for team in TEAMS {
        ledger.grant(&format!("scope {team}"));
        ledger.grant(&format!("quota {team} instances 20 auto_approve={AUTO_UP_TO}/2h"));
    }
    ledger.grant("init_auth root");
    for grant in ["cert:boss manager acme", "cert:owner admin acme/a", "cert:user consumer acme"] {
        ledger.by(SYSTEM).grant(&format!("grant {grant}"));
    }
    ledger
}

/// Returns the number of approvals.
fn run(seed: u64) -> usize {
    let (mut ledger, mut rng) = (closed_ledger(seed), SmallRng::seed_from_u64(seed));
    let (mut teams, mut approvals) = ([Team { limit: 20, ..Team::default() }; 2], 0);
    for _ in 0..120 {
        let (at, amount, hours) =
            (rng.random_range(0..2usize), rng.random_range(10..110), rng.random_range(1..5));
        let (path, team) = (TEAMS[at], &mut teams[at]);
        let set = |amount: u64| format!("patch {path} instances limit={amount}");
        match rng.random_range(0..12) {
            0..4 => {
                let may_set = ledger.would_grant(SYSTEM, &set(amount));
                let asked =
                    ledger.by("cert:user").ask(&format!("ask {path} instances {amount} until_in={hours}h"));
                let Ok(Granted::Increase(id, state)) = asked.verdict.map(|grant| grant.what) else {
                    continue;
                };
                (team.id, team.asked) = (id, (amount, ledger.now + hours * HOUR_MS));
                let is_automatic =
                    may_set && amount <= AUTO_UP_TO && hours <= 2 && team.raise.1 <= team.asked.1;
                assert_eq!(state == IncreaseState::Approved, is_automatic, "seed {seed}");
                if is_automatic {
                    team.raise = team.asked;
                }
            }
            kind @ 4..9 => {
                let approver = ["cert:boss", "cert:boss", SYSTEM, "cert:owner", "cert:user"][kind - 4];
                let amount = if rng.random() { amount } else { team.asked.0.max(1) };
                let may_set = ledger.would_grant(approver, &set(amount));
                if ledger.by(approver).ask(&format!("approve {} amount={amount}", team.id)).verdict.is_ok() {
                    assert!(may_set && approver != "cert:owner" && amount <= team.asked.0, "seed {seed}");
                    (team.raise, approvals) = ((amount, team.asked.1), approvals + 1);
                }
            }
            9 if ledger.by(SYSTEM).ask(&set(amount / 2)).verdict.is_ok() => {
                team.raise = if amount / 2 < team.limit { (0, 0) } else { team.raise };
                team.limit = amount / 2;
            }
            10 => ledger.state = State::from_rows(ledger.state.rows()).unwrap(),
            _ => ledger.now += hours * HOUR_MS,
        }
        let limits = teams.map(|it| it.limit.max(if ledger.now < it.raise.1 { it.raise.0 } else { 0 }));
        ledger.assert_room(&format!("{path}@instances"), limits[at], seed);
        assert!(
            seed % 2 == 1 || seed.is_multiple_of(3) || limits[0] + limits[1] <= 90,
            "seed {seed}: {limits:?}"
        );
    }
    approvals
}

#[test]
fn a_raise_gives_its_amount_and_never_more_than_its_approver_could_set() {
    assert!((0..24).map(run).sum::<usize>() > 80);
}

#[test]
fn a_raise_pays_for_use_and_never_rolls_over() {
    for seed in 0..60 {
        let (mut ledger, mut rng) = (Ledger::at(NEWEST), SmallRng::seed_from_u64(seed));
        let (raise, hours) = (rng.random_range(11..40u64), rng.random_range(1..20u64));
        ledger.grant("quota acme api_calls 10 period=hour rollover=15 carry_overage=true auto_approve=40");
        ledger.grant(&format!("ask acme api_calls {raise} until_in={hours}h"));
        let (mut used, mut allowance) = (0u64, 10);
        for hour in 0..24 {
            let limit = if hour < hours { raise.max(allowance) } else { allowance };
            ledger.assert_room("acme@api_calls", limit.saturating_sub(used), seed);
            if rng.random_ratio(1, 4) {
                let amount = rng.random_range(1..90);
                ledger.grant(&format!("consume acme@api_calls={amount} force"));
                used += amount;
            }
            (used, allowance) = (used.saturating_sub(limit), 10 + allowance.saturating_sub(used).min(15));
            ledger.now += HOUR_MS;
        }
    }
}

#[test]
fn a_raise_below_the_hard_limit_lifts_only_a_soft_limit_that_denies() {
    for (version, grace, is_raise) in
        [(NEWEST, " grace=1m", true), (NEWEST, "", false), (16, " grace=1m", false)]
    {
        let mut ledger = Ledger::at(version);
        ledger.grant(&format!("quota acme instances 100 soft=10{grace}"));
        ledger.grant("reserve acme@instances=11");
        ledger.now += HOUR_MS;
        assert!(!ledger.would_grant("", "ask acme instances 10"));
        assert_eq!(ledger.would_grant("", "ask acme instances 20"), is_raise);
        if is_raise {
            let id = ledger.grant("ask acme instances 20");
            // The hard limit covers the request, which stays open all the same.
            ledger.grant("quota acme instances 120 soft=10 grace=1m");
            ledger.grant(&format!("approve {id}"));
            ledger.grant("reserve acme@instances=9");
            // Use above the raise starts a new grace, after which the raise is the ceiling.
            assert!(ledger.would_grant("", "reserve acme@instances=100"));
            ledger.grant("reserve acme@instances=1");
            ledger.now += HOUR_MS;
            assert!(!ledger.would_grant("", "reserve acme@instances=1"));
        }
    }
}

#[test]
fn a_request_that_a_transfer_has_covered_lapses_under_a_soft_limit_too() {
    for version in [16, NEWEST] {
        let mut ledger = Ledger::at(version);
        for line in [
            "scope acme/a",
            "scope acme/b",
            "quota acme instances 100 allow_transfer=true",
            "quota acme/a instances 10 soft=8 grace=1h",
            "quota acme/b instances 30",
            "ask acme/a instances 15",
            "transfer instances acme/b acme/a 10",
            "quota acme/a instances 21 soft=8 grace=1h",
        ] {
            ledger.grant(line);
        }
        assert!(ledger.would_grant("", "ask acme/a instances 25"), "the first request is still open");
    }
}
