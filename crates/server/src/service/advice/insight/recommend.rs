//! Recommendations: the demand that they rest on, what they are worth, and their order.

use std::cmp::Reverse;

use quorate_codec::{command, number, policy};
use quorate_describe::span_text;
use quorate_insight::anomalies::MEMORY_MS;
use quorate_insight::budget::most_per_period;
use quorate_insight::series::HOUR_MS;
use quorate_insight::statistics::rounded;
use quorate_ledger::{Amount, LogTime, Path, Policy, ResourceId, ResourceKind, Scope, ScopeId, State};
use quorate_proto::v1;
use quorate_proto::v1::RecommendationKind as Kind;
use rust_decimal::Decimal;

use super::denials::{Denials, Denied};
use super::history::{History, values, within};
use super::limits::Proposal;
use super::survey::{Selection, Subject, Survey, period_ms};
use super::tiers::Tiers;
use super::trial::Trial;
use super::{MONTH_MS, MOST_FINDINGS, bounded, float, holds};
use crate::service::call::sight::Sight;
use crate::service::{Caller, Failure, Service};

/// Less history does not show that a smaller limit or tier would do: it may miss the busy day of the week.
pub(super) const WEEK_HOURS: usize = 7 * 24;

/// Advice is tried against so many of the latest events.
const TRIAL_EVENTS: u64 = 100_000;

/// The use of one account from the start of the evidence until now.
pub(super) struct Demand<'a> {
    pub subject: &'a Subject,
    pub hours: Vec<f64>,
    pub denied: Denied,
    pub now: LogTime,
}

impl Demand<'_> {
    /// The limit that this use takes under a policy's period, with the reason.
    pub(super) fn under(&self, policy: &Policy) -> (f64, String) {
        let Self { subject, hours, .. } = self;
        let own_period = subject.policy.as_ref().and_then(|own| period_ms(own, self.now));
        let (period, taken) = (period_ms(policy, self.now), float(subject.standing.taken().number()));
        let (need, what) = match period {
            _ if !subject.is_budget() => (hours.iter().copied().fold(taken, f64::max), "the peak".to_owned()),
            Some(length) => {
                let so_far = if period == own_period { taken } else { 0.0 };
                let is_seen = length.is_multiple_of(HOUR_MS) && length <= hours.len() as u64 * HOUR_MS;
                let which = if is_seen { "highest" } else { "estimated" };
                // As in the cost report, the pace counts from the start of the period.
                let since = subject
                    .standing
                    .period
                    .filter(|_| period == own_period)
                    .map_or(0, |own| self.now.saturating_sub(own.start));
                let idle = usize::try_from(since / HOUR_MS).unwrap_or(0).saturating_sub(hours.len());
                let padded = [&vec![0.0; idle], &hours[..]].concat();
                (
                    most_per_period(&padded, length).max(so_far),
                    format!("the {which} spend per {}", span_text(length)),
                )
            }
            None => {
                let so_far = if own_period.is_some() { float(subject.lifetime.number()) } else { taken };
                (
                    so_far + most_per_period(hours, MONTH_MS),
                    "the spend so far, with 30 more days at its pace,".to_owned(),
                )
            }
        };
        let known = span_text(hours.len().max(1) as u64 * HOUR_MS);
        let reason =
            format!("{}: {what} is {}, from {known} of history", subject.resource.name, rounded(need));
        match self.denied.asked.filter(|asked| period == own_period && float(*asked) > need) {
            Some(asked) => (
                float(asked),
                format!("{reason}, and a denied request needed at least {}", number::write(asked)),
            ),
            None => (need, reason),
        }
    }
}

/// A recommendation with the monthly worth of the quota that it frees.
pub(super) type Advice = (v1::Recommendation, Option<Decimal>);

/// A scope in the present state, as the caller may know it.
pub(super) struct Place<'a> {
    pub state: &'a State,
    pub scope: &'a Scope,
    sight: &'a Sight,
    now: LogTime,
}

impl<'a> Place<'a> {
    /// `None` if the scope was moved or deleted since it was examined.
    pub(super) fn find(
        state: &'a State,
        sight: &'a Sight,
        id: ScopeId,
        path: &Path,
        now: LogTime,
    ) -> Option<Self> {
        Some(Self { state, scope: state.scope_at(path).filter(|scope| scope.id == id)?, sight, now })
    }

    /// A limit above a tenant's subtree must not shape the advice, which would give it away.
    pub(super) fn ceiling(&self, resource: ResourceId) -> Option<(&'a Scope, Decimal)> {
        self.state
            .leeway_up(self.scope.id, resource)
            .filter(|(above, _)| self.sight.sees(above.path.as_str()))
    }

    /// Whether its limit is the topmost one of a capacity that the scopes below share. No plan can add to that.
    pub(super) fn is_pool(&self, resource: ResourceId) -> bool {
        let Self { state, scope, .. } = *self;
        let has_limit =
            |above: &Scope| above.quota(resource).is_some_and(|it| it.policy.effective().is_some());
        state.resource(resource).kind == ResourceKind::Capacity
            && self.caveat().is_none()
            && !state.path_up(scope.id).skip(1).any(has_limit)
            && state.subtree(scope.id).nth(1).is_some()
    }

