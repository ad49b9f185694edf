//! Cost by a clock that ticks: a command is carried out on a copy, and every budget is added up before and after.
//! Times are ticks from the start of the run.

use std::collections::{BTreeMap, BTreeSet};

use super::super::run::GPUS;
use super::tariff::{COST, Charge, GPU_HOURS, Price, Tariff, is_budget};
use crate::over_time::run::{Place, is_within};

/// So that few prices come out even in a tick.
pub const TICKS_AN_HOUR: u64 = 6;

/// Amounts by resource.
pub type Lines = BTreeMap<&'static str, u64>;

#[derive(Debug, Clone)]
pub enum Ask {
    Price(Price),
    Limit {
        quota: Place,
        limit: u64,
    },
    Lock {
        quota: Place,
        locked: bool,
    },
    Consume {
        place: Place,
        amount: u64,
        force: bool,
    },
    Refund {
        place: Place,
        amount: u64,
        spent_at: Option<u64>,
    },
    Reserve {
        scope: &'static str,
        lines: Lines,
        ttl: Option<u64>,
        commit: bool,
        defer_cost: bool,
        force: bool,
    },
    /// Without lines: all that is held.
    Commit {
        hold: u64,
        lines: Lines,
        close: bool,
        force: bool,
    },
    Renew {
        hold: u64,
        ttl: u64,
    },
    Resize {
        hold: u64,
        lines: Lines,
    },
    StartCost {
        hold: u64,
    },
    Release {
        hold: u64,
    },
}

#[derive(Debug, PartialEq)]
pub enum Refusal {
    Denied(BTreeSet<Place>),
    Locked(BTreeSet<Place>),
    Precondition(String),
}

#[derive(Debug, Clone, Default)]
pub struct Quota {
    pub limit: u64,
    /// In ticks.
    pub period: Option<u64>,
    pub locked: bool,
    /// In the current period.
    pub used: u64,
}

#[derive(Debug, Clone)]
pub struct Hold {
    pub scope: &'static str,
    pub lines: Lines,
    pub committed: bool,
    pub defer_cost: bool,
    pub expires: Option<u64>,
    /// When it was last charged.
    pub since: u64,
    /// Not yet charged: the sum of the cost per hour of each tick.
    accrued: BTreeMap<Charge, u64>,
    /// How many prices had been set when it was last charged: what it holds ahead goes by those.
    prices: usize,
}

#[derive(Debug, Clone, Default)]
pub struct Oracle {
    pub now: u64,
    pub tariff: Tariff,
    pub quotas: BTreeMap<Place, Quota>,
    pub holds: BTreeMap<u64, Hold>,
    /// By each scope itself, ever.
    pub spent: BTreeMap<Place, u64>,
}

#[derive(Debug, Default, PartialEq)]
pub struct Figures {
    pub lifetime: u64,
    pub used: u64,
    pub held: u64,
    pub accruing: u64,
}

impl Figures {
    pub fn taken(&self) -> u64 {
        self.used + self.held + self.accruing
    }
}

fn counts_at(place: Place, quota: Place) -> bool {
    place.1 == quota.1 && is_within(place.0, quota.0)
}

impl Oracle {
    /// What a hold accrues in an hour, at the prices of a time.
    pub fn hourly(&self, hold: &Hold, at: u64) -> BTreeMap<Charge, u64> {
        let capacities = hold.lines.iter().filter(|(resource, _)| !hold.defer_cost && !is_budget(resource));
        let charges =
            capacities.flat_map(|(resource, amount)| self.tariff.hourly(resource, hold.scope, *amount, at));
        charges.filter(|(_, hourly)| *hourly > 0).collect()
    }

    /// What a hold accrues of one budget in an hour.
    fn pace(&self, hold: &Hold, quota: Place) -> u64 {
        let charges = self.hourly(hold, self.now).into_iter();
        charges.filter(|(charge, _)| counts_at((hold.scope, charge.1), quota)).map(|(_, hourly)| hourly).sum()
    }

