//! The fields of a policy that share a capacity.

use rust_decimal::Decimal;

use super::{Place, Policy, Quota, ResourceId, ScopeId, Tree};
use crate::value::MAX_DURATION_MS;
use crate::{Amount, LogTime, Malformed};

pub const DEFAULT_NOTICE_MS: u64 = 120_000;
pub(crate) const DEFAULT_HALF_LIFE_MS: u64 = 86_400_000;

const MAX_WEIGHT: u32 = 1_000_000;
const WEIGHT_DECIMALS: u32 = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sharing<A> {
    pub guarantee: Option<A>,
    /// The part of an idle guarantee that others may borrow; all when absent.
    pub lend: Option<A>,
    /// 1 when absent.
    pub weight: Option<Decimal>,
    /// Inherited when absent.
    pub notice_ms: Option<u64>,
    /// The longest and the default run time.
    pub max_run_ms: Option<u64>,
    /// Of the fair share below the scope; inherited when absent.
    pub half_life_ms: Option<u64>,
    /// Of a pool: no notice ends sooner after the grant of its victim.
    pub min_run_ms: Option<u64>,
    /// Whether priority counts across all scopes at and below this one.
    pub shared_priority: bool,
}

impl<A> Sharing<A> {
    pub const NONE: Self = Self {
        guarantee: None,
        lend: None,
        weight: None,
        notice_ms: None,
        max_run_ms: None,
        half_life_ms: None,
        min_run_ms: None,
        shared_priority: false,
    };

    /// The name of the first field that is set.
    pub fn first_field(&self) -> Option<&'static str> {
        let fields = [
            ("guarantee", self.guarantee.is_some()),
            ("lend", self.lend.is_some()),
            ("weight", self.weight.is_some()),
            ("notice_ms", self.notice_ms.is_some()),
            ("max_run_ms", self.max_run_ms.is_some()),
            ("half_life_ms", self.half_life_ms.is_some()),
            ("min_run_ms", self.min_run_ms.is_some()),
            ("shared_priority", self.shared_priority),
        ];
        fields.into_iter().find(|(_, is_set)| *is_set).map(|(name, _)| name)
    }

    pub(crate) fn try_map<B, E>(self, convert: impl Fn(&str, A) -> Result<B, E>) -> Result<Sharing<B>, E> {
        Ok(Sharing {
            guarantee: self.guarantee.map(|amount| convert("guarantee", amount)).transpose()?,
            lend: self.lend.map(|amount| convert("lend", amount)).transpose()?,
            weight: self.weight,
            notice_ms: self.notice_ms,
            max_run_ms: self.max_run_ms,
            half_life_ms: self.half_life_ms,
            min_run_ms: self.min_run_ms,
            shared_priority: self.shared_priority,
        })
    }

    pub(crate) fn checked(mut self, prefix: &str) -> Result<Self, Malformed> {
        self.weight = self.weight.map(|weight| weight.normalize());
        if let Some(weight) = self.weight
            && (weight <= Decimal::ZERO || weight > MAX_WEIGHT.into() || weight.scale() > WEIGHT_DECIMALS)
        {
            let problem = format!(
                "is {weight}; a weight is from 0.001 to {MAX_WEIGHT}, with at most {WEIGHT_DECIMALS} decimals"
            );
            return Err(Malformed::new(format!("{prefix}weight"), problem));
        }
        if self.notice_ms.is_some_and(|notice| notice > MAX_DURATION_MS) {
            return Err(Malformed::new(format!("{prefix}notice_ms"), "is over 100 years"));
        }
        let spans = [
            ("max_run_ms", self.max_run_ms),
            ("half_life_ms", self.half_life_ms),
            ("min_run_ms", self.min_run_ms),
        ];
        for (field, span) in spans {
            if span.is_some_and(|span| !(1..=MAX_DURATION_MS).contains(&span)) {
                return Err(Malformed::new(format!("{prefix}{field}"), "is not from 1 ms to 100 years"));
            }
        }
        Ok(self)
    }
}

impl Sharing<Amount> {
    pub(crate) fn guaranteed(&self) -> i128 {
        self.guarantee.map_or(0, Amount::units)
    }

    pub(crate) fn weight_per_mille(&self) -> i128 {
        self.weight.map_or(1000, |weight| (weight.mantissa() * 1000 / 10i128.pow(weight.scale())).max(1))
    }

    /// The units that are never lent.
    pub(crate) fn kept(&self) -> i128 {
        self.lend.map_or(0, |lend| (self.guaranteed() - lend.units()).max(0))
    }
}

impl Policy {
    #[inline]
    pub fn sharing(&self) -> &Sharing<Amount> {
        &self.pacing().sharing
    }

    pub(crate) fn with_guarantee(&self, guarantee: Option<Amount>) -> Self {
        let mut pacing = self.pacing().clone();
        pacing.sharing = Sharing { guarantee, lend: guarantee.and(pacing.sharing.lend), ..pacing.sharing };
        Self::with_pacing(self.limit, self.terms().clone(), self.timing().clone(), pacing)
    }
}

impl Quota {
    #[inline]
    pub(crate) fn max_run_ms(&self) -> Option<u64> {
        self.policy.sharing().max_run_ms.filter(|_| self.is_enforced())
    }

