//! Changes of limits, each with its author and reason. Needs no state, so it works after compaction too.

use std::collections::{BTreeMap, BTreeSet};

use quorate_describe::utc;
use quorate_ledger::access::Identity;
use quorate_ledger::state::Epoch;
use quorate_ledger::{Quota, Revision, State};
use quorate_proto::v1;
use quorate_proto::v1::event::Body;
use quorate_proto::v1::scheduled::Plan;
use serde_json::Value;

use super::Query;
use super::report::{Author, Check, Finding, Findings};

/// More events than a rule writes at one scope: it sets at most 64 quotas, and deletes those of the template before.
const LOOK_AHEAD: usize = 1_024;

pub(super) struct Changes<'a> {
    query: &'a Query,
    /// The authors of pending schedules and loans, by revision. Of all trees, since a scope may move.
    pending: BTreeMap<Revision, Pending>,
    /// The approvals whose patch is still to follow, by scope and resource.
    guarantees: BTreeMap<(u32, u32), (Author, Revision)>,
    /// The last change of each template.
    templates: BTreeMap<String, Revision>,
    /// The offsets of the ids of the known epochs.
    offsets: BTreeSet<u64>,
}

struct Pending {
    author: Author,
    /// The scope and resource of a schedule, which ends with its quota. A loan has an event for its end.
    quota: Option<(u32, u32)>,
}

impl<'a> Changes<'a> {
    pub(super) fn new(query: &'a Query) -> Self {
        Self {
            query,
            pending: BTreeMap::new(),
            guarantees: BTreeMap::new(),
            templates: BTreeMap::new(),
            offsets: BTreeSet::new(),
        }
    }

    /// Begins with the pending schedules and loans of a state.
    pub(super) fn resume(&mut self, state: &State) {
        self.offsets.extend(state.epochs().iter().map(|epoch| epoch.hold_offset()));
        for scope in state.trees().flat_map(|tree| state.subtree(tree.id)) {
            for account in scope.accounts() {
                for item in account.quota.iter().flat_map(Quota::schedule) {
                    let (actor, identity) = Identity::of(&item.actor);
                    let [principal, actor, reason] =
                        [identity.principal, actor, &item.reason].map(str::to_owned);
                    let author = Author { source: "schedule", principal, actor, reason };
                    let quota = Some((scope.id.0, account.resource.0));
                    self.pending.insert(self.revision_of(item.id), Pending { author, quota });
                }
                // The state has no author of a loan; the report on its own window judges that.
                for loan in state.loans(scope.id, account.resource) {
                    let author = Author { source: "loan", ..Author::default() };
                    self.pending.insert(self.revision_of(loan.id), Pending { author, quota: None });
                }
            }
        }
    }

    fn revision_of(&self, id: u64) -> Revision {
        id - self.offsets.range(..id).next_back().unwrap_or(&0)
    }

    /// The revision of the schedule or loan that an event carries out or ends.
    fn scheduled_by(&self, body: &Body) -> Option<Revision> {
        schedule_id(body).map(|id| self.revision_of(id))
    }

    /// Takes in an event, with those that follow it in its log entry.
    pub(super) fn take(&mut self, event: &v1::Event, following: &[v1::Event], findings: &mut Findings) {
        let Some(body) = &event.body else { return };
        if self.query.includes(event.log_time_ms) {
            let query = self.query;
            let of_quotas =
                event.touched.iter().filter(|quota| query.contains(&quota.scope)).filter_map(|quota| {
                    quota_change(body, quota.scope_id)
                        .map(|(kind, detail)| Finding::at(event, kind, quota, detail))
                });
            for mut finding in of_quotas.chain(tree_change(query, event, body)) {
                if let Some((author, revisions)) = self.author(event, body, following) {
                    finding.violation = matches!(author.source, "request" | "schedule")
                        && author.principal.is_empty()
                        && author.actor.is_empty();
                    finding.author = author;
                    finding.revisions.extend(revisions);
                } else {
                    finding.revisions.extend(self.scheduled_by(body));
                    findings.lack_evidence(Check::LimitChanges, "the cause of a change is not in the export");
                }
                findings.add(Check::LimitChanges, finding);
            }
        }
        self.remember(event, body);
    }