    /// Whether holds without a time to live take the last of a budget before the next tick.
    pub fn runs_dry(&self, quota: Place) -> bool {
        let endless = self.holds.values().filter(|hold| hold.expires.is_none());
        let pace: u64 = endless.map(|hold| self.pace(hold, quota)).sum();
        let room = self.quotas[&quota].limit.saturating_sub(self.figures(quota).taken());
        // What lasts for less than a millisecond was dry already.
        room > pace / 3_600_000 + 1 && room < pace / TICKS_AN_HOUR
    }

    pub fn figures(&self, place: Place) -> Figures {
        let lifetime = self.spent.iter().filter(|(own, _)| counts_at(**own, place)).map(|it| it.1).sum();
        let used = self.quotas.get(&place).filter(|it| it.period.is_some()).map_or(lifetime, |it| it.used);
        let (mut held, mut accruing) = (0, 0);
        for hold in self.holds.values().filter(|hold| is_within(hold.scope, place.0)) {
            let then = Self { tariff: Tariff(self.tariff.0[..hold.prices].to_vec()), ..Self::default() };
            if let Some(hours) = hold.lines.get(GPU_HOURS).filter(|_| !hold.committed) {
                let cost = then.tariff.cost((GPU_HOURS, COST), hold.scope, *hours, self.now);
                held += if place.1 == COST { cost } else { *hours };
            }
            let mut accrued = hold.accrued.clone();
            let mut coming = self.now..hold.expires.unwrap_or(self.now + 1);
            if !coming.any(|at| {
                (if hold.expires.is_some() { &then } else { self })
                    .hourly(hold, at)
                    .contains_key(&(GPU_HOURS, COST))
            }) {
                accrued.remove(&(GPU_HOURS, COST));
            }
            for (charge, hourly) in (self.now..hold.expires.unwrap_or(0)).flat_map(|at| then.hourly(hold, at))
            {
                *accrued.entry(charge).or_default() += hourly;
            }
            for (_, sum) in accrued.into_iter().filter(|(charge, _)| charge.1 == place.1) {
                match hold.expires {
                    Some(_) => held += sum.div_ceil(TICKS_AN_HOUR),
                    None => accruing += sum,
                }
            }
        }
        Figures { lifetime, used, held, accruing: accruing / TICKS_AN_HOUR }
    }

    /// Goes to the next tick, and does what is due at it.
    pub fn tick(&mut self) {
        for (id, hold) in self.holds.clone() {
            for (charge, hourly) in self.hourly(&hold, self.now) {
                *self.holds.get_mut(&id).unwrap().accrued.entry(charge).or_default() += hourly;
            }
        }
        self.now += 1;
        let now = self.now;
        let turns = |quota: &Quota| quota.period.is_some_and(|period| now.is_multiple_of(period));
        for (id, hold) in self.holds.clone() {
            let was = self.hourly(&hold, now - 1);
            let is_charged = |quota: Place| was.keys().any(|charge| counts_at((hold.scope, charge.1), quota));
            if hold.expires == Some(now)
                || was != self.hourly(&hold, now)
                || self.quotas.iter().any(|(place, quota)| turns(quota) && is_charged(*place))
            {
                self.settle(id);
            }
        }
        self.holds.retain(|_, hold| hold.expires != Some(now));
    }

    /// After what accrued until then is charged.
    pub fn begin_periods(&mut self) {
        for quota in self.quotas.values_mut() {
            if quota.period.is_some_and(|period| self.now.is_multiple_of(period)) {
                quota.used = 0;
            }
        }
    }

    /// Charges what a hold has accrued, and carries the remainder.
    pub fn settle(&mut self, id: u64) {
        let Some(hold) = self.holds.get(&id) else { return };
        let ahead = (self.now..hold.expires.unwrap_or(self.now + 1)).flat_map(|at| self.hourly(hold, at));
        let goes_on = BTreeMap::from_iter(ahead);
        // Held GPU hours share a billing line with accrued ones, and keep its remainder while nothing accrues.
        let held_hours = hold.lines.get(GPU_HOURS).filter(|_| !hold.committed);
        let keeps_line = held_hours
            .is_some_and(|hours| self.tariff.cost((GPU_HOURS, COST), hold.scope, *hours, self.now) > 0);
        let hold = self.holds.get_mut(&id).unwrap();
        let (scope, accrued) = (hold.scope, hold.accrued.clone());
        (hold.since, hold.prices) = (self.now, self.tariff.0.len());
        hold.accrued.values_mut().for_each(|sum| *sum %= TICKS_AN_HOUR);
        hold.accrued
            .retain(|charge, _| goes_on.contains_key(charge) || keeps_line && *charge == (GPU_HOURS, COST));
        for (charge, sum) in accrued {
            self.charge((scope, charge.1), sum / TICKS_AN_HOUR);
        }
    }

