//! The drift between items and holds, and the steps that repair it.

use std::collections::BTreeMap;

use quorate_codec::number;
use quorate_ledger::{HoldId, Name, Path};
use quorate_proto::v1;
use quorate_proto::v1::{HoldDriftKind, RepairOutcome};
use rust_decimal::Decimal;

/// Amounts by scope and resource. A list, since most have one or two lines.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Amounts(pub Vec<((Path, Name), Decimal)>);

impl Amounts {
    pub(super) fn get(&self, place: &(Path, Name)) -> Decimal {
        self.find(place).map_or(Decimal::ZERO, |index| self.0[index].1)
    }

    pub(super) fn add(&mut self, place: &(Path, Name), amount: Decimal) {
        match self.find(place) {
            Ok(index) => self.0[index].1 = self.0[index].1.saturating_add(amount),
            Err(index) => self.0.insert(index, (place.clone(), amount)),
        }
    }

    fn find(&self, place: &(Path, Name)) -> Result<usize, usize> {
        self.0.binary_search_by(|(other, _)| other.cmp(place))
    }
}

/// The live amounts of a hold.
#[derive(Default)]
pub(super) struct LiveHold {
    pub id: HoldId,
    pub capacity: Amounts,
    pub budgets: Amounts,
    pub defer_cost: bool,
}

/// Why a key is left alone.
#[derive(Clone, Copy)]
pub(super) enum Skip {
    Newer,
    Expiring,
    PartlyOutside,
    Waiting,
    OtherOwner,
    OtherPrincipal,
}

/// Both sides of one key.
#[derive(Default)]
pub(super) struct Entry {
    /// The item, as a reservation without lines.
    pub item: Option<Box<v1::ReserveRequest>>,
    /// The key of the item, with its suffix.
    pub listed_key: String,
    /// The capacity that the item takes.
    pub wanted: Amounts,
    /// Whether the item has no amount above 0, not even of a budget.
    pub takes_nothing: bool,
    /// The holds count together. A surplus is taken from the last ones.
    pub holds: Vec<LiveHold>,
    pub skip: Option<Skip>,
    /// The reason and the message, if the item is invalid.
    pub problem: Option<Box<(String, String)>>,
}

#[derive(Debug, PartialEq)]
pub(super) enum Step {
    /// Names every amount, so that it cannot close a hold that has been resized meanwhile.
    Release(HoldId, Amounts),
    /// To these amounts.
    Shrink(HoldId, Amounts),
    /// To the first amounts. A resize cannot be forced, so after a denial the second ones are reserved.
    Grow(HoldId, Amounts, Amounts),
    Reserve(Amounts),
    StartCost(HoldId),
}

impl Entry {
    pub(super) fn held(&self) -> Amounts {
        let mut sum = Amounts::default();
        for (place, amount) in self.holds.iter().flat_map(|hold| &hold.capacity.0) {
            sum.add(place, *amount);
        }
        sum
    }

    fn should_start(&self, hold: &LiveHold) -> bool {
        hold.defer_cost && self.item.as_ref().is_some_and(|item| !item.defer_cost)
    }

    pub(super) fn matches(&self, held: &Amounts) -> bool {
        *held == self.wanted && !self.holds.iter().any(|hold| self.should_start(hold))
    }

    /// Holds are never replaced: their owners know them by id or key.
    pub(super) fn steps(&self) -> Vec<Step> {
        let (mut steps, mut lacking) = (Vec::new(), self.wanted.clone());
        for hold in &self.holds {
            let (mut smaller, mut stays) =
                (Amounts::default(), self.item.is_some() && !hold.budgets.0.is_empty());
            for (place, amount) in &hold.capacity.0 {
                let kept = lacking.get(place).min(*amount);
                if !kept.is_zero() {
                    lacking.add(place, -kept);
                    stays = true;
                }
                if kept < *amount {
                    smaller.add(place, kept);
                }
            }
            if !stays {
                let mut all = hold.capacity.clone();
                hold.budgets.0.iter().for_each(|(place, amount)| all.add(place, *amount));
                steps.push(Step::Release(hold.id, all));
            } else if !smaller.0.is_empty() {
                steps.push(Step::Shrink(hold.id, smaller));
            }
            if stays && self.should_start(hold) {
                steps.push(Step::StartCost(hold.id));
            }
        }
        lacking.0.retain(|(_, amount)| !amount.is_zero());
        if !lacking.0.is_empty() {
            steps.push(self.growth(lacking));
        }
        steps
    }

    fn growth(&self, lacking: Amounts) -> Step {
        // A resize cannot add a line.
        let has_lines =
            |hold: &&LiveHold| lacking.0.iter().all(|(place, _)| hold.capacity.find(place).is_ok());
        let Some(hold) = self.holds.iter().find(has_lines) else { return Step::Reserve(lacking) };
        let mut larger = lacking.clone();
        lacking.0.iter().for_each(|(place, _)| larger.add(place, hold.capacity.get(place)));
        Step::Grow(hold.id, larger, lacking)
    }
}

