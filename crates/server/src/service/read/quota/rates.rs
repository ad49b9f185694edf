//! The rates on the paths of a request, in the whole numbers that `RateLimit` headers have.

use quorate_ledger::tree::Tokens;
use quorate_ledger::{LogTime, Name, Path, Quota, Scope, State};
use rust_decimal::Decimal;
use rust_decimal::prelude::ToPrimitive as _;

use crate::service::{Caller, Service};

const MOST_RATES: usize = 4;

/// An enforced rate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RateLimit {
    /// "scope:resource".
    pub name: String,
    /// What it refills in a window.
    pub quota: u64,
    pub window_s: u64,
    pub remaining: u64,
    /// Until the bucket is full.
    pub reset_s: u64,
}

impl RateLimit {
    fn new(name: String, tokens: &Tokens, now: LogTime) -> Self {
        let whole = |number: Decimal| number.trunc().to_u64().unwrap_or(u64::MAX);
        let window_s = tokens.rate.per_ms.div_ceil(1_000);
        let window_ms = Decimal::from(window_s.saturating_mul(1_000));
        let full_at = tokens.fits_at(tokens.burst.units()).unwrap_or(now);
        Self {
            name,
            quota: whole(
                tokens.rate.amount.number().saturating_mul(window_ms) / Decimal::from(tokens.rate.per_ms),
            ),
            window_s,
            remaining: whole(tokens.available().number()),
            reset_s: full_at.saturating_sub(now).div_ceil(1_000),
        }
    }
}

/// The quotas of a resource at and above a scope; none when either is unknown.
pub(in crate::service) fn quotas_on<'a>(
    state: &'a State,
    scope: &str,
    resource: &str,
) -> Vec<(&'a Scope, &'a Quota)> {
    let scope = Path::parse(scope).ok().and_then(|path| state.scope_at(&path));
    let resource = Name::parse(resource).ok().and_then(|name| state.resource_id(&name));
    let Some((scope, resource)) = scope.zip(resource) else { return Vec::new() };
    state.path_up(scope.id).filter_map(|level| Some((level, level.quota(resource)?))).collect()
}

impl Service {
    /// The rates on the paths of some (scope, resource) as this node has them now, the tightest first.
    pub(crate) fn rate_limits(&self, caller: &Caller, lines: &[(&str, &str)]) -> Vec<RateLimit> {
        let now = self.now_ms();
        let state = self.node.state();
        let now = now.max(state.time());
        let mut limits = Vec::new();
        for (scope, resource) in lines {
            for (level, quota) in quotas_on(&state, scope, resource) {
                if let Some(tokens) = quota
                    .tokens_at(now)
                    .filter(|_| quota.is_enforced() && caller.sight.sees(level.path.as_str()))
                {
                    limits.push(RateLimit::new(format!("{}:{resource}", level.path), &tokens, now));
                }
            }
        }
        limits.sort_by(|one, other| (one.remaining, &one.name).cmp(&(other.remaining, &other.name)));
        limits.dedup();
        limits.truncate(MOST_RATES);
        limits
    }
}
