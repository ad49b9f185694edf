//! The policy on one (scope, resource).

use std::fmt;
use std::sync::Arc;

use rust_decimal::Decimal;

use super::{CapName, Pacing, Sharing, Timing};
use crate::Amount;

/// A ceiling.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Limit {
    /// At most this much.
    Amount(Amount),
    /// No ceiling, said explicitly.
    Unlimited,
    /// No ceiling of its own: the ancestors decide.
    Inherit,
}

/// What happens to a request that goes over a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Enforcement {
    /// It is denied.
    #[default]
    Enforce,
    /// It is granted; the client is warned, and it is counted and recorded.
    Warn,
    /// It is granted and the client is told nothing; it is counted and recorded.
    Shadow,
    /// It is granted; nobody looks at the limit.
    Off,
}

/// What happens when a limit is lowered below what is taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum OnReduce {
    /// The change is refused.
    Refuse,
    /// The change is made, and nothing is admitted that makes the overrun larger.
    #[default]
    Freeze,
    /// As freeze, and the event says how much is to be given back.
    Drain,
}

/// What an administrator says about one (scope, resource).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Policy {
    /// The hard limit.
    pub limit: Limit,
    /// Everything else; most quotas say nothing else.
    terms: Option<Arc<AllTerms>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct AllTerms {
    terms: Terms,
    timing: Timing<Amount>,
    pacing: Pacing<Amount>,
}

static NO_TIMING: Timing<Amount> = Timing::NONE;
static NO_PACING: Pacing<Amount> = Pacing {
    caps: Vec::new(),
    label_caps: Vec::new(),
    rate_refund: false,
    sharing: Sharing::NONE,
    auto_approve: None,
};

/// What a policy may say besides its limit. The default says nothing.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Terms {
    /// The warning line; it becomes the ceiling when grace ends.
    pub soft: Option<Amount>,
    /// How long use may stay over soft before soft becomes the ceiling; for ever when absent.
    pub grace_ms: Option<u64>,
    /// The ceiling above hard for a while.
    pub burst: Option<Amount>,
    /// How long use may stay over hard.
    pub max_burst_ms: Option<u64>,
    /// Multiplies the hard limit; 1 or more.
    pub overcommit: Option<Decimal>,
    /// What happens to a request over the limit.
    pub enforcement: Enforcement,
    /// What happens when the limit is lowered below what is taken.
    pub on_reduce: OnReduce,
    /// The time to live of a hold that names none.
    pub default_ttl_ms: Option<u64>,
    /// The longest time to live a hold may name; without a default it is the default too.
    pub max_ttl_ms: Option<u64>,
    /// Whether children may pass limits to each other.
    pub allow_transfer: bool,
}

const NO_TERMS: &Terms = &Terms {
    soft: None,
    grace_ms: None,
    burst: None,
    max_burst_ms: None,
    overcommit: None,
    enforcement: Enforcement::Enforce,
    on_reduce: OnReduce::Freeze,
    default_ttl_ms: None,
    max_ttl_ms: None,
    allow_transfer: false,
};

impl Policy {
    /// A policy. The combination has been checked, or is that of a stored policy.
    pub fn new(limit: Limit, terms: Terms) -> Self {
        Self::with_timing(limit, terms, Timing::NONE)
    }

    /// As [`Policy::new`], with a period or a rate.
    pub fn with_timing(limit: Limit, terms: Terms, timing: Timing<Amount>) -> Self {
        Self::with_pacing(limit, terms, timing, Pacing::default())
    }

    pub fn with_pacing(limit: Limit, terms: Terms, timing: Timing<Amount>, pacing: Pacing<Amount>) -> Self {
        let says_more = terms != *NO_TERMS || timing != NO_TIMING || !pacing.is_empty();
        Self { limit, terms: says_more.then(|| Arc::new(AllTerms { terms, timing, pacing })) }
    }

    #[inline]
    pub fn pacing(&self) -> &Pacing<Amount> {
        self.terms.as_deref().map_or(&NO_PACING, |all| &all.pacing)
    }

    /// Its period and its rate.
    #[inline]
    pub fn timing(&self) -> &Timing<Amount> {
        self.terms.as_deref().map_or(&NO_TIMING, |all| &all.timing)
    }

    /// What it says besides its limit.
    #[inline]
    pub fn terms(&self) -> &Terms {
        self.terms.as_deref().map_or(NO_TERMS, |all| &all.terms)
    }

    /// Whether it says anything besides its limit.
    #[inline]
    pub fn has_terms(&self) -> bool {
        self.terms.is_some()
    }

    /// The same terms with another limit.
    pub fn with_limit(&self, limit: Limit) -> Self {
        Self { limit, terms: self.terms.clone() }
    }

