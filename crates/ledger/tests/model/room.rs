//! Whether something fits, and why not.

use quorate_ledger::event::OverrunReason;
use quorate_ledger::outcome::Blocking;
use quorate_ledger::tree::{Enforcement, Rule};
use quorate_ledger::{Lock, Rejection};

use super::bounds::Changes;
use super::number::UNCOUNTABLE;
use super::schedule::Due;
use super::world::{Clock, Place, Quota, World, is_within, quota_name};

/// What a request is granted over, and why nevertheless.
pub type Overruns = Vec<(Blocking, OverrunReason)>;

/// What the client is told of.
pub fn warnings(overruns: &Overruns) -> Vec<Blocking> {
    let told = overruns.iter().filter(|(_, reason)| *reason != OverrunReason::Shadow);
    told.map(|(blocking, _)| blocking.clone()).collect()
}

/// Whether the time of a clock is up.
fn is_up(clock: Option<Clock>, length_ms: Option<u64>, now: u64) -> bool {
    let (Some(clock), Some(length_ms)) = (clock, length_ms) else { return false };
    clock.ended || now >= clock.since.saturating_add(length_ms)
}

impl Quota {
    /// The most that may be taken at a time, and the rule that says so.
    fn ceiling(&self, now: u64) -> Option<(i128, Rule)> {
        let policy = &self.policy;
        let effective = policy.effective_of(self.hard());
        if self.active_override().is_some() {
            return effective.map(|effective| (effective, Rule::HardLimit));
        }
        let mut ceiling = effective.map(|effective| match policy.burst {
            Some(burst) if burst > effective => {
                if is_up(self.burst, policy.max_burst_ms, now) {
                    (effective, Rule::BurstEnded)
                } else {
                    (burst, Rule::BurstLimit)
                }
            }
            _ => (effective, Rule::HardLimit),
        });
        if let Some(soft) = policy.soft
            && is_up(self.grace, policy.grace_ms, now)
            && ceiling.is_none_or(|(limit, _)| soft < limit)
        {
            ceiling = Some((soft, Rule::SoftLimit));
        }
        ceiling
    }

    /// Whether more fits at a time at which so much is taken.
    fn fits(&mut self, taken: i128, more: i128, time: u64) -> bool {
        self.run_clocks(taken, time);
        self.ceiling(time).is_none_or(|(most, _)| taken + more <= most)
    }
}

impl World {
    /// The most that may be taken at a place now, and the rule that says so.
    pub fn ceiling(&self, place: &Place) -> Option<(i128, Rule)> {
        self.quotas.get(place)?.ceiling(self.now)
    }

    pub fn enforcement(&self, place: &Place) -> Enforcement {
        self.quotas.get(place).map_or(Enforcement::Off, |quota| quota.policy.enforcement)
    }

    /// Every lock at these places.
    pub fn check_locks(&self, places: impl IntoIterator<Item = Place>) -> Result<(), Rejection> {
        let mut places = self.in_order(places);
        places.dedup();
        let locked = places.iter().filter_map(|place| {
            let (reason, actor) = self.quotas.get(place)?.lock.as_ref()?;
            Some((quota_name(place), Lock { reason: reason.as_str().into(), actor: actor.as_str().into() }))
        });
        let locked: Vec<_> = locked.collect();
        if locked.is_empty() { Ok(()) } else { Err(Rejection::Locked(locked)) }
    }