    /// The author of a change, and the other events that show it.
    fn author(
        &self,
        event: &v1::Event,
        body: &Body,
        following: &[v1::Event],
    ) -> Option<(Author, Vec<Revision>)> {
        if !event.request_id.is_empty() {
            return Some((requester(event, body), self.scheduled_by(body).into_iter().collect()));
        }
        if let Body::IncreaseChanged(changed) = body {
            let reason = changed.increase.as_ref()?.outcome.clone();
            return Some((Author { source: "increase", reason, ..Author::default() }, Vec::new()));
        }
        if let Some(id) = self.scheduled_by(body) {
            return Some((self.pending.get(&id)?.author.clone(), vec![id]));
        }
        if let Body::QuotaSet(set) = body
            && let Some((author, revision)) = self.guarantees.get(&(set.scope_id, set.resource_id))
        {
            return Some((author.clone(), vec![*revision]));
        }
        // Rules and autoscaling explain themselves after their changes.
        let cause = following
            .iter()
            .take(LOOK_AHEAD)
            .find(|next| matches!(next.body, Some(Body::RuleApplied(_) | Body::LimitScaled(_))))?;
        let mut revisions = vec![cause.revision];
        let (source, reason) = match cause.body.as_ref()? {
            Body::RuleApplied(v1::RuleApplied { rule, rule_scope, template, template_version, .. }) => {
                revisions.extend(self.templates.get(template));
                (
                    "rule",
                    format!(
                        "rule {rule} of {rule_scope} assigns template {template}, version {template_version}"
                    ),
                )
            }
            Body::LimitScaled(scaled) => ("autoscaling", scaled.reason.clone()),
            _ => return None,
        };
        Some((Author { source, reason, ..Author::default() }, revisions))
    }

    fn remember(&mut self, event: &v1::Event, body: &Body) {
        let pending =
            |quota| Pending { author: Author { source: "schedule", ..requester(event, body) }, quota };
        match body {
            Body::EpochStarted(started) => {
                self.offsets.insert(Epoch { id: started.epoch_id, first: event.revision }.hold_offset());
            }
            Body::QuotaScheduled(item) => {
                self.offsets
                    .extend(item.item.as_ref().and_then(|item| item.schedule_id.checked_sub(event.revision)));
                self.pending.insert(event.revision, pending(Some((item.scope_id, item.resource_id))));
            }
            Body::QuotaTransferred(transfer) if transfer.until_ms > 0 => {
                self.pending.insert(event.revision, pending(None));
            }
            Body::IncreaseChanged(changed)
                if let Some(increase) = changed.increase.as_ref().filter(|it| it.guarantee) =>
            {
                let quota = (changed.scope_id, changed.resource_id);
                self.guarantees.remove(&quota);
                if increase.state() == v1::IncreaseState::Approved {
                    self.guarantees.insert(
                        quota,
                        (Author { source: "increase", ..requester(event, body) }, event.revision),
                    );
                }
            }
            Body::QuotaSet(set) if event.request_id.is_empty() && set.schedule_id == 0 => {
                self.guarantees.remove(&(set.scope_id, set.resource_id));
            }
            Body::TemplatePut(template) => {
                self.templates.insert(template.name.clone(), event.revision);
            }
            Body::QuotaDeleted(deleted) => {
                self.pending.retain(|_, item| item.quota != Some((deleted.scope_id, deleted.resource_id)));
            }
            Body::ScopeDeleted(deleted) => self.pending.retain(|_, item| {
                item.quota
                    .is_none_or(|(scope, _)| scope != deleted.scope_id && !deleted.below.contains(&scope))
            }),
            Body::OverrideSwitched(switched) if switched.active => {}
            _ => {
                if let Some(id) = self.scheduled_by(body) {
                    self.pending.remove(&id);
                }
            }
        }
    }
}

/// The author of a request. Overrides and locks have a reason of their own, besides that of the request.
fn requester(event: &v1::Event, body: &Body) -> Author {
    let own = match body {
        Body::QuotaScheduled(scheduled) => scheduled.item.as_ref().map(|item| item.reason.as_str()),
        Body::QuotaLocked(locked) => locked.lock.as_ref().map(|lock| lock.reason.as_str()),
        Body::IncreaseChanged(changed) => changed.increase.as_ref().map(|increase| increase.reason.as_str()),
        _ => None,
    };
    let mut reasons: Vec<_> =
        own.into_iter().chain([event.reason.as_str()]).filter(|text| !text.is_empty()).collect();
    reasons.dedup();
    Author { reason: reasons.join("; "), ..Author::of(event) }
}