    fn charge(&mut self, place: Place, amount: u64) {
        *self.spent.entry(place).or_default() += amount;
        for (_, quota) in self.quotas.iter_mut().filter(|(quota, _)| counts_at(place, **quota)) {
            quota.used += amount;
        }
    }

    /// A budget with its cost.
    fn spend(&mut self, place: Place, amount: u64) {
        self.charge(place, amount);
        self.charge((place.0, COST), self.tariff.cost((place.1, COST), place.0, amount, self.now));
    }

    fn take_back(&mut self, place: Place, amount: u64, spent_at: u64) {
        let own = self.spent.entry(place).or_default();
        let amount = amount.min(*own);
        *own -= amount;
        for (_, quota) in self.quotas.iter_mut().filter(|(quota, _)| counts_at(place, **quota)) {
            if quota.period.is_some_and(|period| spent_at / period == self.now / period) {
                quota.used = quota.used.saturating_sub(amount);
            }
        }
    }

    /// `id` names the hold that the command makes.
    pub fn decide(&mut self, ask: &Ask, id: u64) -> Result<(), Refusal> {
        let mut after = self.clone();
        after.carry_out(ask, id)?;
        *self = after;
        Ok(())
    }

    fn carry_out(&mut self, ask: &Ask, id: u64) -> Result<(), Refusal> {
        let unsettled = self.holds.clone();
        if let Ask::Commit { hold, .. }
        | Ask::Renew { hold, .. }
        | Ask::Resize { hold, .. }
        | Ask::StartCost { hold }
        | Ask::Release { hold } = ask
        {
            self.settle(*hold);
        }
        let (mut before, now) = (self.clone(), self.now);
        before.holds.iter_mut().for_each(|(id, hold)| hold.prices = unsettled[id].prices);
        match ask.clone() {
            Ask::Price(price) if price.from < now => {
                return Err(Refusal::Precondition("PRICE_IN_THE_PAST".into()));
            }
            Ask::Price(price) => {
                self.tariff.0.push(price);
                for (id, hold) in &before.holds {
                    if self.hourly(hold, now) != before.hourly(hold, now) {
                        self.settle(*id);
                    }
                }
            }
            Ask::Limit { quota, limit } => self.quotas.get_mut(&quota).unwrap().limit = limit,
            Ask::Lock { quota, locked } => self.quotas.get_mut(&quota).unwrap().locked = locked,
            Ask::Consume { place, amount, force } => {
                self.spend(place, amount);
                self.check(&before, None, force)?;
            }
            Ask::Refund { place, amount, spent_at } => {
                if amount > self.spent.get(&place).copied().unwrap_or(0) {
                    return Err(Refusal::Precondition("REFUND_TOO_LARGE".into()));
                }
                let at = spent_at.unwrap_or(now);
                self.take_back(place, amount, at);
                self.take_back((place.0, COST), self.tariff.cost((place.1, COST), place.0, amount, at), at);
            }
            Ask::Reserve { scope, lines, ttl, commit, defer_cost, force } => {
                let expires = ttl.map(|ttl| now + ttl);
                let (accrued, prices) = (BTreeMap::new(), self.tariff.0.len());
                let hold =
                    Hold { scope, lines, committed: false, defer_cost, expires, since: now, accrued, prices };
                self.holds.insert(id, hold);
                if commit {
                    self.commit(id, Lines::new());
                }
                self.check(&before, Some(id), force)?;
            }
            Ask::Commit { hold, lines, close, force } => {
                let takes_more =
                    lines.iter().any(|(resource, amount)| *amount > self.holds[&hold].lines[resource]);
                before.check_lock(hold, &lines)?;
                self.commit(hold, lines);
                if close {
                    self.holds.remove(&hold);
                }
                if takes_more {
                    self.check(&before, Some(hold), force)?;
                }
            }
            Ask::Renew { hold, ttl } => {
                self.holds.get_mut(&hold).unwrap().expires = Some(now + ttl);
                if before.holds[&hold].expires < Some(now + ttl) {
                    self.check(&before, None, false)?;
                }
            }
            Ask::Resize { hold, lines } => {
                let takes_more =
                    lines.iter().any(|(resource, amount)| *amount > self.holds[&hold].lines[resource]);
                before.check_lock(hold, &lines)?;
                self.holds.get_mut(&hold).unwrap().lines.extend(lines);
                if takes_more {
                    self.check(&before, Some(hold), false)?;
                }
            }
            Ask::StartCost { hold } => self.holds.get_mut(&hold).unwrap().defer_cost = false,
            Ask::Release { hold } => {
                self.holds.remove(&hold);
            }
        }
        Ok(())
    }

