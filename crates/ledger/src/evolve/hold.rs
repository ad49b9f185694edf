//! Folding what happens to holds.

use std::sync::Arc;

use quorate_base::planted::{Bug, planted};

use crate::event::{EventLine, HoldAfter, Reserved};
use crate::hold::{Closing, HoldLines, HoldName, JobTerms, Unsettled};
use crate::money::{BookKey, BookRow};
use crate::pool::{PoolKey, PoolRow};
use crate::state::{Row, RowKey};
use crate::{Event, Hold, HoldId, HoldLine, HoldState, PackedHold, ResourceKind, ScopeId, State, rules};

impl State {
    pub(super) fn reserve(&mut self, event: &Event, reserved: &Reserved) {
        let actor = match &event.details.queued {
            Some((_, actor)) => actor.clone(),
            None => self.plain_actor(event.cause.request().expect("time grants only waiters").2),
        };
        self.note_meterer(event, reserved);
        self.fold_scheduled(reserved.hold, event);
        self.mark(RowKey::Hold(reserved.hold));
        self.put_hold(Hold {
            id: reserved.hold,
            lines: lines(&reserved.lines),
            created_at: event.time,
            expires_at: reserved.expires_at,
            revision: event.revision,
            actor,
            tags: reserved.tags.clone(),
        });
        if let Some(reported) = event.details.reported.as_ref() {
            self.write_book(BookRow::Markup(reserved.hold, reported.markup));
        }
        if let Some(terms) = &event.details.overdraft {
            self.write_book(BookRow::Overdraft(reserved.hold, Arc::clone(terms)));
        }
        self.add_hold_key(reserved.hold, event);
        self.name_hold(reserved.hold, &reserved.lines, event.details.name.as_ref());
        self.count_overruns(&reserved.overruns);
    }

    #[inline]
    pub(super) fn name_hold(&mut self, id: HoldId, lines: &[EventLine], name: Option<&Arc<str>>) {
        if let Some((text, line)) = name.zip(lines.first()) {
            self.write(Row::Pool(PoolRow::Name(id, HoldName { scope: line.scope, text: text.clone() })));
        }
    }

    pub(super) fn commit(&mut self, id: HoldId, after: Option<&HoldAfter>, revision: u64) {
        self.change_hold(id, revision, |hold| match after {
            Some(after) => become_after(hold, after),
            None => {
                for line in hold.lines.iter_mut() {
                    line.used = line.live();
                    line.held = line.held.saturating_sub(line.held);
                }
                hold.expires_at = None;
            }
        });
    }

    /// A hold becomes what an event says, or is closed when nothing is left.
    pub(crate) fn settle(&mut self, event: &Event, id: HoldId, after: Option<&HoldAfter>, closed: HoldState) {
        self.note_release(event, id);
        let is_kept = self.keep_for_meterer(event, id);
        if let Some(after) = after {
            return self.change_hold(id, event.revision, |hold| become_after(hold, after));
        }
        if closed != HoldState::Expired && !is_kept {
            self.erase(RowKey::Unsettled(id));
        }
        let within = self.has_auth().then(|| self.common_scope(id)).flatten();
        self.end_draw(id);
        self.mark(RowKey::Hold(id));
        if closed != HoldState::Released || !planted(Bug::ReleaseTwice) {
            self.drop_hold(id);
        }
        self.erase(RowKey::Pool(PoolKey::Preemptible(id)));
        self.erase(RowKey::Pool(PoolKey::Flags(id)));
        self.erase(RowKey::Book(BookKey::Overdraft(id)));
        self.set_job_terms(id, JobTerms::default());
        self.remember_closed(id, closed, within);
        self.forget_call(id);
    }

    /// Once no actual use can be committed for a hold.
    #[inline]
    fn forget_call(&mut self, id: HoldId) {
        let is_known = self.money.markups().contains_key(&id) || self.money.meterers().contains_key(&id);
        if is_known && self.holds.unsettled.get(id).is_none() && self.live_hold(id).is_none() {
            self.erase(RowKey::Book(BookKey::Markup(id)));
            self.erase(RowKey::Book(BookKey::Meterer(id)));
        }
    }

