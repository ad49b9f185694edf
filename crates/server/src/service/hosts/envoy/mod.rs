//! Envoy's rate limit service. By default Envoy admits a request on any gRPC error, so every rejection is answered
//! with OVER_LIMIT, and only a call without a decision fails.
//!
//! | file | subject |
//! |---|---|
//! | `rules` | the rule and the scope of a descriptor |
//! | `charge` | the command of a request, and its denial |
//! | `limit` | the figures of a status |
//! | `idle` | deleting idle scopes |

mod charge;
mod idle;
mod limit;
mod rules;

use std::sync::Arc;

use quorate_base::panics::{Isolated, isolate};
use quorate_base::reason;
use quorate_config::envoy::{DescriptorRule, EnvoySettings};
use quorate_ledger::command::MAX_LINES;
use quorate_ledger::state::auto_create_fill;
use quorate_ledger::{Malformed, Name, Path, RequestId, Revision};
use quorate_proto::envoy::{Code, Entry, Header, RateLimitRequest, RateLimitResponse, Status};
use tokio::time::Instant;

use self::charge::{Action, Charge, Denial};
use self::limit::Bound;
use crate::service::call::normalize::text::nfc;
use crate::service::metrics::EnvoyAnswer as Answer;
use crate::service::write::prepare::{Door, identified};
use crate::service::{Caller, Failure, Operation, Service};

/// The decision on a request so far.
struct Decision {
    statuses: Vec<Status>,
    denial: Option<Denial>,
    /// Of the spend; 0 without one.
    revision: Revision,
    /// A scope was not found, perhaps because the replica lags.
    lacks_scope: bool,
}

impl Decision {
    fn new(code: Code, descriptors: usize) -> Self {
        let statuses = vec![Status { code: code.into(), ..Status::default() }; descriptors.min(MAX_LINES)];
        Self { statuses, denial: None, revision: 0, lacks_scope: false }
    }

    fn refuse(&mut self, position: usize, is_shadow: bool, reason: &str) {
        self.lacks_scope |= matches!(reason, reason::UNKNOWN_SCOPE | reason::AUTO_CREATE_LIMIT);
        if is_shadow {
            self.statuses[position].shadow_over_limit = true;
        } else {
            self.statuses[position].set_code(Code::OverLimit);
            self.denial.get_or_insert_with(|| Denial::new(reason));
        }
    }

    fn answer(&self) -> Answer {
        match &self.denial {
            Some(denial) if denial.blocking.is_empty() => Answer::Rejected,
            Some(_) => Answer::Denied,
            None if self.statuses.iter().any(|status| status.shadow_over_limit) => Answer::ShadowDenied,
            None => Answer::Admitted,
        }
    }
}

impl Service {
    pub(crate) fn with_envoy(self, settings: EnvoySettings) -> Self {
        Self { envoy: Arc::new(settings), ..self }
    }

    /// Stands in for [`Service::execute`], which would make an error of a missing grant.
    pub(crate) async fn should_rate_limit(
        &self,
        caller: &Caller,
        request: &RateLimitRequest,
    ) -> Result<RateLimitResponse, Failure> {
        let begun = Instant::now();
        let decision = match self.decide_descriptors(caller, request).await {
            Ok(decision) => Ok(decision),
            Err(failure) => Denial::of(failure).map(|denial| Decision {
                denial: Some(denial),
                ..Decision::new(Code::OverLimit, request.descriptors.len())
            }),
        };
        self.metrics.note_call(Operation::ShouldRateLimit, begun.elapsed());
        self.metrics.note_envoy(decision.as_ref().map_or(Answer::Undecided, Decision::answer));
        let Decision { statuses, denial, .. } = decision?;
        let (mut code, mut headers) = (Code::Ok, Vec::new());
        if let Some(denial) = denial {
            code = Code::OverLimit;
            if let Some(time) = denial.fits_at() {
                let seconds = limit::until(time, self.now_ms()).seconds.max(1);
                headers.push(Header { key: "retry-after".to_owned(), value: seconds.to_string() });
            }
            headers.push(Header { key: "quorate-denial".to_owned(), value: denial.reason });
        }
        Ok(RateLimitResponse { overall_code: code.into(), statuses, response_headers_to_add: headers })
    }

    async fn decide_descriptors(
        &self,
        caller: &Caller,
        request: &RateLimitRequest,
    ) -> Result<Decision, Failure> {
        self.until_formed(Operation::ShouldRateLimit, caller).await?;
        let authorized = self.authorize(caller, Operation::ShouldRateLimit.need(), None).await?;
        let caller = authorized.as_ref().unwrap_or(caller);
        let count = request.descriptors.len();
        if !(1..=MAX_LINES).contains(&count) {
            return Err(
                Malformed::new("descriptors", format!("has {count}; 1 to {MAX_LINES} are allowed")).into()
            );
        }
        let (mut charges, mut decision) = self.map_descriptors(caller, request);
        if decision.lacks_scope {
            // A read settles it. A rejected command would let anybody write invented names into the events.
            let current = Box::pin(self.node.linearize(caller.deadline)).await;
            current.map_err(|error| Failure::from(error).before_command())?;
            (charges, decision) = self.map_descriptors(caller, request);
        }
        let (checks, spends): (Vec<&Charge>, Vec<&Charge>) =
            charges.iter().partition(|charge| charge.action == Action::Check);
        self.decide_charges(caller, checks, &mut decision).await?;
        self.decide_charges(caller, spends, &mut decision).await?;
        // The charges are decided, so after a panic they are told without their bounds.
        drop(isolate("the rate limits of a response", || self.show_bounds(caller, &charges, &mut decision)));
        Ok(decision)
    }

