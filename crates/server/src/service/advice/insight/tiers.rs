//! The cheapest tier that fits a scope. A tier is a template with a price, or else with a limit on `cost_usd`.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_codec::number;
use quorate_ledger::money::COST;
use quorate_ledger::tree::{Template, Terms, Timing};
use quorate_ledger::value::Every;
use quorate_ledger::{Amount, Limit, Policy, ScopeId, State};
use quorate_proto::v1;
use rust_decimal::Decimal;

use super::float;
use super::recommend::{Advice, Demand, Place, WEEK_HOURS, per_month};
use super::survey::{Survey, period_ms, template_of};
use crate::service::call::page;

/// So many of the cheapest are tried.
const MOST_TIERS: usize = 64;

struct Tier {
    template: Arc<Template>,
    /// For a month.
    price: Decimal,
}

/// The use of one scope against each tier.
struct Fit {
    /// The evidence that a tier fits, or the reason why not.
    verdicts: Vec<Result<Vec<String>, String>>,
    /// Of its longest history.
    hours: usize,
}

pub(super) struct Tiers {
    /// The cheapest first.
    all: Vec<Tier>,
    fits: BTreeMap<ScopeId, Fit>,
}

impl Tiers {
    pub(super) fn of(state: &State, survey: &Survey) -> Self {
        let tier = |template: &Arc<Template>| {
            if let Some(price) = template.price() {
                return Some(Tier { template: Arc::clone(template), price });
            }
            let (_, policy) =
                template.quotas.iter().find(|(id, _)| state.resource(*id).name.as_str() == COST)?;
            let limit = policy.effective()?.number();
            let period =
                period_ms(policy, survey.now).filter(|_| policy.timing().period != Some(Every::Month));
            Some(Tier {
                template: Arc::clone(template),
                price: period.map_or(limit, |length| per_month(limit, length)),
            })
        };
        let mut all: Vec<_> = state.templates().take(page::MOST_LOOKED_AT).filter_map(tier).collect();
        all.sort_by_key(|tier| tier.price);
        all.truncate(MOST_TIERS);
        let unused = || Fit { verdicts: vec![Ok(Vec::new()); all.len()], hours: 0 };
        let fits = survey.tiered.iter().map(|(id, _)| (*id, unused())).collect();
        Self { all, fits }
    }

    pub(super) fn add(&mut self, demand: &Demand<'_>) {
        let (scope, resource) = demand.subject.account;
        let Some(fit) = self.fits.get_mut(&scope) else { return };
        fit.hours = fit.hours.max(demand.hours.len());
        let is_used = demand.hours.iter().any(|value| *value > 0.0);
        let offered_from = self.all.iter().position(|tier| tier.template.policy(resource).is_some());
        for (at, (tier, verdict)) in self.all.iter().zip(&mut fit.verdicts).enumerate() {
            let Ok(evidence) = verdict else { continue };
            let Some(policy) = tier.template.policy(resource) else {
                if is_used && Some(at) < offered_from {
                    *verdict = Err(format!("only dearer tiers have {}", demand.subject.resource.name));
                }
                continue;
            };
            if let Some(reason) = exceeded_cap(demand, policy) {
                *verdict = Err(reason);
                continue;
            }
            // A quota that already scales as the tier says can reach its upper bound.
            let own = demand.subject.policy.as_ref().and_then(Policy::autoscale);
            let scaling = policy.autoscale().filter(|it| !it.shadow && own == Some(*it));
            let most = scaling.map_or(policy.limit, |it| Limit::Amount(it.max));
            let Some(limit) = policy.effective_of(most) else { continue };
            // Credits pay beyond the limit that the scope has now.
            if demand.subject.policy.as_ref() == Some(policy) && !demand.subject.credit_balance.is_zero() {
                continue;
            }
            let (need, reason) = demand.under(policy);
            let reason = format!("{reason}; the tier allows {limit}");
            if need > float(limit.number()) {
                *verdict = Err(reason);
            } else if need > 0.0 {
                evidence.push(reason);
            }
        }
    }

    pub(super) fn refute(&mut self, scope: ScopeId, template: &str) {
        let at = self.all.iter().position(|tier| tier.template.name.as_str() == template);
        if let Some((fit, at)) = self.fits.get_mut(&scope).zip(at) {
            fit.verdicts[at] = Err("it would have refused a request that was granted".to_owned());
        }
    }

    fn present(&self, place: &Place<'_>) -> Option<usize> {
        let name = template_of(place.state, place.scope)?;
        self.all.iter().position(|tier| tier.template.name == *name)
    }

    /// Another tier for a scope that has outgrown its own, or has needed less for a week.
    pub(super) fn change(&self, place: &Place<'_>) -> Option<Advice> {
        let (fit, present) = (&self.fits[&place.scope.id], self.present(place)?);
        self.cheapest(place).ok().filter(|(_, saving)| {
            fit.verdicts[present].is_err() || (fit.hours >= WEEK_HOURS && *saving > Some(Decimal::ZERO))
        })
    }

