//! Each step of autoscaling comes no sooner than it may, and is the largest that is safe. No raise is overdue.

use std::collections::BTreeMap;

use quorate_codec::command::Message;
use quorate_ledger::Event;
use quorate_ledger::automation::Direction;
use quorate_ledger::event::{AutomationEvent, LimitScaled};
use quorate_proto::v1;

use super::run::{Run, automatic, is_below, is_done, parent, reserve};
use crate::over_time::run::{GPUS, HOUR, MINUTE, SCOPES, START, amounts, is_within, set};
use crate::tally::Tally;

/// After the end of every run, so that all bookings and holds meet there.
const BOOKED_AT: u64 = START + 100 * HOUR;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    pub min: u64,
    pub max: u64,
    pub up: u64,
    pub down: u64,
    pub for_ms: u64,
    pub cooldown_ms: u64,
    pub step: u64,
    pub is_percent: bool,
    pub shadow: bool,
}

impl Settings {
    pub fn random(run: &mut Run) -> Self {
        let (down, up) = run.pick(&[(30, 80), (50, 60), (20, 100), (69, 70)]);
        let (step, is_percent) = run.pick(&[(3, false), (40, false), (25, true), (300, true)]);
        Self {
            min: run.between(1, 8),
            max: run.between(30, 60),
            up,
            down,
            for_ms: run.between(1, 5) * MINUTE,
            cooldown_ms: run.between(1, 10) * MINUTE,
            step,
            is_percent,
            shadow: false,
        }
    }

    pub fn command(&self, scope: &str, limit: u64) -> Message {
        let autoscale = v1::Autoscale {
            min: self.min.to_string(),
            max: self.max.to_string(),
            up_percent: self.up as u32,
            down_percent: self.down as u32,
            for_ms: self.for_ms,
            step: format!("{}{}", self.step, if self.is_percent { "%" } else { "" }),
            cooldown_ms: self.cooldown_ms,
            shadow: self.shadow,
        };
        set(scope, GPUS, limit, v1::Policy { autoscale: Some(Box::new(autoscale)), ..Default::default() })
    }

    pub fn direction(&self, taken: u64, limit: u64) -> Option<Direction> {
        if taken * 100 >= limit * self.up {
            (limit < self.max).then_some(Direction::Up)
        } else {
            (taken * 100 < limit * self.down && limit > self.min && self.is_ample(taken, limit - 1))
                .then_some(Direction::Down)
        }
    }

    /// Utilization is at most halfway between the thresholds.
    fn is_ample(&self, taken: u64, limit: u64) -> bool {
        taken * 200 <= limit * (self.up + self.down)
    }
}

#[derive(Debug, Clone, Copy)]
struct Quota {
    settings: Settings,
    limit: u64,
    /// Differs from the limit only in shadow.
    scaled: u64,
    is_locked: bool,
    pressure: Option<(Direction, u64)>,
    decided_at: u64,
    was_blocked: bool,
}