/// A key whose two sides differ.
pub(super) struct Drift {
    pub key: String,
    pub kind: HoldDriftKind,
    pub entry: Entry,
    pub outcome: RepairOutcome,
    /// The reason and the message.
    pub rejection: (String, String),
}

impl Drift {
    pub(super) fn encode(&self) -> v1::HoldDrift {
        let (mut held, wanted) = (self.entry.held(), &self.entry.wanted);
        wanted.0.iter().for_each(|(place, _)| held.add(place, Decimal::ZERO));
        let differing = held.0.iter().filter(|(place, amount)| wanted.get(place) != *amount);
        let lines = differing.map(|(place, amount)| v1::LineDrift {
            scope: place.0.to_string(),
            resource: place.1.to_string(),
            ledger: text(*amount),
            inventory: text(wanted.get(place)),
        });
        let (reason, message) = self.rejection.clone();
        v1::HoldDrift {
            key: self.key.clone(),
            kind: self.kind.into(),
            hold_ids: self.entry.holds.iter().map(|hold| hold.id).collect(),
            lines: lines.collect(),
            outcome: self.outcome.into(),
            reason,
            message,
        }
    }
}

pub(super) fn text(amount: Decimal) -> String {
    number::write(amount.normalize())
}

/// A key without the `#rN` that a repair may have appended; with `subkeys`, without any `#…`.
pub(super) fn base_key(key: &str, subkeys: bool) -> &str {
    if subkeys
        && let Some((base, _)) = key.split_once('#')
        && !base.is_empty()
    {
        return base;
    }
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    key.rsplit_once("#r")
        .filter(|(base, number)| !base.is_empty() && is_number(number))
        .map_or(key, |(base, _)| base)
}

/// The drift by key, and a response with its counts.
pub(super) fn compare(
    entries: BTreeMap<String, Entry>,
    mut skipped: v1::ReconcileSkipped,
) -> (Vec<Drift>, v1::ReconcileResponse) {
    let (mut drift, mut response, mut totals) =
        (Vec::new(), v1::ReconcileResponse::default(), Totals::default());
    for (key, entry) in entries {
        if let Some(problem) = entry.problem {
            let (kind, outcome) = (HoldDriftKind::Invalid, RepairOutcome::Rejected);
            drift.push(Drift { key, kind, entry: Entry::default(), outcome, rejection: *problem });
            continue;
        }
        let held = entry.held();
        totals.add(&entry, &held);
        let (count, kind) = match entry.skip {
            Some(Skip::Newer) => (&mut skipped.newer, None),
            Some(Skip::Expiring) => (&mut skipped.expiring, None),
            Some(Skip::PartlyOutside) => (&mut skipped.partly_outside, None),
            Some(Skip::Waiting) => (&mut skipped.waiting, None),
            Some(Skip::OtherOwner) => (&mut skipped.other_owner, None),
            Some(Skip::OtherPrincipal) => (&mut skipped.other_principal, None),
            None if entry.takes_nothing && entry.holds.is_empty() => (&mut response.matching, None),
            None if held.0.is_empty() && entry.wanted.0.is_empty() => (&mut skipped.budgets, None),
            None if entry.matches(&held) => (&mut response.matching, None),
            None if entry.item.is_none() => (&mut response.leaked, Some(HoldDriftKind::Leaked)),
            None if entry.holds.is_empty() => (&mut response.missing, Some(HoldDriftKind::Missing)),
            None => (&mut response.differing, Some(HoldDriftKind::Differing)),
        };
        *count += 1;
        if let Some(kind) = kind {
            drift.push(Drift {
                key,
                kind,
                entry,
                outcome: RepairOutcome::Unspecified,
                rejection: Default::default(),
            });
        }
    }
    response.mass_release = totals.mass_release();
    response.skipped = Some(skipped);
    (drift, response)
}

#[derive(Default)]
struct Totals {
    keys: u32,
    released_keys: u32,
    /// The amounts to release and to keep.
    resources: BTreeMap<Name, (Decimal, Decimal)>,
}

impl Totals {
    fn add(&mut self, entry: &Entry, held: &Amounts) {
        // A skipped hold speaks for the inventory only if that lists it: traffic must not let an empty one pass.
        if held.0.is_empty() || (entry.skip.is_some() && entry.item.is_none()) {
            return;
        }
        self.keys += 1;
        self.released_keys += u32::from(entry.skip.is_none() && entry.wanted.0.is_empty());
        for (place, amount) in &held.0 {
            let kept = if entry.skip.is_some() { *amount } else { entry.wanted.get(place).min(*amount) };
            let sums = self.resources.entry(place.1.clone()).or_default();
            *sums = (sums.0.saturating_add(*amount - kept), sums.1.saturating_add(kept));
        }
    }

    fn mass_release(&self) -> String {
        if self.released_keys * 2 > self.keys {
            return format!("the repair releases {} of {} holds", self.released_keys, self.keys);
        }
        let most = self.resources.iter().find(|(_, (released, kept))| released > kept);
        most.map_or_else(String::new, |(resource, &(released, kept))| {
            format!(
                "the repair releases {} of {} {resource}",
                text(released),
                text(released.saturating_add(kept))
            )
        })
    }
}
