//! The changes of the state when the cluster version rises. A version that converts stored data adds one step to
//! [`LADDER`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::automation::Purpose;
use crate::money::{BookRow, COST, Posting};
use crate::outcome::Payer;
use crate::retry::WINDOW_MS;
use crate::state::{EPOCHS_SINCE, RowKey};
use crate::tree::{Raised, Template, Terms, Timing};
use crate::value::Every;
use crate::value::version::Version;
use crate::{Limit, Policy, RequestId, State, rules};

/// An id made so long before a ledger left version 12 stays refused: no retry comes a year late.
const ANCIENT_MS: u64 = 365 * 24 * WINDOW_MS;

type Step = fn(&mut State);

/// An upgrade takes the step of each version that it reaches or skips, under the rules of its target version.
const LADDER: [(Version, Step); 4] =
    [(13, State::step_to_13), (15, State::step_to_15), (16, State::step_to_16), (17, State::step_to_17)];

impl State {
    /// `is_new` marks the upgrade that forms a cluster, since every ledger starts at the oldest version.
    pub(super) fn upgrade(
        &mut self,
        version: Version,
        reopened_from_ms: Option<u64>,
        raised: &[Raised],
        is_new: bool,
    ) {
        if is_new {
            self.make_tiers_monthly();
        }
        raised.iter().for_each(|raised| self.rescale(raised));
        self.mark(RowKey::Globals);
        self.upgrade_request_floor(reopened_from_ms);
        let previous = std::mem::replace(&mut self.globals.version, version);
        self.reindex_pools();
        for (step_version, step) in LADDER {
            if previous < step_version && step_version <= version {
                step(self);
            }
        }
        self.directory.invalidate();
        if is_new && self.has(rules::NEW_LEDGER_SETTINGS) {
            self.globals.settings.begin_new_ledger();
        }
        if is_new && self.has(rules::TIERS_LIMIT_GPUS) {
            self.close_tiers_to_gpus();
        }
        if is_new && self.has(rules::PRICED_TIERS) {
            self.price_tiers();
        }
        self.watch_all_exhaustions();
    }

    /// A restore raises an older ledger to the first version with epochs.
    pub(super) fn upgrade_for_epoch(&mut self) {
        if !self.has(rules::EPOCHS) {
            self.upgrade_request_floor(None);
            self.globals.version = EPOCHS_SINCE;
        }
    }

    /// Before 13, deletions and moves left no record of versions and sequences. An event raises such a number by at
    /// most one, so the revision bounds them all.
    fn step_to_13(&mut self) {
        if !self.tree.slots().is_empty() {
            self.skip_numbers_through(self.revision);
        }
    }

    /// Receipts begin: earlier spends have none.
    fn step_to_15(&mut self) {
        if !self.tree.slots().is_empty() {
            self.write_book(BookRow::Floor((), self.revision));
        }
        for (resource, scope) in self.deadlines.quotas().clone() {
            if self.quota_at((scope, resource)).is_some_and(|quota| quota.effective().is_none()) {
                self.change_policy(scope, resource, self.time, |_| {});
            }
        }
    }

    /// Each charge is paid once. Older rules also left debts of units, and at further levels, for cost that a statement has.
    fn step_to_16(&mut self) {
        self.class_credits(None);
        let mut ended: BTreeMap<_, _> = self.money.debts().keys().map(|place| (*place, Vec::new())).collect();
        let lots = self.money.lots().iter().filter(|_| !self.money.debts().is_empty());
        for line in lots.flat_map(|(place, lots)| lots.unpack(*place).kept).map(|lot| lot.line) {
            let Some(billed) = line.billed.filter(|_| !line.size.cost.is_zero()) else { continue };
            let is_own = |it: &&Posting| {
                self.find_scope(it.place.0).is_some() && self.is_within(it.place.0, billed.customer)
            };
            for posting in line.postings.iter().filter(|it| !it.is_billed).filter(is_own) {
                let ids = posting
                    .payers
                    .iter()
                    .filter_map(|it| if let Payer::Debt(id) = it.0 { Some((id, it.1)) } else { None });
                ended.entry(posting.place).or_default().extend(ids);
            }
        }
        ended.into_iter().for_each(|(place, ids)| self.end_debt_at(place, &ids));
    }

