//! Reads the items of an inventory and the holds of its subtree, by key.

use std::collections::BTreeMap;

use quorate_base::reason;
use quorate_codec::command::Message;
use quorate_codec::{command, idempotency};
use quorate_ledger::command::MAX_LINES;
use quorate_ledger::hold::HoldLine;
use quorate_ledger::{HoldId, Malformed, PackedHold, Path, Rejection, ResourceKind, State};
use quorate_proto::v1;

use super::changes::is_within;
use super::compare::{Amounts, Entry, LiveHold, Skip, base_key, text};
use super::lines::{Notes, amount};
use super::owners::Owners;
use super::{pause, reason_and_message, refusal};
use crate::service::call::normalize::text;
use crate::service::call::page::MOST_LOOKED_AT;
use crate::service::{Caller, Failure, Service};

const MAX_ITEMS: usize = 100_000;
/// Of items and holds together.
const MAX_KEYS: usize = 250_000;

impl Service {
    /// Takes the items out of the request. The state may change between pages: whatever changes is newer than the
    /// inventory anyway.
    pub(super) async fn gather_entries(
        &self,
        caller: &Caller,
        request: &mut v1::ReconcileRequest,
    ) -> Result<(BTreeMap<String, Entry>, v1::ReconcileSkipped, Vec<String>), Failure> {
        let items = std::mem::take(&mut request.items);
        if items.len() > MAX_ITEMS {
            let problem = format!(
                "has {}; at most {MAX_ITEMS} are allowed: split it by scope or key_prefix",
                items.len()
            );
            return Err(Malformed::new("items", problem).into());
        }
        let mut table = Table {
            root: &request.scope,
            request,
            owners: Owners::new(caller.session.identity().principal, request)?,
            entries: BTreeMap::new(),
            skipped: Default::default(),
            notes: Notes::default(),
        };
        for (index, item) in items.into_iter().enumerate() {
            table.add_item(self, item).map_err(|failure| match failure {
                Failure::Malformed(error) => {
                    Failure::Malformed(command::within(&format!("items[{index}]"), error))
                }
                other => other,
            })?;
        }
        // Waiters go first, so that one which is granted meanwhile is found as a hold.
        let mut next = Some(0);
        while let Some(from) = next {
            pause(caller).await?;
            next = table.add_waiters(&self.node.state(), from);
        }
        next = Some(0);
        while let Some(from) = next {
            pause(caller).await?;
            next = table.add_page(&self.node.state(), from)?;
        }
        Ok((table.entries, table.skipped, table.notes.texts()))
    }
}

struct Table<'a> {
    root: &'a str,
    request: &'a v1::ReconcileRequest,
    owners: Owners<'a>,
    entries: BTreeMap<String, Entry>,
    skipped: v1::ReconcileSkipped,
    notes: Notes,
}