/// `None` for a request that never changed a limit.
fn raise_text(increase: &v1::Increase) -> Option<String> {
    let v1::Raise { increase_id, amount, until_ms } = increase.approved.as_ref()?;
    let term = until_ms.map_or("for good".into(), |ms| format!("until {}", utc(ms)));
    let fate = match (increase.state(), increase.decided_by.as_str()) {
        (v1::IncreaseState::Ended, _) => "ended".into(),
        (_, "") => "was approved by the policy".into(),
        (_, approver) => format!("was approved by {approver}"),
    };
    let raised = match (increase.guarantee, &*increase.window, &*increase.selector) {
        (true, ..) => format!("guarantee {amount}"),
        (_, "", _) => format!("limit {amount}"),
        (_, window, "") => format!("cap {amount}/{window}"),
        (_, window, selector) => format!("cap {amount}/{window},{selector}"),
    };
    Some(format!("increase {increase_id} of {} {fate}: {raised} {term}", increase.asked_by))
}

fn schedule_id(body: &Body) -> Option<u64> {
    match body {
        Body::QuotaSet(set) if set.schedule_id > 0 => Some(set.schedule_id),
        Body::OverrideSwitched(switched) => Some(switched.schedule_id),
        Body::ScheduleFailed(failed) => Some(failed.schedule_id),
        Body::ScheduleCancelled(cancelled) => Some(cancelled.schedule_id),
        Body::TransferReturned(returned) => Some(returned.transfer_id),
        _ => None,
    }
}

/// An event that changes which limits apply, without touching one.
fn tree_change(query: &Query, event: &v1::Event, body: &Body) -> Option<Finding> {
    let (kind, scope, scope_id, detail) = match body {
        Body::ScopeMoved(moved) => {
            let scope = if query.concerns(&moved.to) { &moved.to } else { &moved.from };
            ("scope_moved", scope, Some(moved.scope_id), format!("moved from {} to {}", moved.from, moved.to))
        }
        Body::ScopeDeleted(deleted) => (
            "scope_deleted",
            &deleted.path,
            Some(deleted.scope_id),
            "deleted with its quotas and subtree".to_owned(),
        ),
        Body::RulePut(rule) => (
            "rule_put",
            &rule.scope,
            None,
            format!("rule {} was set to assign template {}", rule.name, rule.template),
        ),
        Body::RuleDeleted(rule) => {
            ("rule_deleted", &rule.scope, None, format!("rule {} was deleted", rule.name))
        }
        _ => return None,
    };
    query.concerns(scope).then(|| Finding { scope_id, ..Finding::of(event, kind, scope, detail) })
}

/// The kind and the description of a change to the quota that an event touches at a scope.
fn quota_change(body: &Body, scope: u32) -> Option<(&'static str, String)> {
    let limit_of = |side: &Option<v1::TransferSide>| {
        side.as_ref().filter(|side| side.scope_id == scope).map(|side| side.limit.clone())
    };
    Some(match body {
        Body::QuotaSet(set) => ("quota_set", difference(set.previous.as_ref(), set.policy.as_ref())),
        Body::QuotaDeleted(deleted) => ("quota_deleted", difference(deleted.previous.as_ref(), None)),
        Body::QuotaLocked(_) => ("quota_locked", "locked".to_owned()),
        Body::QuotaUnlocked(_) => ("quota_unlocked", "unlocked".to_owned()),
        Body::QuotaReset(reset) => ("quota_reset", format!("reset, with {} used", reset.used)),
        Body::CreditAdded(it @ v1::CreditTerms { name, amount, from_ms, until_ms, .. }) => {
            let until = if *until_ms == 0 { String::new() } else { format!(" until {}", utc(*until_ms)) };
            (
                "credit_added",
                format!(
                    "{} {name} of {amount} from {}{until}",
                    quorate_describe::credit_noun(it.kind()),
                    utc(*from_ms)
                ),
            )
        }
        Body::CreditProlonged(v1::CreditTerms { name, until_ms, .. }) => {
            let until = if *until_ms == 0 { "no expiry".into() } else { utc(*until_ms) };
            ("credit_prolonged", format!("credit {name} was extended to {until}"))
        }
        Body::CreditReduced(it) => {
            ("credit_reduced", format!("{} of credit {} was voided", it.voided, it.name))
        }
        Body::IncreaseChanged(changed) => ("increase_changed", raise_text(changed.increase.as_ref()?)?),
        Body::CreditVoided(credit) => ("credit_voided", format!("credit {} was voided", credit.name)),
        Body::QuotaScheduled(scheduled) => ("quota_scheduled", schedule_text(scheduled.item.as_ref()?)?),
        Body::ScheduleCancelled(item) => {
            ("schedule_cancelled", format!("schedule {} was cancelled", item.schedule_id))
        }
        Body::ScheduleFailed(item) => {
            ("schedule_failed", format!("schedule {} could not be carried out", item.schedule_id))
        }
        Body::OverrideSwitched(switched) => {
            let verb = if switched.active { "began" } else { "ended" };
            (
                "override_switched",
                format!("an override {verb}: limit {}", limit_text(switched.limit.as_ref())),
            )
        }
        Body::QuotaTransferred(transfer) => {
            let (verb, limit) = match limit_of(&transfer.from) {
                Some(limit) => ("gave", limit),
                None => ("received", limit_of(&transfer.to)?),
            };
            let term = if transfer.until_ms == 0 {
                "for good".to_owned()
            } else {
                format!("until {}", utc(transfer.until_ms))
            };
            ("quota_transferred", format!("{verb} {} {term}: limit {limit}", transfer.amount))
        }
        Body::TransferReturned(returned) => {
            let detail = match limit_of(&returned.from) {
                Some(limit) => format!("got back {}: limit {limit}", returned.received),
                None => format!("gave back {}: limit {}", returned.given, limit_of(&returned.to)?),
            };
            ("transfer_returned", detail)
        }
        _ => return None,
    })
}