    /// This policy with some fields replaced by those of another one; all when none are named. Label caps then
    /// stay unless it has its own, since older clients cannot repeat them.
    pub fn changed(&self, new: &Self, fields: Option<&[PolicyField]>) -> Self {
        let Some(fields) = fields else {
            let keeps = new.pacing().label_caps.is_empty() && !self.pacing().label_caps.is_empty();
            return if keeps { new.changed(self, Some(&[PolicyField::LabelCaps])) } else { new.clone() };
        };
        let mut limit = self.limit;
        let mut terms = self.terms().clone();
        let mut timing = self.timing().clone();
        let mut pacing = self.pacing().clone();
        let from = new.terms();
        let is_whole = PolicyField::are_whole(fields);
        let newer = if is_whole { &PolicyField::NEWER[..] } else { &[] };
        for field in fields.iter().chain(newer.iter().map(|(field, _)| field)) {
            match field {
                PolicyField::Limit => limit = new.limit,
                PolicyField::Soft => terms.soft = from.soft,
                PolicyField::Grace => terms.grace_ms = from.grace_ms,
                PolicyField::Burst => terms.burst = from.burst,
                PolicyField::MaxBurst => terms.max_burst_ms = from.max_burst_ms,
                PolicyField::Overcommit => terms.overcommit = from.overcommit,
                PolicyField::Enforcement => terms.enforcement = from.enforcement,
                PolicyField::OnReduce => terms.on_reduce = from.on_reduce,
                PolicyField::DefaultTtl => terms.default_ttl_ms = from.default_ttl_ms,
                PolicyField::MaxTtl => terms.max_ttl_ms = from.max_ttl_ms,
                PolicyField::AllowTransfer => terms.allow_transfer = from.allow_transfer,
                PolicyField::Caps => pacing.caps.clone_from(&new.pacing().caps),
                PolicyField::LabelCaps => pacing.label_caps.clone_from(&new.pacing().label_caps),
                PolicyField::RateRefund => pacing.rate_refund = new.pacing().rate_refund,
                PolicyField::Guarantee => pacing.sharing.guarantee = new.sharing().guarantee,
                PolicyField::Lend => pacing.sharing.lend = new.sharing().lend,
                PolicyField::Weight => pacing.sharing.weight = new.sharing().weight,
                PolicyField::Notice => pacing.sharing.notice_ms = new.sharing().notice_ms,
                PolicyField::MaxRun => pacing.sharing.max_run_ms = new.sharing().max_run_ms,
                PolicyField::HalfLife => pacing.sharing.half_life_ms = new.sharing().half_life_ms,
                PolicyField::MinRun => pacing.sharing.min_run_ms = new.sharing().min_run_ms,
                PolicyField::SharedPriority => pacing.sharing.shared_priority = new.sharing().shared_priority,
                PolicyField::AutoApprove => pacing.auto_approve = new.pacing().auto_approve,
                PolicyField::Cap(name) => pacing.set_cap(name, new.pacing().named_cap(name)),
                _ => timing.take(field, new.timing()),
            }
        }
        // An older client can clear the rate, and cannot name its refund.
        pacing.rate_refund &= timing.rate.is_some() || fields.contains(&PolicyField::RateRefund);
        Self::with_pacing(limit, terms, timing, pacing)
    }

    pub(crate) fn inheriting() -> Self {
        Self { limit: Limit::Inherit, terms: None }
    }

    /// A policy with just these fields of this one.
    pub(crate) fn only(&self, fields: &[PolicyField]) -> Self {
        Self::inheriting().changed(self, Some(fields))
    }

    pub(crate) fn agrees_on(&self, other: &Self, field: &PolicyField) -> bool {
        let field = std::slice::from_ref(field);
        self.only(field) == other.only(field)
    }

    /// The hard limit times the overcommit ratio; `None` when it is no amount.
    #[inline]
    pub fn effective(&self) -> Option<Amount> {
        self.effective_of(self.limit)
    }

    /// What another limit would come to under the same terms.
    pub fn effective_of(&self, limit: Limit) -> Option<Amount> {
        let Limit::Amount(hard) = limit else {
            return None;
        };
        Some(self.terms().overcommit.map_or(hard, |ratio| hard.times(ratio)))
    }
}

/// A part of a policy that can be changed by itself.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "each is the field of Terms or Timing with its name, or the limit")]
pub enum PolicyField {
    Limit,
    Soft,
    Grace,
    Burst,
    MaxBurst,
    Overcommit,
    Enforcement,
    OnReduce,
    DefaultTtl,
    MaxTtl,
    AllowTransfer,
    Period,
    Anchor,
    Zone,
    Rollover,
    CarryOverage,
    Rate,
    RateBurst,
    CountDenials,
    Autoscale,
    Caps,
    RateRefund,
    Guarantee,
    Lend,
    Weight,
    Notice,
    LabelCaps,
    MaxRun,
    HalfLife,
    AutoApprove,
    MinRun,
    SharedPriority,
    /// One cap or label cap.
    Cap(Box<CapName>),
}