    /// Scans retry the clamped quotas, and gauge budgets by their spend. Open months show their discounts.
    fn step_to_17(&mut self) {
        self.state_earlier_discounts();
        let parents = self.automation.clamped_scopes().filter_map(|(scope, _)| self.scope(scope).parent);
        for parent in parents.collect::<BTreeSet<_>>() {
            self.begin_scan(parent, Purpose::Rules);
        }
        let alerts = self.alerts_from(0).filter(|monitor| monitor.value.alert.lowest_threshold().is_some());
        for scope in alerts.map(|monitor| monitor.scope).collect::<BTreeSet<_>>() {
            self.begin_scan(scope, Purpose::Alerts);
        }
    }

    /// What an upgrade does to the floor. Version 12 raised it by log time, so it stays unless the event says
    /// which ids were never used.
    fn upgrade_request_floor(&mut self, reopened_from_ms: Option<u64>) {
        self.globals.recent_minutes.clear();
        let ancient = RequestId::just_before(self.time.saturating_sub(ANCIENT_MS));
        match reopened_from_ms {
            Some(from_ms) => self.retries.requests.restore(RequestId::just_before(from_ms)),
            None if !self.has(rules::REQUEST_FLOOR) => {
                self.retries.requests.restore(self.retries.requests.floor().max(ancient));
            }
            None => {}
        }
    }

    /// The templates of an empty ledger cannot change, since old events are verified from them.
    fn make_tiers_monthly(&mut self) {
        let shipped = Self::default();
        let cost = shipped.catalogue().find(|(_, resource)| resource.name.as_str() == COST).map(|(id, _)| id);
        let untouched =
            shipped.templates().filter_map(|tier| self.template(&tier.name)).filter(|tier| tier.version == 1);
        for mut tier in untouched.map(|tier| Template::clone(tier)).collect::<Vec<_>>() {
            for (_, policy) in tier.quotas.iter_mut().filter(|(id, _)| Some(*id) == cost) {
                let monthly = Timing { period: Some(Every::Month), ..Timing::NONE };
                *policy = Policy::with_timing(policy.limit, policy.terms().clone(), monthly);
            }
            self.put_template(&Arc::new(tier));
        }
    }

    /// As a limit, the cost of the tier `free` would deny every resource that has a price.
    fn price_tiers(&mut self) {
        let Some(cost) = self.tree.last_resource(COST) else { return };
        let shipped = Self::default();
        let untouched =
            shipped.templates().filter_map(|tier| self.template(&tier.name)).filter(|tier| tier.version == 1);
        for mut tier in untouched.map(|tier| Template::clone(tier)).collect::<Vec<_>>() {
            tier.price_by(cost);
            self.put_template(&Arc::new(tier));
        }
    }

    /// A tier that is silent about GPUs leaves its scope all those of the parent, or the limit of its last tier.
    fn close_tiers_to_gpus(&mut self) {
        let Some((gpus, _)) = self.catalogue().find(|(_, it)| it.name.as_str() == "concurrent_gpus") else {
            return;
        };
        let untouched = self.templates().filter(|it| it.version == 1);
        for mut tier in untouched.map(|tier| Template::clone(tier)).collect::<Vec<_>>() {
            let limit = match tier.name.as_str() {
                "free" | "developer" => Limit::Amount(self.zero(gpus)),
                "enterprise" => Limit::Inherit,
                _ => continue,
            };
            if let Err(at) = tier.quotas.binary_search_by_key(&gpus, |(id, _)| *id) {
                tier.quotas.insert(at, (gpus, Policy::new(limit, Terms::default())));
                self.put_template(&Arc::new(tier));
            }
        }
    }
}