impl Table<'_> {
    fn add_item(&mut self, service: &Service, item: v1::InventoryItem) -> Result<(), Failure> {
        let listed_key = item.key.clone();
        idempotency::key("key", &listed_key)?;
        let (key, prefix) = (base_key(&listed_key, self.request.subkeys), self.request.key_prefix.as_str());
        if !key.starts_with(prefix) {
            return Err(
                Malformed::new("key", format!("does not begin with the key prefix {prefix:?}")).into()
            );
        }
        if self.entries.contains_key(key) {
            return Err(Malformed::new("key", format!("names {key:?} twice (KEY#rN counts as KEY)")).into());
        }
        let entry = match self.entry_of(service, key, item) {
            Err(failure) if self.request.skip_invalid => {
                Entry { problem: Some(Box::new(reason_and_message(&failure))), ..Entry::default() }
            }
            entry => entry?,
        };
        self.entries.insert(key.to_owned(), entry);
        Ok(())
    }

    fn entry_of(&mut self, service: &Service, key: &str, item: v1::InventoryItem) -> Result<Entry, Failure> {
        let v1::InventoryItem { key: listed_key, mut lines, job, consumer, mut labels, defer_cost } = item;
        labels.extend(self.request.owner_labels.clone());
        if let Some(index) =
            lines.iter().position(|line| line.if_sequence.is_some() || !line.minimum.is_empty())
        {
            return Err(
                Malformed::new(format!("lines[{index}]"), "takes only scope, resource and amount").into()
            );
        }
        if lines.len() > MAX_LINES {
            return Err(Malformed::new(
                "lines",
                format!("has {}; at most {MAX_LINES} are allowed", lines.len()),
            )
            .into());
        }
        let wanted = self.capacity(&service.node.state(), key, &mut lines)?;
        lines.retain(|line| line.amount != "0");
        let takes_nothing = lines.is_empty();
        let mode = v1::Mode::Force.into();
        let mut message = Message::Reserve(v1::ReserveRequest {
            lines,
            mode,
            commit: true,
            job,
            consumer,
            labels,
            defer_cost,
            ..Default::default()
        });
        text::command(&mut message)?;
        if !takes_nothing {
            command::decode(message.clone())?;
        }
        let Message::Reserve(item) = message else { unreachable!("it stays a reservation") };
        let item = Some(Box::new(v1::ReserveRequest { lines: Vec::new(), ..item }));
        Ok(Entry { item, listed_key, wanted, takes_nothing, ..Entry::default() })
    }

    /// Also rewrites the amounts as plain decimals. A misspelled name fails the whole item, or the line that was
    /// meant would be released.
    fn capacity(&mut self, state: &State, key: &str, lines: &mut [v1::Line]) -> Result<Amounts, Failure> {
        let unknown = |rejection| Failure::not_found(rejection, state.revision());
        let mut capacity = Amounts::default();
        for (index, line) in lines.iter_mut().enumerate() {
            let within = |error| command::within(&format!("lines[{index}]"), error);
            let scope = command::path("scope", &line.scope).map_err(within)?;
            let name = command::name("resource", &line.resource).map_err(within)?;
            if !is_within(scope.as_str(), self.root) {
                let problem = format!("is {scope}, which is not within {}", self.root);
                return Err(within(Malformed::new("scope", problem)).into());
            }
            if state.scope_at(&scope).is_none() {
                return Err(unknown(Rejection::UnknownScopes(vec![scope])));
            }
            let Some(resource) = state.resource_id(&name).map(|id| state.resource(id)) else {
                return Err(unknown(Rejection::UnknownResources(vec![name])));
            };
            let amount = amount(key, &line.amount, resource, &mut self.notes).map_err(within)?;
            line.amount = text(amount);
            if resource.kind == ResourceKind::Capacity && !amount.is_zero() {
                capacity.add(&(scope, name), amount);
            }
        }
        Ok(capacity)
    }

    /// A listed waiter is not missing: its repair would jump the queue. Returns where the next page begins.
    fn add_waiters(&mut self, state: &State, from: HoldId) -> Option<HoldId> {
        let mut waiters = state.waiters_from(from);
        for waiter in waiters.by_ref().take(MOST_LOOKED_AT) {
            if waiter.lines.iter().any(|line| is_within(state.scope(line.scope).path.as_str(), self.root))
                && let Some(key) =
                    state.hold_key(waiter.id).map(|named| base_key(named.key.as_str(), self.request.subkeys))
                && key.starts_with(self.request.key_prefix.as_str())
            {
                self.entries.entry(key.to_owned()).or_default().skip = Some(Skip::Waiting);
            }
        }
        waiters.next().map(|waiter| waiter.id)
    }

    /// Returns where the next page begins.
    fn add_page(&mut self, state: &State, from: HoldId) -> Result<Option<HoldId>, Failure> {
        let mut holds = state.live_holds_from(from);
        holds.by_ref().take(MOST_LOOKED_AT).for_each(|hold| self.add_hold(state, hold));
        if self.entries.len() > MAX_KEYS {
            let problem =
                format!("there are more than {MAX_KEYS} keys to compare: split them by scope or key_prefix");
            return Err(refusal(reason::TOO_MANY_HOLDS, problem, state.revision()));
        }
        Ok(holds.next().map(|hold| hold.id))
    }

    fn add_hold(&mut self, state: &State, hold: &PackedHold) {
        let root = self.root;
        let is_inside = |(_, path): (&HoldLine, &Path)| is_within(path.as_str(), root);
        if !state.lines_of(hold).any(is_inside) {
            return;
        }
        let Some(named) = state.hold_key(hold.id) else {
            self.skipped.unkeyed += 1;
            return;
        };
        let full_key = named.key.as_str();
        let key = base_key(full_key, self.request.subkeys);
        if !key.starts_with(self.request.key_prefix.as_str()) {
            self.skipped.other_prefix += 1;
            return;
        }
        let has_other_owner = self.owners.are_contradicted_by(hold);
        if !has_other_owner && !self.owners.include(hold, &named.key) {
            match self.entries.get_mut(key).filter(|entry| entry.item.is_some()) {
                // The hold may be that of the item, which must not be counted twice.
                Some(entry) => entry.skip = Some(Skip::OtherPrincipal),
                None => self.skipped.other_principal += 1,
            }
            return;
        }
        let entry = self.entries.entry(key.to_owned()).or_default();
        if !state.lines_of(hold).all(is_inside) {
            // Its amounts stay out of the totals, which a tenant is told.
            entry.skip = Some(Skip::PartlyOutside);
            return;
        }
        if has_other_owner {
            entry.skip = Some(Skip::OtherOwner);
            return;
        }
        if hold.revision > self.request.revision {
            entry.skip = Some(Skip::Newer);
        } else if hold.expires_at.is_some() {
            entry.skip = Some(Skip::Expiring);
        } else if !entry.wanted.0.is_empty()
            && state.preemptible(hold.id).is_some_and(|terms| terms.notice.is_some())
        {
            // A victim cannot grow. One whose item is gone is released like any other hold.
            entry.skip = Some(Skip::Waiting);
        }
        let mut live =
            LiveHold { id: hold.id, defer_cost: state.hold_flags(hold.id).defer_cost, ..LiveHold::default() };
        for (line, path) in state.lines_of(hold) {
            let resource = state.resource(line.resource);
            let side =
                if resource.kind == ResourceKind::Budget { &mut live.budgets } else { &mut live.capacity };
            side.add(&(path.clone(), resource.name.clone()), line.live().number());
        }
        // The newest hold under the listed key is the one that its owner knows.
        let position = if entry.listed_key == full_key { 0 } else { entry.holds.len() };
        entry.holds.insert(position, live);
    }
}