/// Its name in the protocol, or the window and selector of a single cap.
impl fmt::Display for PolicyField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cap(name) => write!(f, "cap per {name}"),
            _ => Self::named().filter(|(field, _)| field == self).try_for_each(|(_, name)| f.write_str(name)),
        }
    }
}

impl PolicyField {
    /// Those that every cluster version has, with their names in the protocol. Programs use it as a mask, so it never
    /// grows.
    pub const ALL: [(Self, &str); 11] = [
        (Self::Limit, "limit"),
        (Self::Soft, "soft"),
        (Self::Grace, "grace_ms"),
        (Self::Burst, "burst"),
        (Self::MaxBurst, "max_burst_ms"),
        (Self::Overcommit, "overcommit"),
        (Self::Enforcement, "enforcement"),
        (Self::OnReduce, "on_reduce"),
        (Self::DefaultTtl, "default_ttl_ms"),
        (Self::MaxTtl, "max_ttl_ms"),
        (Self::AllowTransfer, "allow_transfer"),
    ];

    /// The same with the fields of periods and rates.
    pub const WITH_TIMING: [(Self, &str); 20] = [
        (Self::Limit, "limit"),
        (Self::Soft, "soft"),
        (Self::Grace, "grace_ms"),
        (Self::Burst, "burst"),
        (Self::MaxBurst, "max_burst_ms"),
        (Self::Overcommit, "overcommit"),
        (Self::Enforcement, "enforcement"),
        (Self::OnReduce, "on_reduce"),
        (Self::DefaultTtl, "default_ttl_ms"),
        (Self::MaxTtl, "max_ttl_ms"),
        (Self::AllowTransfer, "allow_transfer"),
        (Self::Period, "period"),
        (Self::Anchor, "anchor"),
        (Self::Zone, "tz"),
        (Self::Rollover, "rollover"),
        (Self::CarryOverage, "carry_overage"),
        (Self::Rate, "rate"),
        (Self::RateBurst, "rate_burst"),
        (Self::CountDenials, "count_denials"),
        (Self::Autoscale, "autoscale"),
    ];

    /// The fields that need cluster version 17.
    pub const NEWER: [(Self, &str); 2] =
        [(Self::MinRun, "min_run_ms"), (Self::SharedPriority, "shared_priority")];

    /// Every field but the single caps, with its name in the protocol.
    pub fn named() -> impl Iterator<Item = (Self, &'static str)> {
        Self::whole_mask().chain(Self::NEWER)
    }

    /// The mask that replaces a whole policy. It also clears the newer fields, which an older cluster would refuse
    /// to see named.
    pub fn whole_mask() -> impl Iterator<Item = (Self, &'static str)> {
        Self::WITH_TIMING.into_iter().chain([
            (Self::Caps, "caps"),
            (Self::RateRefund, "rate_refund"),
            (Self::Guarantee, "guarantee"),
            (Self::Lend, "lend"),
            (Self::Weight, "weight"),
            (Self::Notice, "notice_ms"),
            (Self::LabelCaps, "label_caps"),
            (Self::MaxRun, "max_run_ms"),
            (Self::HalfLife, "half_life_ms"),
            (Self::AutoApprove, "auto_approve"),
        ])
    }

    /// Whether a mask replaces the whole policy.
    pub fn are_whole(fields: &[Self]) -> bool {
        Self::whole_mask().all(|(field, _)| fields.contains(&field))
    }

    pub fn single_cap(&self) -> Option<&CapName> {
        if let Self::Cap(name) = self { Some(name) } else { None }
    }

    /// Whether setting it takes a quota off its template, so that it cannot be an exception.
    pub fn ends_tier(&self) -> bool {
        matches!(self, Self::Limit | Self::Autoscale)
    }

    /// The mask that replaces a policy, its label caps included.
    pub(crate) fn each() -> Vec<Self> {
        Self::named().map(|(field, _)| field).collect()
    }
}

/// An LRU cache by which the quotas of one tier share their terms in memory.
#[derive(Debug, Clone, Default)]
pub(crate) struct TermsInterner(Vec<Arc<AllTerms>>);

impl TermsInterner {
    const CAPACITY: usize = 32;

    pub(crate) fn intern(&mut self, policy: &mut Policy) {
        let Some(terms) = &mut policy.terms else { return };
        if let Some(position) = self.0.iter().position(|known| known == terms) {
            *terms = self.0.remove(position);
        }
        self.0.insert(0, Arc::clone(terms));
        self.0.truncate(Self::CAPACITY);
    }
}