    fn commit(&mut self, id: u64, lines: Lines) {
        let hourly = self.hourly(&self.holds[&id], self.now);
        let hold = self.holds.get_mut(&id).unwrap();
        hold.accrued.retain(|charge, _| hourly.contains_key(charge));
        (hold.committed, hold.expires) = (true, None);
        if !lines.is_empty() {
            hold.accrued.retain(|charge, _| {
                let priced = if charge.0 == GPU_HOURS { GPUS } else { charge.0 };
                lines.contains_key(priced)
            });
            hold.lines = lines;
        }
        let (scope, hours) = (hold.scope, hold.lines.get(GPU_HOURS).copied());
        self.spend((scope, GPU_HOURS), hours.unwrap_or(0));
    }

    /// A lock stops a line that grows, whatever the hold gives back beside it.
    fn check_lock(&self, id: u64, lines: &Lines) -> Result<(), Refusal> {
        let hold = &self.holds[&id];
        let grows = lines.get(GPU_HOURS) > hold.lines.get(GPU_HOURS);
        let locked = self
            .quotas
            .iter()
            .filter(|(place, quota)| grows && quota.locked && counts_at((hold.scope, GPU_HOURS), **place));
        let locked: BTreeSet<Place> = locked.map(|(place, _)| *place).collect();
        if locked.is_empty() { Ok(()) } else { Err(Refusal::Locked(locked)) }
    }

    /// What takes more needs room for it, and what accrues faster without an end needs a budget that is not dry.
    fn check(&self, before: &Self, hold: Option<u64>, force: bool) -> Result<(), Refusal> {
        let hourly = |oracle: &Self| {
            hold.and_then(|id| oracle.holds.get(&id))
                .map(|hold| oracle.hourly(&Hold { defer_cost: false, ..hold.clone() }, self.now))
                .unwrap_or_default()
        };
        // Each priced resource counts for itself: less of one does not pay for more of another.
        let is_faster = |quota: Place| {
            hourly(self).iter().any(|(charge, pace)| {
                counts_at((self.holds[&hold.unwrap()].scope, charge.1), quota)
                    && *pace > hourly(before).get(charge).copied().unwrap_or(0)
            })
        };
        let is_endless = hold
            .and_then(|id| self.holds.get(&id))
            .is_some_and(|hold| hold.defer_cost || hold.expires.is_none());
        let (mut locked, mut denied) = (BTreeSet::new(), BTreeSet::new());
        for (place, quota) in &self.quotas {
            let taken = self.figures(*place).taken();
            let grows = taken > before.figures(*place).taken();
            let speeds_up = is_endless && is_faster(*place);
            if quota.locked && (grows || speeds_up) {
                locked.insert(*place);
            }
            if (grows && taken > quota.limit) || (speeds_up && before.figures(*place).taken() >= quota.limit)
            {
                denied.insert(*place);
            }
        }
        if !locked.is_empty() {
            return Err(Refusal::Locked(locked));
        }
        if force || denied.is_empty() { Ok(()) } else { Err(Refusal::Denied(denied)) }
    }
}