    /// Fails with the reason against each tier.
    pub(super) fn cheapest(&self, place: &Place<'_>) -> Result<Advice, Vec<String>> {
        let (fit, present, path) = (&self.fits[&place.scope.id], self.present(place), &place.scope.path);
        let mut refusals = Vec::new();
        for (at, (tier, verdict)) in self.all.iter().zip(&fit.verdicts).enumerate() {
            let name = &tier.template.name;
            let checked = verdict.clone().and_then(|facts| {
                present.map_or(Ok(()), |own| {
                    is_comparable(place.state, &self.all[own].template, &tier.template)
                })?;
                keeps_safeguards(place, &tier.template)?;
                nests(place, &tier.template).map(|()| facts)
            });
            let mut evidence = match checked {
                Ok(evidence) => evidence,
                Err(reason) => {
                    refusals.push(format!("{name} does not fit: {reason}"));
                    continue;
                }
            };
            let costs = if tier.template.price().is_some() { "costs" } else { "costs up to" };
            evidence.push(format!("{name} {costs} {} a month", number::write(tier.price)));
            evidence.extend(refusals.pop());
            evidence
                .extend((fit.hours < WEEK_HOURS).then(|| "the history is shorter than a week".to_owned()));
            evidence.extend(place.caveat());
            if present != Some(at) {
                evidence.extend(tier.template.quotas.iter().find_map(|(id, _)| place.leaves_rule(*id)));
            }
            let verb = if present == Some(at) { "keep" } else { "put" };
            // Only a lower price saves money. A lower limit admits the same requests.
            let prices =
                present.and_then(|present| self.all[present].template.price()).zip(tier.template.price());
            let advice = v1::Recommendation {
                monthly_saving: prices.map(|(old, new)| number::write(old - new)),
                kind: v1::RecommendationKind::Tier.into(),
                scope: path.to_string(),
                summary: format!("{verb} {path} on {name}, the cheapest tier that fits"),
                evidence,
                plan: Some(
                    place.plan_of(v1::PlannedScope { template: name.to_string(), ..Default::default() }),
                ),
                template: name.to_string(),
                ..Default::default()
            };
            return Ok((advice, present.map(|present| self.all[present].price - tier.price)));
        }
        refusals.push(format!("no tier fits; a tier is a template whose description ends like \"$30 a month\", or that limits {COST}"));
        Err(refusals)
    }
}

/// A new cap that the hourly spend exceeds.
fn exceeded_cap(demand: &Demand<'_>, policy: &Policy) -> Option<String> {
    let own = demand.subject.policy.as_ref().map_or(&[][..], |own| &own.pacing().caps);
    policy.pacing().caps.iter().filter(|cap| !own.contains(cap)).find_map(|cap| {
        let timing = Timing { period: Some(cap.every), ..Timing::default() };
        let (need, reason) = demand.under(&Policy::with_timing(policy.limit, Terms::default(), timing));
        (need > float(cap.amount.number())).then(|| format!("{reason}; the tier caps it at {}", cap.amount))
    })
}

/// Tiers of one product share a resource besides their cost, or limit nothing else.
fn is_comparable(state: &State, present: &Template, other: &Template) -> Result<(), String> {
    let limited = |tier: &Template| -> Vec<_> {
        tier.quotas.iter().map(|(id, _)| *id).filter(|id| state.resource(*id).name.as_str() != COST).collect()
    };
    let (own, others) = (limited(present), limited(other));
    if own.iter().any(|id| others.contains(id)) || own.is_empty() && others.is_empty() {
        return Ok(());
    }
    Err(format!("it limits other resources than {}", present.name))
}

/// A template replaces whole policies. It may move the figure of a cap, a rate or a guarantee, but not drop one.
fn keeps_safeguards(place: &Place<'_>, template: &Template) -> Result<(), String> {
    for (id, new) in &template.quotas {
        let Some(old) = place.scope.quota(*id).map(|quota| &quota.policy) else { continue };
        let (resource, before, after) = (place.state.resource(*id), old.pacing(), new.pacing());
        let awaits_credit = old.effective().is_some_and(Amount::is_zero)
            && old.timing().period.is_none()
            && new.timing().period.is_some();
        let keeps_caps = before.caps.iter().all(|cap| after.caps.iter().any(|it| it.every == cap.every))
            && before.label_caps.iter().all(|own| {
                after.label_caps.iter().any(|it| it.selector == own.selector && it.cap.every == own.cap.every)
            });
        let keeps_allowance = (old.limit, old.timing().period) == (new.limit, new.timing().period);
        let lost = [
            (awaits_credit || place.is_prepaid(*id) && !keeps_allowance, "change the part that credits pay"),
            (!keeps_caps, "remove a cap"),
            (old.timing().rate.is_some() && new.timing().rate.is_none(), "remove the rate"),
            (before.sharing.guarantee.is_some() && after.sharing.guarantee.is_none(), "remove the guarantee"),
        ];
        if let Some((_, effect)) = lost.iter().find(|(is_lost, _)| *is_lost) {
            return Err(format!("{}: it would {effect}", resource.name));
        }
    }
    Ok(())
}

/// Checks a template against the limits above and below a scope.
fn nests(place: &Place<'_>, template: &Template) -> Result<(), String> {
    for (resource, policy) in template.quotas.iter().filter(|(_, policy)| policy.limit != Limit::Inherit) {
        let name = &place.state.resource(*resource).name;
        let limit = policy.effective().map_or(Decimal::MAX, Amount::number);
        if let Some((above, most)) = place.ceiling(*resource).filter(|(_, most)| limit > *most) {
            return Err(format!("{name}: {} allows at most {}", above.path, number::write(most)));
        }
        if limit < place.state.leeway_down(place.scope, *resource) {
            return Err(format!("{name}: the limits below the scope, or its bookings, need more"));
        }
    }
    Ok(())
}
