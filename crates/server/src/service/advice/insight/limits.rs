//! Limits to raise or lower.

use quorate_codec::number;
use quorate_codec::policy::encode_limit;
use quorate_insight::series::HOUR_MS;
use quorate_insight::statistics::rounded;
use quorate_insight::trend::Trend;
use quorate_ledger::{Amount, Limit, Path, Policy, ResourceId, ScopeId};
use quorate_proto::v1;
use rust_decimal::Decimal;
use rust_decimal::RoundingStrategy::AwayFromZero;

use super::float;
use super::recommend::{Advice, Demand, Place, WEEK_HOURS};
use super::survey::period_ms;

/// Shares of the limit: a need from the first on raises it, and one up to the second lowers it.
const TIGHT: f64 = 0.9;
const SLACK: f64 = 0.5;

/// A new limit is so many times the need, which then lies between those shares.
const HEADROOM: f64 = 1.25;

/// The share of its limit that a quota keeps when it is no longer used.
const UNUSED: f64 = 0.1;

/// A new effective limit by use alone, before the limits around it are considered.
pub(super) struct Proposal {
    pub account: (ScopeId, ResourceId),
    pub path: Path,
    policy: Policy,
    period_ms: Option<u64>,
    target: Decimal,
    evidence: Vec<String>,
}

impl Proposal {
    pub(super) fn of(demand: &Demand<'_>) -> Option<Self> {
        let (subject, denials) = (demand.subject, demand.denied.count);
        let policy = subject.policy.as_ref()?;
        // A limit of 0 is a decision, not an estimate.
        let limit = float(policy.effective().filter(|limit| !limit.is_zero())?.number());
        let ((need, reason), period_ms) = (demand.under(policy), period_ms(policy, demand.now));
        // Hours do not show the bursts of shorter periods, and a budget without one has to last for an unknown time.
        let may_lower = demand.hours.len() >= WEEK_HOURS
            && denials == 0
            && (!subject.is_budget() || period_ms.is_some_and(|length| length >= HOUR_MS))
            && Trend::of(&demand.hours).is_some_and(|trend| trend.is_steady() || trend.per_day < 0.0);
        let is_off = need >= TIGHT * limit || (may_lower && need <= SLACK * limit);
        if !is_off {
            return None;
        }
        let target = if need > 0.0 { need * HEADROOM } else { limit * UNUSED };
        let target = Decimal::try_from(rounded(target)).ok()?.round_sf_with_strategy(2, AwayFromZero)?;
        let share = format!("that is {:.0}% of the limit", 100.0 * need / limit);
        let evidence = vec![reason, share, format!("requests denied: {denials}")];
        Some(Self {
            account: subject.account,
            path: subject.path.clone(),
            policy: policy.clone(),
            period_ms,
            target,
            evidence,
        })
    }

    /// `None` if something else moves the limit, the limits below need it, or credits pay beyond it.
    pub(super) fn advice(&self, place: &Place<'_>) -> Option<Advice> {
        let resource = self.account.1;
        let quota = place
            .scope
            .quota(resource)
            .filter(|it| it.policy == self.policy && it.schedule().is_empty() && it.raise().is_none())?;
        let said = place.editable(resource, &quota.policy).filter(|said| said.autoscale.is_none())?;
        let Limit::Amount(present) = self.policy.limit else { return None };
        let before = self.policy.effective()?.number();
        let (ratio, decimals) =
            (self.policy.terms().overcommit.unwrap_or(Decimal::ONE), u32::from(present.scale()));
        let enough_for =
            |effective: Decimal| (effective / ratio).round_dp_with_strategy(decimals, AwayFromZero);
        let (is_raise, mut evidence) = (self.target > before, self.evidence.clone());
        if is_raise && place.is_prepaid(resource) {
            return None;
        }
        let (mut hard, mut is_blocked) = (enough_for(self.target), false);
        if !is_raise {
            let least = enough_for(place.state.leeway_down(place.scope, resource).min(before));
            evidence.extend((least > hard).then(|| "the limits below it allow no less".to_owned()));
            hard = Some(hard.max(least)).filter(|hard| *hard < present.number())?;
        } else if let Some((above, ceiling)) = place.ceiling(resource) {
            let most = (ceiling / ratio).trunc_with_scale(decimals);
            if most < hard {
                evidence.push(format!(
                    "{} allows at most {}: raise that limit first",
                    above.path,
                    number::write(most)
                ));
                is_blocked = most <= present.number();
                hard = if is_blocked { hard } else { most };
            }
        } else if place.is_pool(resource) {
            evidence.push(
                "this limit stands for a pool's capacity: add that first, and then raise it".to_owned(),
            );
            is_blocked = true;
        } else {
            evidence.extend(place.caveat());
        }
        let hard = Amount::new(hard.normalize(), present.scale()).ok()?;
        let after = self.policy.effective_of(Limit::Amount(hard))?.number();
        let said = v1::Policy { limit: Some(encode_limit(Limit::Amount(hard))), ..said };
        let said = self.with_valid_terms(said, [before, after], &mut evidence)?;
        evidence.extend(place.leaves_rule(resource).filter(|_| !is_blocked));
        let (kind, verb) = match is_raise {
            true => (v1::RecommendationKind::RaiseLimit, "raise"),
            false => (v1::RecommendationKind::LowerLimit, "lower"),
        };
        let name = &place.state.resource(resource).name;
        let advice = v1::Recommendation {
            kind: kind.into(),
            scope: self.path.to_string(),
            resource: name.to_string(),
            summary: match is_raise && place.is_pool(resource) {
                true => format!(
                    "add capacity to the pool of {name} at {}: it has {present}, and could use {hard}",
                    self.path
                ),
                false => format!("{verb} the limit of {name} at {} from {present} to {hard}", self.path),
            },
            evidence,
            saving: Some(number::write(before - after)),
            plan: (!is_blocked).then(|| place.plan(resource, said)),
            ..Default::default()
        };
        Some((advice, place.monthly(resource, before - after, self.period_ms)))
    }

    /// A soft limit or a burst that the new limit would pass keeps its proportion to it.
    fn with_valid_terms(
        &self,
        mut said: v1::Policy,
        [before, after]: [Decimal; 2],
        evidence: &mut Vec<String>,
    ) -> Option<v1::Policy> {
        let scaled = |term: Amount, least: Decimal| {
            let exact = term.number().checked_div(before)?.checked_mul(after)?;
            let cut = exact.round_dp(term.scale().into()).max(Decimal::new(1, term.scale().into()));
            let least = least.round_dp_with_strategy(term.scale().into(), AwayFromZero);
            Some(Amount::new(cut.max(least).normalize(), term.scale()).ok()?.to_string())
        };
        let terms = self.policy.terms();
        if let Some(soft) = terms.soft.filter(|soft| soft.number() > after) {
            // It denies when its grace ends, so then it must cover the need.
            let need = after / Decimal::try_from(HEADROOM).ok()?;
            said.soft = scaled(soft, if terms.grace_ms.is_some() { need } else { Decimal::ZERO })?;
            evidence.push(format!("the soft limit moves with it, from {soft} to {}", said.soft));
        }
        if let Some(burst) = terms.burst.filter(|burst| burst.number() < after) {
            said.burst = scaled(burst, after)?;
            evidence.push(format!("the burst moves with it, from {burst} to {}", said.burst));
        }
        Some(said)
    }
}