    /// Whether there is room for these changes of use, of the hold `own` if it is there already.
    pub fn judge(&self, changes: &Changes, force: bool, own: Option<u64>) -> Result<Overruns, Rejection> {
        let mut denied = Vec::new();
        let mut uncountable = Vec::new();
        let mut overruns = Vec::new();
        for place in self.in_order(changes.keys().cloned()) {
            let requested = changes[&place].0 + changes[&place].1;
            let can_count = self.can_count(&place, changes[&place]);
            if requested <= 0 {
                uncountable.extend((!can_count).then(|| quota_name(&place)));
                continue;
            }
            let (used, held) = self.taken(&place);
            let after = used + held + requested;
            let enforcement = self.enforcement(&place);
            let blocked = match self.ceiling(&place) {
                Some((limit, rule)) if after > limit && enforcement != Enforcement::Off => {
                    Some((limit, rule))
                }
                _ => None,
            };
            let is_denied = blocked.is_some() && enforcement == Enforcement::Enforce && !force;
            let most = blocked.filter(|_| is_denied).map_or(0, |(limit, _)| limit);
            let can_explain = self.is_wide() || requested.max(after - most) < UNCOUNTABLE;
            if !(can_count || is_denied && can_explain) {
                uncountable.push(quota_name(&place));
                continue;
            }
            if let Some((limit, rule)) = blocked {
                let mut blocking = self.blocking(&place, (limit, rule), requested, own);
                if is_denied {
                    let stays = self.for_good(&place, own);
                    blocking.fits_at = self.fits_at(&place, requested, own);
                    blocking.waiting_can_help = blocking.fits_at.is_some()
                        || self.quotas[&place].clone().fits(stays, requested, self.now);
                }
                match enforcement {
                    Enforcement::Enforce if force => overruns.push((blocking, OverrunReason::Forced)),
                    Enforcement::Enforce => denied.push(blocking),
                    Enforcement::Warn => overruns.push((blocking, OverrunReason::Warn)),
                    Enforcement::Shadow => overruns.push((blocking, OverrunReason::Shadow)),
                    Enforcement::Off => {}
                }
            } else if matches!(enforcement, Enforcement::Enforce | Enforcement::Warn)
                && let Some(soft) = self.quotas[&place].policy.soft.filter(|soft| after > *soft)
            {
                let blocking = self.blocking(&place, (soft, Rule::SoftLimit), requested, own);
                overruns.push((blocking, OverrunReason::Soft));
            }
        }
        if !uncountable.is_empty() {
            return Err(Rejection::Uncountable(uncountable));
        }
        if denied.is_empty() { Ok(overruns) } else { Err(Rejection::Denied(denied)) }
    }

    /// Counts what would have been denied.
    pub fn count(&mut self, overruns: &Overruns) {
        for (blocking, reason) in overruns {
            self.overdrawn.insert((
                self.scopes[blocking.quota.scope.as_str()].number,
                blocking.quota.resource.to_string(),
            ));
            if matches!(reason, OverrunReason::Warn | OverrunReason::Shadow) {
                let place = (blocking.quota.scope.to_string(), blocking.quota.resource.to_string());
                self.quotas.get_mut(&place).expect("it was asked").would_deny += 1;
            }
        }
    }

    /// What stays taken although everybody else gives back all he can: a budget does not give back what is used.
    fn for_good(&self, place: &Place, own: Option<u64>) -> i128 {
        let is_budget = self.is_budget(&place.1);
        let parts = own.iter().flat_map(|own| &self.holds[own].parts);
        let here = parts.filter(|part| part.place.1 == place.1 && is_within(&part.place.0, &place.0));
        let kept: i128 = here.map(|part| if is_budget { part.held } else { part.live() }).sum();
        if is_budget { self.taken(place).0 + kept } else { kept }
    }

    /// Why a place has no room, or would have none.
    fn blocking(
        &self,
        place: &Place,
        (limit, rule): (i128, Rule),
        requested: i128,
        own: Option<u64>,
    ) -> Blocking {
        let (used, held) = self.taken(place);
        let number = |digits| self.number(digits, &place.1);
        Blocking {
            quota: quota_name(place),
            rule,
            limit: number(limit),
            used: number(used),
            held: number(held),
            requested: number(requested),
            shortfall: number(used + held + requested - limit),
            waiting_can_help: self.for_good(place, own) + requested <= limit,
            fits_at: None,
        }
    }

    /// When it fits if nothing happens but what is due.
    fn fits_at(&self, place: &Place, requested: i128, own: Option<u64>) -> Option<u64> {
        let (used, held) = self.taken(place);
        let mut taken = used + held;
        let mut quota = self.quotas[place].clone();
        let agenda = self.agenda();
        for (position, (time, due)) in agenda.iter().enumerate() {
            match due {
                Due::Expiry(id) => {
                    let parts = self.holds[id].parts.iter().filter(|_| Some(*id) != own);
                    let here =
                        parts.filter(|part| part.place.1 == place.1 && is_within(&part.place.0, &place.0));
                    taken -= here.map(|part| part.held).sum::<i128>();
                }
                Due::Schedule(at, id) if at == place => quota.carry_out(*id),
                Due::Return(id) => self.return_to(&mut quota, place, *id),
                Due::Schedule(..) | Due::Clock(..) => {}
            }
            if agenda.get(position + 1).is_some_and(|(next, _)| next == time) {
                continue;
            }
            if quota.fits(taken, requested, *time) {
                return Some(*time);
            }
        }
        None
    }
}
