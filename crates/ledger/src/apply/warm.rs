//! Warming up: looks at what the next requests are about, all of them at once, before they are
//! decided one after the other; and at what the next rows are made of, before they are written.
//!
//! In a large tree each request leads to some scope that the processor has not seen for long, and
//! from there from pointer to pointer: it waits for memory at every step. Here the first steps of
//! many requests are taken together, then their second steps, and so on: the processor then waits
//! for all of them at the same time. It changes nothing and decides nothing; that it is worth its
//! while shows in `benches/ledger`.

use std::hint::black_box;

use crate::command::{Action, HoldAmount, HoldRef};
use crate::state::RowKey;
use crate::{LogTime, PackedHold, Request, Scope, ScopeId, State};

/// How many requests, or rows, are looked at together: enough to overlap, few enough to be still there when
/// their turn comes.
pub const TOGETHER: usize = 32;

/// Looks at the scopes that requests are about, with their accounts and quotas.
pub(crate) fn warm(state: &State, requests: &[Request]) {
    let mut lines = Vec::with_capacity(TOGETHER);
    let mut holds: Vec<&PackedHold> = Vec::with_capacity(TOGETHER);
    let mut spent: Vec<&HoldAmount> = Vec::new();
    for request in requests {
        match &request.command.action {
            Action::Reserve(reserve) => lines.extend(reserve.lines()),
            Action::Consume(consume) => spent.extend(&consume.lines),
            Action::Settle(HoldRef::Id(id), _) => holds.extend(state.live_hold(*id)),
            _ => {}
        }
    }
    // Each step for all of them, and little of it: the processor sees only so far ahead.
    for line in &lines {
        black_box((state.tree.paths().peek(line.scope.hash), line.amount, line.if_sequence));
        black_box(ends_of(line.scope.as_str()));
    }
    let mut ids = Vec::with_capacity(TOGETHER);
    ids.extend(lines.iter().filter_map(|line| state.tree.paths().guess(line.scope.hash)));
    ids.extend(spent.iter().filter_map(|line| state.tree.paths().guess(line.scope.hash)));
    warm_scopes(state, ids, &holds);
}

/// The same of the holds that expire next.
pub(crate) fn warm_due(state: &State, now: LogTime) {
    let due = state.holds.deadlines().take(TOGETHER).take_while(|(time, _)| *time <= now);
    let holds: Vec<&PackedHold> = due.filter_map(|(_, hold)| state.live_hold(hold)).collect();
    warm_scopes(state, Vec::with_capacity(TOGETHER), &holds);
}

/// Of some scopes, and of those of some holds.
fn warm_scopes(state: &State, mut ids: Vec<ScopeId>, holds: &[&PackedHold]) {
    for hold in holds {
        black_box(hold.lines.len());
    }
    ids.extend(holds.iter().flat_map(|hold| hold.lines.iter().map(|line| line.scope)));
    // The text of a path, and the number of its owners in front of it.
    for scope in look_at(state, &ids) {
        black_box(ends_of(scope.path.as_str()));
    }
}

fn ends_of(text: &str) -> (Option<u8>, Option<u8>) {
    (text.bytes().next(), text.bytes().next_back())
}

/// Looks at what rows are made of, before they are written.
pub fn warm_rows(state: &State, rows: &[RowKey]) {
    let ids: Vec<ScopeId> = rows
        .iter()
        .filter_map(|row| if let RowKey::Account(scope, _) = row { Some(*scope) } else { None })
        .collect();
    look_at(state, &ids);
}

/// Looks at scopes with their accounts and quotas.
fn look_at<'a>(state: &'a State, ids: &[ScopeId]) -> Vec<&'a Scope> {
    for id in ids {
        black_box(state.tree.slots().get(id.0 as usize).is_some_and(Option::is_some));
    }
    let mut scopes = Vec::with_capacity(ids.len());
    scopes.extend(ids.iter().filter_map(|id| state.tree.slots().get(id.0 as usize)?.as_deref()));
    // Before anything that depends on what is found there: a wrong guess of the processor ends its looking ahead.
    for scope in &scopes {
        black_box((scope.parent, scope.accounts.spilled(), scope.path.as_str().len()));
    }
    for scope in &scopes {
        let account = scope.accounts.first();
        black_box(account.map(|account| (account.used, account.sequence)));
        black_box(account.and_then(|account| account.quota.as_ref()).map(|quota| quota.policy.limit));
    }
    scopes
}