    fn map_descriptors(&self, caller: &Caller, request: &RateLimitRequest) -> (Vec<Charge>, Decision) {
        let (mut charges, mut decision) = (Vec::new(), Decision::new(Code::Ok, request.descriptors.len()));
        for (position, descriptor) in request.descriptors.iter().enumerate() {
            let entries = &descriptor.entries;
            let Some(rule) =
                self.envoy.rules.iter().find(|rule| rules::matches(rule, &request.domain, entries))
            else {
                if !self.envoy.allow_unmatched {
                    decision.refuse(position, false, reason::NO_RULE);
                }
                continue;
            };
            let (action, hits) = match charge::action(rule, descriptor, request.hits_addend) {
                Ok(Some(action)) => action,
                Ok(None) => continue,
                Err(reason) => {
                    decision.refuse(position, rule.shadow, reason);
                    continue;
                }
            };
            match self.budget_of_entries(caller, rule, entries) {
                Ok((scope, resource)) => {
                    charges.push(Charge { position, scope, resource, hits, action, is_shadow: rule.shadow });
                }
                Err(reason) => decision.refuse(position, rule.shadow, reason),
            }
        }
        (charges, decision)
    }

    /// A scope outside the caller's subtrees is treated as one that does not exist.
    fn budget_of_entries(
        &self,
        caller: &Caller,
        rule: &DescriptorRule,
        entries: &[Entry],
    ) -> Result<(Path, Name), &'static str> {
        let state = self.node.state();
        let find = |path: Path, may_create: bool| {
            if !caller.sight.sees(path.as_str()) {
                return Err(reason::UNKNOWN_SCOPE);
            }
            if state.scope_at(&path).is_some() {
                return Ok(path);
            }
            // The ledger checks the cap too, but records each rejection.
            let (parent, cap) =
                may_create.then(|| state.auto_create_cap(&path)).flatten().ok_or(reason::UNKNOWN_SCOPE)?;
            auto_create_fill(Some(parent), cap).fits(1).then_some(path).ok_or(reason::AUTO_CREATE_LIMIT)
        };
        let own =
            rules::path(rule, entries).ok_or(reason::MALFORMED).and_then(|path| find(path, rule.auto_create));
        let scope = match (own, &rule.fallback_scope) {
            (Err(_), Some(fallback)) => {
                find(Path::parse(&nfc(fallback)).map_err(|_| reason::UNKNOWN_SCOPE)?, false)?
            }
            (own, _) => own?,
        };
        Ok((scope, Name::parse(&nfc(&rule.resource)).map_err(|_| reason::UNKNOWN_RESOURCE)?))
    }

    /// One command, and a second without the shadow charges if they may have caused its rejection.
    async fn decide_charges(
        &self,
        caller: &Caller,
        mut charges: Vec<&Charge>,
        decision: &mut Decision,
    ) -> Result<(), Failure> {
        while !charges.is_empty() && decision.denial.is_none() {
            let denial = match self.send_charges(caller, &charges).await {
                Ok(revision) => {
                    decision.revision = revision;
                    break;
                }
                Err(failure) => Denial::of(failure)?,
            };
            let blamed = denial.blamed(&charges);
            if blamed.iter().any(|charge| charge.is_shadow) {
                for charge in blamed {
                    decision.statuses[charge.position].shadow_over_limit = charge.is_shadow;
                }
                charges.retain(|charge| !charge.is_shadow);
            } else {
                for charge in blamed {
                    decision.statuses[charge.position].set_code(Code::OverLimit);
                }
                decision.denial = Some(denial);
            }
        }
        Ok(())
    }

    async fn send_charges(&self, caller: &Caller, charges: &[&Charge]) -> Result<Revision, Failure> {
        let asked = charge::command(charges)?;
        if charges[0].action == Action::Check {
            let preview = async { self.preview(caller, RequestId::default(), asked).await?.take() };
            return Isolated::new("a dry run", Box::pin(preview)).await?.map(|_| 0);
        }
        let request = identified(caller, RequestId::default(), asked);
        Ok(self.decide(caller, Door::Single, vec![request]).await.take()?.revision)
    }

    fn show_bounds(&self, caller: &Caller, charges: &[Charge], decision: &mut Decision) {
        let now = self.now_ms();
        let state = self.node.state();
        let now = now.max(state.time());
        // A follower hears the outcome before it applies the entry.
        let lags = state.revision() < decision.revision;
        let fits_at = decision.denial.as_ref().and_then(Denial::fits_at);
        for charge in charges.iter().filter(|charge| !charge.is_shadow) {
            let status = &mut decision.statuses[charge.position];
            if let Some(bound) = Bound::tightest(&state, &caller.sight, charge, now) {
                bound.show(
                    status,
                    if lags && charge.action != Action::Refund { charge.hits } else { 0 },
                    now,
                );
            }
            if status.code() == Code::OverLimit {
                status.limit_remaining = 0;
                if let Some(time) = fits_at {
                    status.duration_until_reset = Some(limit::until(time, now));
                }
            }
        }
    }
}
