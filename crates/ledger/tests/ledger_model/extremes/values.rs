//! Names from small pools, so that commands collide, and numbers at and around the bounds.

use quorate_ledger::command::{NewLimit, NewPolicy};
use quorate_ledger::tree::{
    Account, AutoApprove, Autoscale, Cap, CapSelector, Enforcement, LabelCap, OnReduce, Pacing, Rate,
    Sharing, Step, Timing,
};
use quorate_ledger::value::version::Version;
use quorate_ledger::value::{Anchor, Every, MAX_AMOUNT, MAX_DURATION_MS, Zone};
use quorate_ledger::{Amount, Labels, LogTime, Name, Path, ResourceKind, State};
use rand::RngExt;
use rand::rngs::SmallRng;
use rust_decimal::Decimal;

pub const HOUR: u64 = 3_600_000;
pub const DAY: u64 = 24 * HOUR;
pub const YEAR: u64 = 365 * DAY;
const YEAR_9000: u64 = 221_845_392_000_000;
const MOST_UNITS: i128 = (1 << 96) - 1;

pub const PATHS: [&str; 8] = ["t", "t/a", "t/b", "t/a/x", "t/b/x", "t/b/a", "u", "u/a"];
pub const RESOURCES: [&str; 6] = ["cost_usd", "api_calls", "vcpus", "gpu_hours", "concurrent_gpus", "dust"];

/// Swarm testing: each run has its own mix, so that rare combinations are common in some.
pub struct Profile {
    pub paths: Vec<&'static str>,
    pub resources: Vec<&'static str>,
    /// One per kind of command.
    pub weights: Vec<u32>,
    pub extreme_percent: u32,
    /// How often a policy has each of its optional terms.
    pub term_percent: u32,
}

pub struct Draw<'a> {
    pub rng: &'a mut SmallRng,
    pub profile: &'a Profile,
    pub state: &'a State,
    pub books: &'a crate::books::Books,
    pub now: LogTime,
    /// The commands are those that this version has.
    pub cluster_version: Version,
}