fn schedule_text(item: &v1::Scheduled) -> Option<String> {
    let start = utc(item.start_ms);
    Some(match item.plan.as_ref()? {
        Plan::LimitOverride(plan) => {
            format!("override to {} from {start} until {}", limit_text(plan.limit.as_ref()), utc(plan.end_ms))
        }
        Plan::Change(policy) => {
            let settings = settings(Some(policy));
            let names: Vec<String> = item
                .change_mask
                .as_ref()
                .map_or_else(|| settings.keys().cloned().collect(), |mask| mask.paths.clone());
            let texts: Vec<_> =
                names.iter().map(|name| format!("{name} {}", setting(&settings, name))).collect();
            format!("scheduled for {start}: {}", texts.join(", "))
        }
    })
}

fn limit_text(limit: Option<&v1::Limit>) -> &str {
    match limit.and_then(|limit| limit.limit.as_ref()) {
        Some(v1::limit::Limit::Amount(amount)) => amount,
        Some(v1::limit::Limit::Unlimited(_)) => "unlimited",
        Some(v1::limit::Limit::Inherit(_)) => "inherit",
        None => "none",
    }
}

/// The settings of a policy that are not at their defaults. Taken from its JSON form, so that none is forgotten.
fn settings(policy: Option<&v1::Policy>) -> BTreeMap<String, String> {
    let Some(policy) = policy else { return BTreeMap::new() };
    let json = serde_json::to_value(policy)
        .unwrap_or_else(|error| serde_json::json!({ "unreadable": error.to_string() }));
    let text = |name: &str, value: &Value| match (name, value.as_str()) {
        ("limit", _) => Some(limit_text(policy.limit.as_ref()).to_owned()),
        ("tz_rule", _) | (_, Some("ENFORCEMENT_ENFORCE" | "ON_REDUCE_FREEZE")) => None,
        ("enforcement" | "on_reduce", Some(text)) => text.rsplit('_').next().map(str::to_lowercase),
        (_, Some(text)) => Some(text.to_owned()),
        (_, None) => Some(value.to_string().replace('"', "").replace(',', ", ").replace(':', " ")),
    };
    let fields = json.as_object().into_iter().flatten();
    fields.filter_map(|(name, value)| Some((name.clone(), text(name, value)?))).collect()
}

fn setting<'a>(settings: &'a BTreeMap<String, String>, name: &str) -> &'a str {
    let default = match name {
        "enforcement" => "enforce",
        "on_reduce" => "freeze",
        _ => "none",
    };
    settings.get(name).map_or(default, String::as_str)
}

fn difference(before: Option<&v1::Policy>, after: Option<&v1::Policy>) -> String {
    let (before, after) = (settings(before), settings(after));
    let names = before.keys().chain(after.keys().filter(|name| !before.contains_key(*name)));
    let texts: Vec<_> = names
        .filter(|name| before.get(*name) != after.get(*name))
        .map(|name| format!("{name} from {} to {}", setting(&before, name), setting(&after, name)))
        .collect();
    if texts.is_empty() { "set as it was".to_owned() } else { texts.join(", ") }
}