    /// Whether credits pay for the use beyond the limit, which a higher limit would give away.
    pub(super) fn is_prepaid(&self, resource: ResourceId) -> bool {
        self.scope.quota(resource).is_some_and(|quota| {
            let credits = quota.credits_at(self.now).unwrap_or_default();
            let has_no_allowance = quota.policy.effective().is_some_and(Amount::is_zero);
            credits.is_funded && (has_no_allowance || credits.balance > 0 || credits.paid > 0)
        })
    }

    /// Said whether or not there is such a limit.
    pub(super) fn caveat(&self) -> Option<String> {
        (!self.sight.sees(self.scope.path.tree()))
            .then(|| "limits above the caller's subtree were not considered".to_owned())
    }

    /// For a plan that sets a quota which a rule has given.
    pub(super) fn leaves_rule(&self, resource: ResourceId) -> Option<String> {
        self.state
            .is_assigned(self.scope.id, resource)
            .then(|| "the plan sets by hand what a rule gave, so rules will no longer change it".to_owned())
    }

    /// The cost of holding capacity for 30 days, or of spending an amount once or in each period of 30 days.
    pub(super) fn monthly(
        &self,
        resource: ResourceId,
        amount: Decimal,
        period_ms: Option<u64>,
    ) -> Option<Decimal> {
        let counted = self.state.resource(resource);
        let size = Amount::new(amount.abs().normalize(), counted.decimals).ok()?;
        let worth = self.state.worth(self.scope.id, resource, size, self.now)?;
        let every = if counted.kind == ResourceKind::Capacity { Some(HOUR_MS) } else { period_ms };
        Some(per_month(if amount.is_sign_negative() { -worth } else { worth }, every.unwrap_or(MONTH_MS)))
    }

    /// A policy for a plan to start from; `None` during a loan, when plans mean another limit than the quota has.
    pub(super) fn editable(&self, resource: ResourceId, present: &Policy) -> Option<v1::Policy> {
        let has_loan = self.state.loans(self.scope.id, resource).next().is_some();
        // The node that takes the plan derives the rule from `tz`.
        (!has_loan).then(|| v1::Policy { tz_rule: String::new(), ..policy::encode(present) })
    }

    pub(super) fn plan(&self, resource: ResourceId, policy: v1::Policy) -> v1::Plan {
        let resource = self.state.resource(resource).name.to_string();
        let quotas = vec![v1::ResourcePolicy { resource, policy: Some(policy) }];
        self.plan_of(v1::PlannedScope { quotas, ..Default::default() })
    }

    pub(super) fn plan_of(&self, change: v1::PlannedScope) -> v1::Plan {
        let scopes = vec![v1::PlannedScope { path: self.scope.path.to_string(), ..change }];
        v1::Plan { scopes, ..Default::default() }
    }
}

/// Money of a span that is not empty, for 30 days and in cents.
pub(super) fn per_month(money: Decimal, span_ms: u64) -> Decimal {
    money.saturating_mul(Decimal::from(MONTH_MS) / Decimal::from(span_ms)).round_dp(2)
}

/// Collects evidence while the histories go by.
pub(super) struct Adviser {
    start: LogTime,
    now: LogTime,
    pub denials: Denials,
    proposals: Vec<Proposal>,
    tiers: Tiers,
}

impl Adviser {
    pub(super) fn add(&mut self, subject: &Subject, history: &History) {
        let hours = values(within(&history.hours, &(self.start..LogTime::MAX)));
        let demand = Demand { subject, hours, denied: self.denials.of(subject), now: self.now };
        self.proposals.extend(Proposal::of(&demand));
        self.tiers.add(&demand);
    }
}

/// By worth, and no more than an answer holds.
fn rank(all: &mut Vec<Advice>) {
    all.sort_by_key(|(advice, worth)| (advice.kind() != Kind::RaiseLimit, Reverse(*worth)));
    // One more than is shown tells that there are more.
    all.truncate(MOST_FINDINGS + 1);
}

impl Service {
    pub(super) async fn adviser(
        &self,
        sight: &Sight,
        survey: &Survey,
        start: LogTime,
    ) -> Result<Adviser, Failure> {
        let denials = self.denials_by_quota(sight, survey, start..LogTime::MAX).await?;
        let tiers = Tiers::of(&self.node.state(), survey);
        Ok(Adviser { start, now: survey.now, denials, proposals: Vec::new(), tiers })
    }