    pub(crate) fn remember_closed(&mut self, id: HoldId, closed: HoldState, within: Option<ScopeId>) {
        self.erase(RowKey::HoldKey(id));
        if self.hold_name(id).is_some() {
            self.erase(RowKey::Pool(PoolKey::Name(id)));
        }
        if let Some(forgotten) = self.holds.closed.next_forgotten() {
            self.mark(RowKey::Closed(forgotten));
            self.holds.closed.remove(forgotten);
        }
        self.mark(RowKey::Closed(self.revision));
        self.holds.closed.insert(Closing { hold: id, state: closed, revision: self.revision }, within);
    }

    /// The lowest scope that all lines of a hold or a waiter are within; they are in one tree.
    pub(crate) fn common_scope(&self, id: HoldId) -> Option<ScopeId> {
        let lines = self.lines_named(id)?;
        let scopes = || lines.iter().map(|line| line.scope).filter(|scope| self.find_scope(*scope).is_some());
        let is_common = |above: &ScopeId| scopes().skip(1).all(|scope| self.is_within(scope, *above));
        self.path_up(scopes().next()?).map(|scope| scope.id).find(is_common)
    }

    pub(super) fn change_hold(&mut self, id: HoldId, revision: u64, change: impl FnOnce(&mut PackedHold)) {
        if !planted(Bug::ChangedRowNotSaved) {
            self.mark(RowKey::Hold(id));
        }
        self.index_hold(id, false);
        self.holds.update(&self.tree, id, revision, change);
        self.index_hold(id, true);
    }

    pub(crate) fn put_hold(&mut self, hold: Hold) {
        let id = hold.id;
        self.holds.insert(&self.tree, hold.into());
        self.index_hold(id, true);
    }

    pub(crate) fn drop_hold(&mut self, id: HoldId) {
        self.index_hold(id, false);
        self.holds.remove(&self.tree, id);
    }

    /// Adds a live hold to the loads of bookings and pools, or takes it out.
    pub(super) fn index_hold(&mut self, id: HoldId, is_in: bool) {
        self.bookings.add_to_timelines((&self.tree, &self.holds, &self.pool), id, if is_in { 1 } else { -1 });
        self.pool.index_hold(&self.tree, &self.holds, id, is_in);
    }

    /// Before a scope is deleted: its parent inherits its expired holds, as it inherits its spends.
    pub(crate) fn rehome_unsettled(&mut self, scope: ScopeId) {
        while let Some(id) = self.holds.unsettled.first_at(scope, 0) {
            self.mark(RowKey::Unsettled(id));
            let mut hold = self.holds.unsettled.remove(id).expect("it is in the index");
            let parent = self.scope(scope).parent;
            hold.scopes.retain(|other| *other != scope && Some(*other) != parent);
            hold.scopes.extend(parent);
            if !hold.scopes.is_empty() {
                self.holds.unsettled.insert(id, hold);
            }
            self.forget_call(id);
        }
    }

    /// Before the expiry is folded.
    pub(crate) fn remember_unsettled(&mut self, id: HoldId) {
        let holds_budget = |hold: &&PackedHold| {
            hold.lines
                .iter()
                .any(|line| !line.held.is_zero() && self.resource(line.resource).kind == ResourceKind::Budget)
        };
        let Some(mut unsettled) = self
            .live_hold(id)
            .filter(|_| self.has(rules::LATE_ACTUALS))
            .filter(holds_budget)
            .map(Unsettled::from)
        else {
            return;
        };
        // A victim ends before its time to live, or has none.
        if !(1..=self.time).contains(&unsettled.expired_at) {
            unsettled.expired_at = self.time;
        }
        if let Some(oldest) = self.holds.unsettled.next_evicted() {
            self.erase(RowKey::Unsettled(oldest));
            self.forget_call(oldest);
        }
        self.write(Row::Unsettled(id, unsettled));
    }

    /// A repeat is then told that the hold is committed, and so that the call was charged.
    pub(crate) fn settle_late(&mut self, event: &Event, id: HoldId) {
        if !self.keep_for_meterer(event, id) {
            self.erase(RowKey::Unsettled(id));
            self.forget_call(id);
        }
        if let Some(&closing) = self.closing(id) {
            self.mark(RowKey::Closed(closing.revision));
            self.holds.closed.insert(Closing { state: HoldState::Committed, ..closing }, None);
        }
    }
}

pub(crate) fn lines(lines: &[EventLine]) -> HoldLines {
    lines
        .iter()
        .map(|line| HoldLine { scope: line.scope, resource: line.resource, held: line.held, used: line.used })
        .collect()
}

fn become_after(hold: &mut PackedHold, after: &HoldAfter) {
    hold.lines = lines(&after.lines);
    hold.expires_at = after.expires_at;
}