impl Draw<'_> {
    pub fn chance(&mut self, percent: u32) -> bool {
        self.rng.random_ratio(percent, 100)
    }

    pub fn pick<T: Clone>(&mut self, pool: &[T]) -> T {
        pool[self.rng.random_range(..pool.len())].clone()
    }

    pub fn any<T: Clone>(&mut self, pool: impl Iterator<Item = T>) -> Option<T> {
        let pool: Vec<T> = pool.collect();
        (!pool.is_empty()).then(|| self.pick(&pool))
    }

    pub fn maybe<T>(&mut self, percent: u32, draw: impl FnOnce(&mut Self) -> T) -> Option<T> {
        self.chance(percent).then(|| draw(self))
    }

    pub fn some<T>(&mut self, mut draw: impl FnMut(&mut Self) -> Option<T>) -> Vec<T> {
        (0..self.pick(&[1, 1, 1, 2, 2, 3, 5])).filter_map(|_| draw(self)).collect()
    }

    pub fn name(&mut self, pool: &[&str]) -> Name {
        Name::parse(self.pick(pool)).expect("a name")
    }

    pub fn path(&mut self) -> Path {
        let existing = self.state.trees().take(1).flat_map(|root| self.state.subtree(root.id));
        if self.chance(70)
            && let Some(scope) = self.any(existing)
        {
            return scope.path.clone();
        }
        let pool = if self.chance(10) { &PATHS[..] } else { &self.profile.paths };
        Path::parse(self.pick(pool)).expect("a path")
    }

    pub fn resource(&mut self) -> Name {
        self.name(&self.profile.resources)
    }

    pub fn template(&mut self) -> Name {
        self.name(&["free", "own", "own"])
    }

    pub fn labels(&mut self) -> Labels {
        let pairs =
            [self.chance(40).then_some(("tier", "gold")), self.chance(15).then_some(("model", "large"))];
        Labels::new("labels", pairs.into_iter().flatten().map(|(key, value)| (key.into(), value.into())))
            .expect("labels")
    }

    pub fn version(&mut self) -> Option<u64> {
        self.maybe(2, |draw| draw.pick(&[0, 1, u64::MAX]))
    }

    pub fn decimals(&mut self) -> u32 {
        self.pick(&[0, 1, 3, 9, 10, 11, 17, 18, 18])
    }

    /// From 0 to 10^18, and mostly with no more decimals than the resource has.
    pub fn amount(&mut self, resource: &Name) -> Decimal {
        if self.chance(3) {
            return Decimal::ZERO;
        }
        if !self.chance(self.profile.extreme_percent) {
            return self.pick(&[1, 1, 1, 2, 3, 8, 10, 100, 1000]).into();
        }
        let id = self.state.resource_id(resource).filter(|_| self.chance(98));
        let decimals = id.map_or(18, |id| self.state.resource(id).decimals).into();
        let most = MOST_UNITS.min(10i128.pow(18 + decimals));
        let account = self.state.scope_at(&self.path()).zip(id).and_then(|(scope, id)| scope.account(id));
        let (used, held) = account.map_or((0, 0), |account| (account.used.units(), account.held.units()));
        let limit = account.and_then(Account::limit).map_or(0, Amount::units);
        let units = match self.rng.random_range(0..7) {
            0 | 1 => most / self.pick(&[1, 1, 2, 3, 1000]),
            2 => 1 << self.pick(&[0, 32, 63, 64, 71, 72, 95]),
            3 => 10i128.pow(self.rng.random_range(0..=18 + decimals)),
            4 => MOST_UNITS / 10i128.pow(self.rng.random_range(0..=18)),
            5 => self.pick(&[used, limit, limit - used - held, MOST_UNITS - used - held]),
            _ => self.rng.random_range(0..=most) >> self.rng.random_range(0..64),
        };
        let near = (units + self.pick(&[-1, 0, 0, 0, 1])).clamp(1, most);
        if self.chance(2) { MAX_AMOUNT } else { Decimal::from_i128_with_scale(near, decimals).normalize() }
    }

    pub fn duration(&mut self) -> u64 {
        self.pick(&[1, 100, 1000, 60_000, HOUR - 1, HOUR, DAY, 30 * DAY, YEAR, MAX_DURATION_MS])
    }

    pub fn time(&mut self) -> LogTime {
        match self.rng.random_range(0..10) {
            0 => self.pick(&[1, YEAR_9000 - 3000 * DAY - 1, YEAR_9000, 1 << 63, u64::MAX - 1, u64::MAX]),
            1 => self.now.saturating_sub(self.duration() - 1).max(1),
            2 => self.now.next_multiple_of(self.pick(&[1000, HOUR, DAY])),
            _ => self.now + self.duration(),
        }
    }

    pub fn zone(&mut self) -> Zone {
        let rule = self.pick(&["EST5EDT,M3.2.0,M11.1.0", "<+14>-14", "AAA24BBB-24,J1/0,J365/25"]);
        Zone::new("Somewhere", rule).expect("a zone")
    }

    pub fn limit(&mut self, resource: &Name) -> NewLimit {
        match self.rng.random_range(0..10) {
            0 => NewLimit::Inherit,
            1 | 2 => NewLimit::Unlimited,
            _ => NewLimit::Amount(self.amount(resource)),
        }
    }

    fn term<T>(&mut self, draw: impl FnOnce(&mut Self) -> T) -> Option<T> {
        self.maybe(self.profile.term_percent, draw)
    }

    pub fn policy(&mut self, resource: &Name) -> Option<NewPolicy> {
        // In order, or few policies would be consistent.
        let mut amounts = [(); 5].map(|()| self.amount(resource));
        amounts.sort();
        let [soft, min, limit, max, burst] = amounts;
        let (soft, burst) = (self.term(|_| soft), self.term(|_| burst));
        let lax = [Enforcement::Warn, Enforcement::Shadow, Enforcement::Off];
        let mut policy = NewPolicy {
            limit: if self.chance(60) { NewLimit::Amount(limit) } else { self.limit(resource) },
            soft,
            grace_ms: soft.and(self.maybe(70, Self::duration)),
            burst,
            max_burst_ms: burst.map(|_| self.duration()),
            overcommit: self
                .term(|draw| Decimal::new(draw.pick(&[10_001, 15_000, 9_999_999, 10_000_000]), 4)),
            enforcement: self.term(|draw| draw.pick(&lax)).unwrap_or_default(),
            on_reduce: self.pick(&[OnReduce::Freeze, OnReduce::Drain, OnReduce::Refuse]),
            default_ttl_ms: self.maybe(5, Self::duration),
            max_ttl_ms: self.maybe(5, Self::duration),
            allow_transfer: self.chance(80),
            timing: if self.cluster_version > 12 { self.timing(resource, min, max) } else { Timing::NONE },
            pacing: Pacing::default(),
        };
        if self.cluster_version > 13 && self.is_budget(resource) {
            let cap = |draw: &mut Self| Some(Cap { amount: draw.amount(resource), every: draw.every() });
            policy.pacing.caps = self.term(|draw| draw.some(cap)).unwrap_or_default();
            if self.cluster_version > 14 && self.chance(30) {
                policy.pacing.label_caps = self.some(|draw| {
                    let selector = CapSelector::parse(draw.pick(&["tier=*", "tier=gold", "model=*"])).ok()?;
                    Some(LabelCap { cap: cap(draw)?, selector })
                });
            }
            policy.pacing.rate_refund = policy.timing.rate.is_some() && self.chance(50);
        } else if self.cluster_version > 13 && self.chance(50) {
            policy.pacing.sharing = self.sharing(resource, amounts[0]);
        }
        if self.cluster_version > 14 {
            policy.pacing.auto_approve = self.term(|draw| AutoApprove {
                up_to: draw.amount(resource),
                for_ms: draw.maybe(50, Self::duration),
            });
        }
        policy.checked("").ok()
    }

    pub fn sharing(&mut self, resource: &Name, guarantee: Decimal) -> Sharing<Decimal> {
        let percent = if self.cluster_version < 15 { 0 } else { 20 };
        Sharing {
            guarantee: Some(guarantee),
            lend: self.term(|draw| draw.amount(resource)),
            weight: self.term(|draw| Decimal::new(draw.pick(&[1, 1500, 999_999_999, 1_000_000_000]), 3)),
            notice_ms: self.maybe(60, |draw| draw.duration() - 1),
            max_run_ms: self.maybe(percent, Self::duration),
            half_life_ms: self.maybe(percent, Self::duration),
            min_run_ms: if self.cluster_version < 17 { None } else { self.maybe(percent, Self::duration) },
            shared_priority: self.cluster_version >= 17 && self.chance(30),
        }
    }

    fn is_budget(&self, resource: &Name) -> bool {
        self.state
            .resource_id(resource)
            .is_some_and(|id| self.state.resource(id).kind == ResourceKind::Budget)
    }

    fn every(&mut self) -> Every {
        let span = Every::Span(self.duration().max(1000));
        self.pick(&[Every::Hour, Every::Day, Every::Week, Every::Month, Every::Year, span, span])
    }

    fn timing(&mut self, resource: &Name, min: Decimal, max: Decimal) -> Timing<Decimal> {
        let mut timing = Timing { count_denials: self.chance(10), ..Timing::NONE };
        if self.chance(if self.is_budget(resource) { 2 * self.profile.term_percent } else { 2 }) {
            let anchor = self.pick(&["1970-01-01", "2024-02-29T02:30", "2200-12-31T23:59:59.999"]);
            timing.period = Some(self.every());
            timing.anchor = self.term(|_| Anchor::parse(anchor).expect("an anchor"));
            timing.zone = self.term(Self::zone);
            timing.rollover = self.maybe(40, |draw| draw.amount(resource));
            timing.carry_overage = self.chance(40);
        }
        timing.rate = self.term(|draw| Rate { amount: draw.amount(resource), per_ms: draw.duration() });
        timing.rate_burst = timing.rate.and(self.maybe(40, |draw| draw.amount(resource)));
        timing.autoscale = self.term(|draw| {
            let (down_percent, up_percent) = draw.pick(&[(1, 2), (30, 80), (1, 100), (99, 100)]);
            let steps = [Step::Percent(1), Step::Percent(1000), Step::Amount(draw.amount(resource))];
            let [for_ms, cooldown_ms] = [(); 2].map(|()| draw.duration().max(100));
            let (step, shadow) = (draw.pick(&steps), draw.chance(30));
            Box::new(Autoscale { min, max, up_percent, down_percent, for_ms, step, cooldown_ms, shadow })
        });
        timing
    }
}