    fn at_place<T>(
        &self,
        sight: &Sight,
        (id, path): (ScopeId, &Path),
        now: LogTime,
        look: impl FnOnce(&Place<'_>) -> Option<T>,
    ) -> Option<T> {
        let state = self.node.state();
        look(&Place::find(&state, sight, id, path, now)?)
    }

    pub(super) async fn advise(
        &self,
        sight: &Sight,
        survey: &mut Survey,
        adviser: &mut Adviser,
        events: u64,
    ) -> Result<Vec<v1::Recommendation>, Failure> {
        let mut all = self.forgotten_holds(sight, survey).await?;
        for proposal in &adviser.proposals {
            all.extend(self.at_place(sight, (proposal.account.0, &proposal.path), survey.now, |place| {
                proposal.advice(place)
            }));
            survey.pause().await?;
        }
        for (id, path) in &survey.tiered {
            all.extend(self.at_place(sight, (*id, path), survey.now, |place| adviser.tiers.change(place)));
            survey.pause().await?;
        }
        rank(&mut all);
        let trial = Trial { since: adviser.start, events, deadline: survey.wanted.deadline };
        let fallback = |(advice, worth): Advice| match advice.kind() {
            Kind::Tier => {
                let (id, path) = survey.tiered.iter().find(|(_, path)| path.as_str() == advice.scope)?;
                adviser.tiers.refute(*id, &advice.template);
                self.at_place(sight, (*id, path), survey.now, |place| adviser.tiers.change(place))
            }
            Kind::LeakedHold => Some((holds::without_prevention(advice), worth)),
            _ => None,
        };
        let all = self.tried(trial, all, fallback).await?;
        self.with_savings(survey, all).await
    }

    async fn advise_tier(
        &self,
        sight: &Sight,
        survey: &mut Survey,
        adviser: &mut Adviser,
    ) -> Result<Vec<v1::Recommendation>, Failure> {
        let Some((id, path)) = survey.tiered.first() else { return Ok(Vec::new()) };
        let trial = Trial { since: adviser.start, events: TRIAL_EVENTS, deadline: survey.wanted.deadline };
        let mut cheapest = |tiers: &Tiers| {
            let found = self.at_place(sight, (*id, path), survey.now, |place| Some(tiers.cheapest(place)));
            let found = found.unwrap_or_else(|| Err(vec![format!("{path} was moved or deleted meanwhile")]));
            found.map_err(|reasons| survey.warnings.extend(reasons)).ok()
        };
        let first = Vec::from_iter(cheapest(&adviser.tiers));
        let fallback = |(advice, _): Advice| {
            adviser.tiers.refute(*id, &advice.template);
            cheapest(&adviser.tiers)
        };
        let all = self.tried(trial, first, fallback).await?;
        self.with_savings(survey, all).await
    }

    async fn with_savings(
        &self,
        survey: &mut Survey,
        mut all: Vec<Advice>,
    ) -> Result<Vec<v1::Recommendation>, Failure> {
        rank(&mut all);
        let mut priced = Vec::new();
        for (mut advice, mut saving) in all {
            if advice.monthly_saving.is_some() {
                priced.push(advice);
                continue;
            }
            if let Some(worth) = saving.filter(|worth| *worth > Decimal::ZERO) {
                saving = Some(if advice.hold_ids.is_empty() {
                    // A limit that admits the same requests leaves their cost as it is.
                    let worth = number::write(worth);
                    advice.evidence.push(format!(
                        "the spend stays; the most that can be spent falls by {worth} a month"
                    ));
                    Decimal::ZERO
                } else {
                    worth.min(self.recent_cost(survey, &advice).await?)
                });
            }
            priced.push(v1::Recommendation { monthly_saving: saving.map(number::write), ..advice });
        }
        Ok(bounded(priced, MOST_FINDINGS, "recommendations", &mut survey.warnings))
    }

    /// The cost of the advised resource at its scope in the last 30 days, in whole cents.
    async fn recent_cost(&self, survey: &Survey, advice: &v1::Recommendation) -> Result<Decimal, Failure> {
        let path = command::path("scope", &advice.scope)?;
        let start = survey.now.saturating_sub(MONTH_MS).next_multiple_of(HOUR_MS);
        let costs = self.cost_by_resource(survey, &path, start..LogTime::MAX).await?;
        let own = costs.into_iter().flatten().find(|(resource, _)| *resource == advice.resource);
        Ok(own.map_or(Decimal::ZERO, |(_, cost)| cost.approximate().trunc_with_scale(2).max(Decimal::ZERO)))
    }

    pub(in crate::service) async fn get_recommendations(
        &self,
        caller: &Caller,
        request: v1::GetRecommendationsRequest,
    ) -> Result<v1::GetRecommendationsResponse, Failure> {
        let selection = if request.tier_only { Selection::Tier } else { Selection::Advice };
        let mut survey = self.survey(caller, request.read, &request.scope, selection).await?;
        let start = survey.span(request.start_ms, 0)?.start;
        let mut adviser = self.adviser(&caller.sight, &survey, start).await?;
        let visit = |subject: &Subject, history: &History| adviser.add(subject, history);
        // Earlier use shows that a quota is idle, and not new.
        let revision = self.each_history(&mut survey, (start, MEMORY_MS), visit).await?;
        let recommendations = match request.tier_only {
            true => self.advise_tier(&caller.sight, &mut survey, &mut adviser).await?,
            false => self.advise(&caller.sight, &mut survey, &mut adviser, TRIAL_EVENTS).await?,
        };
        Ok(v1::GetRecommendationsResponse { recommendations, warnings: survey.warnings, revision })
    }
}