struct World<'a> {
    run: Run,
    tally: &'a mut Tally,
    nesting: v1::ChildPolicy,
    quotas: BTreeMap<&'static str, Quota>,
    holds: BTreeMap<u64, (&'static str, u64)>,
    bookings: Vec<(&'static str, u64)>,
}

fn total<'a>(lines: impl Iterator<Item = &'a (&'static str, u64)>, top: &str) -> u64 {
    lines.filter(|(scope, _)| is_within(scope, top)).map(|(_, amount)| amount).sum()
}

impl World<'_> {
    fn children(&self, scope: &str) -> Vec<u64> {
        self.quotas.iter().filter(|(other, _)| parent(other) == scope).map(|(_, quota)| quota.limit).collect()
    }

    /// The first reason why a limit may not become `new`.
    fn obstacle(&self, scope: &str, new: u64) -> Option<&'static str> {
        let Quota { settings, scaled: old, .. } = self.quotas[scope];
        let taken = total(self.holds.values(), scope);
        let step = if settings.is_percent { (old * settings.step / 100).max(1) } else { settings.step };
        let adds_up = self.nesting == v1::ChildPolicy::SumWithinParent;
        let (children, siblings) = (self.children(scope), self.children(parent(scope)).iter().sum::<u64>());
        let needed: u64 =
            if adds_up { children.iter().sum() } else { children.into_iter().max().unwrap_or(0) };
        let above = self.quotas.get(parent(scope));
        Some(match () {
            () if new < settings.min || new > settings.max => "bounds",
            () if new.abs_diff(old) > step => "step",
            () if new < old && !settings.is_ample(taken, new) => "use",
            () if new > old + 1 && taken * 100 < new * settings.down => "lower threshold",
            () if settings.shadow => return None,
            () if new > old && self.quotas.iter().any(|(top, it)| is_below(scope, top) && new > it.limit) => {
                "parent"
            }
            () if adds_up && above.is_some_and(|above| siblings - old + new > above.limit) => "siblings",
            () if new < needed && self.nesting != v1::ChildPolicy::Unchecked => "children",
            () if new < old && new < taken + total(self.bookings.iter(), scope) => "booked",
            () => return None,
        })
    }

    fn check(&mut self, scaled: &LimitScaled) {
        let (scope, now) = (scaled.quota.scope.as_str(), self.run.now);
        let (quota, new) = (self.quotas[scope], u64::try_from(scaled.limit).unwrap());
        let about = format!("{scaled:?} of {quota:?}");
        let (direction, since) = quota.pressure.expect(&about);
        assert_eq!((u64::try_from(scaled.previous).unwrap(), scaled.since), (quota.scaled, since), "{about}");
        assert!(now >= since + quota.settings.for_ms, "too soon: {about}");
        assert!(now >= quota.decided_at + quota.settings.cooldown_ms, "no cool-down: {about}");
        let mut furthest = quota.scaled;
        let obstacle = loop {
            let next = if direction == Direction::Up { furthest + 1 } else { furthest - 1 };
            match self.obstacle(scope, next) {
                Some(obstacle) => break obstacle,
                None => furthest = next,
            }
        };
        let limit = if quota.settings.shadow {
            assert!((quota.scaled.min(furthest)..=quota.scaled.max(furthest)).contains(&new), "{about}");
            self.tally.count("shadow");
            quota.limit
        } else {
            assert_eq!(new, furthest, "{obstacle}: {about}");
            self.tally.count(obstacle);
            new
        };
        let was_blocked = new == quota.scaled;
        self.tally.count(if was_blocked { "blocked".into() } else { format!("{direction:?}") });
        *self.quotas.get_mut(scope).unwrap() =
            Quota { limit, scaled: new, decided_at: now, was_blocked, ..quota };
    }

    fn measure(&mut self) {
        for (scope, quota) in &mut self.quotas {
            let direction = quota.settings.direction(total(self.holds.values(), scope), quota.scaled);
            let since = quota
                .pressure
                .filter(|(was, _)| Some(*was) == direction)
                .map_or(self.run.now, |(_, since)| since);
            quota.pressure = direction.filter(|_| !quota.is_locked).map(|direction| (direction, since));
        }
    }

    fn follow(&mut self, events: &[Event]) {
        self.measure();
        for event in events {
            if let Some(AutomationEvent::LimitScaled(scaled)) = automatic(event) {
                self.check(scaled);
                self.measure();
            }
        }
        for (scope, quota) in &self.quotas {
            assert_eq!(self.run.limit(scope, GPUS), Some(quota.limit), "{scope}");
            if let Some((Direction::Up, since)) = quota.pressure {
                let rested =
                    quota.decided_at + if quota.was_blocked { HOUR } else { quota.settings.cooldown_ms };
                assert!(
                    self.run.now < rested.max(since + quota.settings.for_ms),
                    "overdue: {scope} {quota:?}"
                );
            }
        }
    }

    /// Sends a command, and tells `note` its revision if it is granted.
    fn send(&mut self, message: Message, note: impl FnOnce(&mut Self, u64)) {
        let applied = self.run.send(message);
        if is_done(&applied) {
            note(self, applied.outcomes[0].revision);
        }
        self.follow(&applied.events);
    }

    fn configure(&mut self, scope: &'static str, limit: u64) {
        let settings = Settings { shadow: self.run.is(6), ..Settings::random(&mut self.run) };
        let is_locked = self.quotas.get(scope).is_some_and(|quota| quota.is_locked);
        let quota = Quota {
            settings,
            limit,
            scaled: limit,
            is_locked,
            pressure: None,
            decided_at: 0,
            was_blocked: false,
        };
        self.send(settings.command(scope, limit), |world, _| world.quotas.extend([(scope, quota)]));
    }

    fn toggle_lock(&mut self, path: &str) {
        let (scope, resource, is_locked) = (path.to_owned(), GPUS.to_owned(), self.quotas[path].is_locked);
        let message = if is_locked {
            message!(UnlockQuota UnlockQuotaRequest { scope, resource })
        } else {
            message!(LockQuota LockQuotaRequest { scope, resource, reason: "audit".into() })
        };
        if self.quotas[path].pressure.is_some() {
            self.tally.count("paused");
        }
        self.send(message, |world, _| world.quotas.get_mut(path).unwrap().is_locked = !is_locked);
    }

    fn step(&mut self) {
        let scope = self.run.pick(&SCOPES);
        match self.run.between(0, 39) {
            0 => self.toggle_lock(scope),
            1..20 if self.quotas[scope].is_locked => self.toggle_lock(scope),
            1 | 2 => {
                let limit = self.run.between(8, 30);
                self.configure(scope, limit);
            }
            3 if self.bookings.is_empty() => {
                let (lines, start_ms, end_ms) = (amounts(scope, GPUS, 7), BOOKED_AT, BOOKED_AT + HOUR);
                let message = message!(CreateBooking CreateBookingRequest { lines, start_ms, end_ms });
                self.send(message, |world, _| world.bookings.push((scope, 7)));
            }
            4..15 => {
                let free = self.quotas[scope].limit.saturating_sub(total(self.holds.values(), scope));
                let amount = self.run.between(free / 2, free).max(1);
                self.send(reserve(scope, amount, v1::Mode::Strict), |world, id| {
                    world.holds.extend([(id, (scope, amount))]);
                });
            }
            15..22 if !self.holds.is_empty() => {
                let hold_id = self.run.pick(&Vec::from_iter(self.holds.keys().copied()));
                self.send(message!(Release ReleaseRequest { hold_id }), |world, _| {
                    world.holds.retain(|id, _| *id != hold_id);
                });
            }
            _ => {
                self.run.now += self.run.between(1, 6) * MINUTE;
                let events = self.run.tick();
                self.follow(&events);
            }
        }
    }
}

#[test]
fn every_step_of_autoscaling_is_the_largest_that_is_safe() {
    let mut tally = Tally::default();
    let nestings =
        [v1::ChildPolicy::SumWithinParent, v1::ChildPolicy::EachWithinParent, v1::ChildPolicy::Unchecked];
    for (seed, nesting) in (0..45).zip(nestings.into_iter().cycle()) {
        let mut world = World {
            run: Run::new(seed, nesting),
            tally: &mut tally,
            nesting,
            quotas: BTreeMap::new(),
            holds: BTreeMap::new(),
            bookings: Vec::new(),
        };
        world.configure("a", 30);
        for &scope in &SCOPES[1..] {
            world.run.must(message!(CreateScope CreateScopeRequest { path: scope.into() }));
            world.configure(scope, 12);
        }
        for _ in 0..200 {
            world.step();
        }
        world.run.restart();
    }
    tally.assert_reached(&[
        "Up",
        "Down",
        "blocked",
        "shadow",
        "paused",
        "bounds",
        "step",
        "use",
        "lower threshold",
        "parent",
        "siblings",
        "children",
        "booked",
    ]);
}