    /// The enforced ceiling that remains when a burst, a grace, an override or a temporary raise has ended.
    pub(crate) fn assured(&self) -> Option<i128> {
        let terms = self.policy.terms();
        let lasting = self.raise_at(LogTime::MAX);
        let lifted = |line: Option<Amount>| line.and(line.max(lasting));
        let ceilings =
            [lifted(self.policy.effective()), self.effective(), lifted(terms.grace_ms.and(terms.soft))];
        ceilings.into_iter().flatten().map(Amount::units).min().filter(|_| self.is_enforced())
    }
}

impl Tree {
    pub(crate) fn quota_at(&self, (scope, resource): Place) -> Option<&Quota> {
        self.account(scope, resource)?.quota.as_ref()
    }

    pub(crate) fn sharing_at(&self, place: Place) -> &Sharing<Amount> {
        self.quota_at(place).map_or(&Sharing::NONE, |quota| quota.policy.sharing())
    }

    /// The nearest limit above a place.
    pub(crate) fn limit_above(&self, (scope, resource): Place) -> Option<Amount> {
        self.path_up(scope).skip(1).find_map(|above| above.quota(resource)?.policy.effective())
    }

    /// The topmost limit of a path is its own guarantee.
    pub(crate) fn guarantee_at(&self, place: Place) -> i128 {
        let topmost = || self.quota_at(place)?.assured().filter(|_| self.limit_above(place).is_none());
        self.sharing_at(place).guarantee.map(Amount::units).or_else(topmost).unwrap_or(0)
    }

    /// For the children of a place, and its own holds.
    pub(crate) fn half_life_below(&self, (scope, resource): Place) -> u64 {
        let set = self.path_up(scope).find_map(|above| self.sharing_at((above.id, resource)).half_life_ms);
        set.unwrap_or(DEFAULT_HALF_LIFE_MS)
    }

    /// Whether a quota of this scope itself sets `shared_priority`. It then applies to every resource.
    pub(crate) fn shares_priority(&self, scope: ScopeId) -> bool {
        let mut quotas = self.accounts(scope).iter().filter_map(|account| account.quota.as_ref());
        quotas.any(|quota| quota.policy.sharing().shared_priority)
    }

    /// The topmost scope at or above this one that shares priority.
    pub(crate) fn priority_team(&self, scope: ScopeId) -> Option<ScopeId> {
        self.path_up(scope).map(|above| above.id).filter(|above| self.shares_priority(*above)).last()
    }

    /// Whether the priorities of two scopes are compared with each other.
    pub(crate) fn compares_priorities(&self, one: ScopeId, other: ScopeId) -> bool {
        one == other || self.priority_team(one).is_some_and(|team| self.is_within(other, team))
    }

    /// The nearest notice at or above a place.
    pub(crate) fn set_notice(&self, (scope, resource): Place) -> Option<u64> {
        self.path_up(scope).find_map(|above| self.sharing_at((above.id, resource)).notice_ms)
    }

    /// Whether a place is another one, or has its resource below it.
    pub(crate) fn is_below(&self, (scope, resource): Place, (above, of): Place) -> bool {
        resource == of && self.is_within(scope, above)
    }

    /// A place and those above it.
    pub(crate) fn places_up(&self, (scope, resource): Place) -> impl Iterator<Item = Place> {
        self.path_up(scope).map(move |above| (above.id, resource))
    }

    /// The TTL and the run time that quotas give a hold of some lines.
    pub(crate) fn default_spans(&self, lines: impl Iterator<Item = Place>) -> [Option<u64>; 2] {
        let quotas = lines.flat_map(|line| self.places_up(line)).filter_map(|it| self.quota_at(it));
        quotas.fold([None; 2], |[ttl, run], quota| {
            let terms = quota.policy.terms();
            let own_ttl = terms.default_ttl_ms.or(terms.max_ttl_ms);
            [ttl.into_iter().chain(own_ttl).min(), run.into_iter().chain(quota.max_run_ms()).min()]
        })
    }

    /// The topmost limit of a path.
    pub(crate) fn pool_of(&self, place: Place) -> Option<Place> {
        self.places_up(place).filter(|above| self.quota_at(*above).and_then(Quota::assured).is_some()).last()
    }

    /// Also counts a quota that may get its first limit by schedule.
    pub(crate) fn coming_pool_of(&self, place: Place) -> Option<Place> {
        let may_limit = |quota: &Quota| quota.assured().is_some() || !quota.schedule().is_empty();
        self.places_up(place).filter(|above| self.quota_at(*above).is_some_and(may_limit)).last()
    }

    /// The longest notice of the counted resources.
    ///
    /// Each scope within a pool of a resource that the victim holds bounds the notices below it. Otherwise a team could
    /// preempt its own hold with an endless notice, and nobody could reclaim it.
    pub(crate) fn notice_at(&self, scope: ScopeId, counted: &[ResourceId], held: &[ResourceId]) -> u64 {
        let inherited = |scope: ScopeId| {
            counted
                .iter()
                .filter_map(|resource| self.set_notice((scope, *resource)))
                .max()
                .unwrap_or(DEFAULT_NOTICE_MS)
        };
        let is_in_pool =
            |scope: &ScopeId| held.iter().any(|resource| self.limit_above((*scope, *resource)).is_some());
        self.path_up(scope)
            .skip(1)
            .map(|above| above.id)
            .filter(is_in_pool)
            .map(inherited)
            .fold(inherited(scope), u64::min)
    }
}
