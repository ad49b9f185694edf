//! Folding requests for more quota, with the notes on them.

use crate::event::IncreaseEvent;
use crate::tree::{Increase, IncreaseState, IncreaseTarget};
use crate::{Amount, LogTime, Place, Policy, ResourceKind, State};

impl State {
    pub(super) fn fold_increase(&mut self, event: &IncreaseEvent, at: LogTime) {
        let IncreaseEvent { scope, resource, ref increase, version, .. } = *event;
        let notes = match increase.state {
            IncreaseState::Open | IncreaseState::Approved => self.caveats(event),
            IncreaseState::Lapsed | IncreaseState::Ended => vec![increase.text()],
            IncreaseState::Denied | IncreaseState::Withdrawn => Vec::new(),
        };
        self.note_quota((scope, resource), notes);
        self.change_quota(scope, resource, at, version, |quota| quota.record_increase(increase.clone()));
    }

    /// The ways in which a raise may surprise its asker or its approver.
    fn caveats(&self, event: &IncreaseEvent) -> Vec<String> {
        let Some(quota) = self.quota_at((event.scope, event.resource)) else { return Vec::new() };
        let (target, is_of_limit) = (&event.increase.target, event.increase.target == IncreaseTarget::Limit);
        let obstacles = [
            ("its lock", quota.lock.is_some()),
            ("its override", quota.active_override().is_some()),
            ("its caps", is_of_limit && quota.policy.pacing().has_caps()),
            ("its rate", quota.policy.timing().rate.is_some()),
        ];
        let obstacles: Vec<_> = obstacles.iter().filter(|(_, binds)| *binds).map(|(name, _)| *name).collect();
        let new = event.increase.approved.unwrap_or(event.increase.asked);
        let longer = quota.raises_of(target).find(|old| new.replaces(*old) && old.end() > new.end());
        let is_prepaid = is_of_limit
            && self.resource(event.resource).kind == ResourceKind::Budget
            && quota.policy.effective().is_some_and(Amount::is_zero);
        (!obstacles.is_empty())
            .then(|| format!("a raise does not lift {}", obstacles.join(" or ")))
            .into_iter()
            .chain(is_prepaid.then(|| "the account is prepaid, and no credit pays for a raise".into()))
            .chain(longer.map(|old| format!("approval replaces the longer raise to {}", target.text(old))))
            .collect()
    }

    /// Before a quota gets a policy, or is deleted.
    pub(super) fn note_ended_increases(&mut self, place: Place, new: Option<&Policy>) {
        let Some(quota) = self.quota_at(place) else { return };
        let ended = match new {
            Some(new) => quota.increases_ended_by(new, self.time),
            None => quota.live_increases().map(|it| it.ended(self.time, "the quota was deleted")).collect(),
        };
        let mut texts: Vec<_> = ended.iter().map(Increase::text).collect();
        let bound = |policy: &Policy| policy.pacing().auto_approve.map(|it| it.for_ms);
        if matches!((bound(&quota.policy), new.and_then(bound)), (Some(Some(_)), Some(None))) {
            texts.push(
                "auto-approval no longer has a time bound; name its amount and its time together".into(),
            );
        }
        self.note_quota(place, texts);
    }

    fn note_quota(&mut self, (scope, resource): Place, texts: Vec<String>) {
        for text in texts {
            self.note(scope, format!("{} {}: {text}", self.scope(scope).path, self.resource(resource).name));
        }
    }
}
