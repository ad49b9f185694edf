//! Folding events into the conditions of alerts, and into the outbox.

use std::collections::BTreeSet;

use smallvec::SmallVec;

use crate::automation::{
    AlertKind, Condition, ConditionKey, Cursor, DenialWindow, Entry, EntryKey, MAX_BACKLOG, Notice,
    Notification, QUIET,
};
use crate::event::Touched;
use crate::pool::View;
use crate::state::RowKey;
use crate::{Name, Place, Rejection, Revision, State};

impl State {
    /// The fast path: a quota under the lowest threshold of all alerts needs no look at any of them.
    #[inline]
    pub(super) fn is_quiet(&self, touched: &Touched) -> bool {
        let Touched { scope, resource, .. } = *touched;
        if self.automation.has_conditions()
            && self.automation.conditions_at(scope, resource, resource).next().is_some()
        {
            return false;
        }
        self.account(scope, resource).filter(|account| account.quota.is_some()).is_none_or(|account| {
            let standing = self.standing(scope, account, self.time);
            touched.clocks.grace.is_none()
                && account.quota.as_ref().is_none_or(|quota| quota.open_increase().is_none())
                && (!self.pool.is_active() || self.load_at((scope, resource), View::Overdue) == 0)
                && !self.money.has_wallet((scope, resource))
                && standing.period.is_none_or(|period| period.rolled_over.is_zero())
                && (self.money.burns().is_empty() || !self.money.burns().contains_key(&(scope, resource)))
                && self.automation.lowest_threshold().is_none_or(|percent| {
                    !self.gauged(scope, account, standing, self.time).any(|gauged| gauged.reaches(percent))
                })
        })
    }

    /// Notes when each alert on a quota is due.
    pub(super) fn observe(&mut self, (scope, resource): Place) {
        let watching =
            self.alerts_over(scope).map(|monitor| ConditionKey { scope, resource, alert: monitor.id });
        let mut keys: SmallVec<_, 8> =
            watching.chain(self.automation.conditions_at(scope, resource, resource)).collect();
        keys.sort_unstable();
        keys.dedup();
        keys.into_iter().for_each(|key| self.reschedule(key));
    }

    pub(super) fn reschedule(&mut self, key: ConditionKey) {
        let condition = self.condition(key);
        let (due, denials) = match self.gauge(key) {
            Some(gauge) => (gauge.next_flip(self.time), gauge.denials(self.time)),
            None => (condition.incidents.first().map(|_| self.time), None),
        };
        if (due, denials) != (condition.due, condition.denials) {
            self.change_condition(key, |condition| (condition.due, condition.denials) = (due, denials));
        }
    }

    pub(super) fn change_condition(&mut self, key: ConditionKey, change: impl FnOnce(&mut Condition)) {
        let mut condition = self.condition(key).clone();
        change(&mut condition);
        if condition == QUIET {
            self.erase(RowKey::Automation(EntryKey::Condition(key)));
        } else {
            self.put_entry(Entry::Condition(key, condition));
        }
    }

    pub(super) fn note_rejection(&mut self, rejection: &Rejection) {
        match rejection {
            Rejection::PartFailed { rejection, .. } => self.note_rejection(rejection),
            Rejection::Denied(blocking) => {
                let quotas = blocking.iter().map(|blocking| &blocking.quota);
                let quotas = quotas.filter_map(|quota| {
                    Some((self.scope_at(&quota.scope)?.id, self.resource_id(&quota.resource)?))
                });
                quotas.collect::<BTreeSet<_>>().into_iter().for_each(|quota| self.note_denials(quota, 1));
            }
            _ => {}
        }
    }

    pub(super) fn note_denials(&mut self, (scope, resource): Place, count: u64) {
        let counting =
            self.alerts_over(scope).filter(|monitor| monitor.value.alert.kind == AlertKind::Denials);
        let counting = counting.map(|monitor| {
            (ConditionKey { scope, resource, alert: monitor.id }, monitor.value.alert.within_ms)
        });
        let now = self.time;
        for (key, within_ms) in counting.filter(|(key, _)| self.gauge(*key).is_some()).collect::<Vec<_>>() {
            self.change_condition(key, |condition| {
                let open = condition.denials.filter(|window| now < window.first.saturating_add(within_ms));
                let (first, before) = open.map_or((now, 0), |window| (window.first, window.count));
                condition.denials =
                    Some(DenialWindow { first, last: now, count: before.saturating_add(count) });
            });
            self.reschedule(key);
        }
    }

    pub(super) fn enqueue(&mut self, notice: &Notice, resolved: bool) {
        for channel in &notice.channels {
            if self.backlog(channel) >= MAX_BACKLOG {
                self.dequeue(channel, Revision::MAX);
                self.change_cursor(channel, |cursor| cursor.dropped += 1);
            } else if !self.automation.cursors().contains_key(channel) {
                self.change_cursor(channel, |_| {});
            }
        }
        if !notice.channels.is_empty() {
            self.put_entry(Entry::Notification(Notification {
                revision: self.revision,
                time: self.time,
                resolved,
                notice: notice.clone(),
            }));
        }
    }

    pub(super) fn advance_channel(&mut self, channel: &Name, through: Revision) {
        while self.dequeue(channel, through) {}
        self.change_cursor(channel, |cursor| cursor.through = through);
    }

    /// Takes the oldest from a backlog, if there is one up to `through`.
    fn dequeue(&mut self, channel: &Name, through: Revision) -> bool {
        let Some(mut oldest) =
            self.undelivered(channel).next().filter(|oldest| oldest.revision <= through).cloned()
        else {
            return false;
        };
        oldest.notice.channels.retain(|other| other != channel);
        if oldest.notice.channels.is_empty() {
            self.erase(RowKey::Automation(EntryKey::Notification(oldest.revision)));
        } else {
            self.put_entry(Entry::Notification(oldest));
        }
        true
    }

    fn change_cursor(&mut self, channel: &Name, change: impl FnOnce(&mut Cursor)) {
        let mut cursors = self.automation.cursors().clone();
        change(cursors.entry(channel.clone()).or_default());
        self.put_entry(Entry::Cursors(cursors));
    }
}
