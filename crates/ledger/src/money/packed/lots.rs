//! The lots of one scope and resource.

use serde::{Deserialize, Serialize};

use super::{Entry, Price, VALID, pack};
use crate::money::{Billed, ChargeLine, Lost, Lot, Lots, MAX_LOTS, Posting, Size, Tariff};
use crate::outcome::Payer;
use crate::tree::WindowId;
use crate::value::version::Version;
use crate::value::{Month, Sum, rules};
use crate::{Labels, LogTime, Place, ResourceId, Revision, ScopeId};

/// A [`Frame`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PackedLots(Box<[u8]>);

/// Each entry leads from packed labels to a [`StoredLot`].
#[derive(Default, Serialize, Deserialize)]
struct Frame<'a> {
    #[serde(borrow)]
    kept: Vec<Entry<'a>>,
    dropped: Option<Entry<'a>>,
    lost: Lost,
}

#[derive(Serialize, Deserialize)]
struct StoredLot<'a> {
    size: Size,
    unit_price: Option<Price>,
    /// The customer, XOR the lot's scope, and the month.
    billed: Option<(u32, u32)>,
    #[serde(borrow)]
    postings: Vec<StoredPosting<'a>>,
    /// Of revisions and times: the first, and the distance to the last.
    spans: [(u64, u64); 2],
    /// `barred`, `has_served`, `unclaimed` and `contested`, unless they are those of a new, unclaimed lot.
    refunds: Option<(Revision, bool, Size, Size)>,
}

#[derive(Serialize, Deserialize)]
struct StoredPosting<'a> {
    /// XOR the lot's scope, which is mostly the same.
    scope: u32,
    resource: u32,
    of_cost: bool,
    is_billed: bool,
    windows: Vec<(u64, Revision)>,
    /// A payer of the whole lot has no amount.
    #[serde(borrow)]
    payers: Vec<(StoredPayer<'a>, Option<Sum>)>,
}

#[derive(Serialize, Deserialize)]
enum StoredPayer<'a> {
    Allowance,
    Credit(&'a str),
    Debt(Revision),
    Allotment(&'a str),
    Elsewhere,
}

fn pack_lot(Lot { line, barred, has_served, unclaimed, contested }: &Lot) -> Box<[u8]> {
    let postings = line.postings.iter().map(|it| {
        let payers = it.payers.iter().map(|(payer, amount)| {
            let payer = match payer {
                Payer::Allowance => StoredPayer::Allowance,
                Payer::Credit(name) => StoredPayer::Credit(name),
                Payer::Debt(id) => StoredPayer::Debt(*id),
                Payer::Allotment(name) => StoredPayer::Allotment(name),
                Payer::Elsewhere => StoredPayer::Elsewhere,
            };
            (payer, Some(*amount).filter(|amount| *amount != line.size.of(it.of_cost)))
        });
        StoredPosting {
            scope: it.place.0.0 ^ line.scope.0,
            resource: it.place.1.0,
            of_cost: it.of_cost,
            is_billed: it.is_billed,
            windows: it.windows.iter().map(|window| (window.cap_ms, window.first_spend)).collect(),
            payers: payers.collect(),
        }
    });
    let refunds = (*barred, *has_served, *unclaimed, *contested);
    pack(&StoredLot {
        size: line.size,
        unit_price: line.unit_price.map(Price),
        billed: line.billed.map(|it| (it.customer.0 ^ line.scope.0, it.month.0)),
        postings: postings.collect(),
        spans: [line.revisions, line.times].map(|(first, last)| (first, last.wrapping_sub(first))),
        refunds: (refunds != (0, false, line.size, Size::default())).then_some(refunds),
    })
}

fn unpack_lot(bytes: &[u8], (scope, resource): Place, labels: Labels) -> Option<Lot> {
    let StoredLot { size, unit_price, billed, postings, spans, refunds } =
        postcard::from_bytes(bytes).ok()?;
    let postings = postings.into_iter().map(|it| {
        let payers = it.payers.into_iter().map(|(payer, amount)| {
            let payer = match payer {
                StoredPayer::Allowance => Payer::Allowance,
                StoredPayer::Credit(name) => Payer::Credit(name.into()),
                StoredPayer::Debt(id) => Payer::Debt(id),
                StoredPayer::Allotment(name) => Payer::Allotment(name.into()),
                StoredPayer::Elsewhere => Payer::Elsewhere,
            };
            (payer, amount.unwrap_or(size.of(it.of_cost)))
        });
        Posting {
            place: (ScopeId(it.scope ^ scope.0), ResourceId(it.resource)),
            of_cost: it.of_cost,
            windows: it
                .windows
                .into_iter()
                .map(|(cap_ms, first_spend)| WindowId { cap_ms, first_spend })
                .collect(),
            payers: payers.collect(),
            is_billed: it.is_billed,
        }
    });
    let [revisions, times] = spans.map(|(first, distance)| (first, first.wrapping_add(distance)));
    let line = ChargeLine {
        scope,
        resource,
        size,
        unit_price: unit_price.map(|it| it.0),
        labels,
        billed: billed
            .map(|(customer, month)| Billed { customer: ScopeId(customer ^ scope.0), month: Month(month) }),
        postings: postings.collect(),
        revisions,
        times,
    };
    let (barred, has_served, unclaimed, contested) = refunds.unwrap_or((0, false, size, Size::default()));
    Some(Lot { line, barred, has_served, unclaimed, contested })
}

fn is_valid(Lot { line, unclaimed, contested, .. }: &Lot) -> bool {
    let sizes = [line.size, *unclaimed, *contested].into_iter().flat_map(|it| [it.quantity, it.cost]);
    let paid = line.postings.iter().flat_map(|it| &it.payers).map(|(_, amount)| *amount);
    sizes.chain(paid).all(|sum| sum >= Sum::ZERO)
        && line.billed.is_none_or(|it| it.month.is_valid())
        && line.labels.is_valid()
}

impl Default for PackedLots {
    fn default() -> Self {
        Self(pack(&Frame::default()))
    }
}

impl PackedLots {
    /// `None` if the bytes of a row are damaged.
    pub fn parse(place: Place, bytes: &[u8]) -> Option<Self> {
        Some(Self(bytes.into()))
            .filter(|it| it.try_unpack(place).is_some_and(|lots| lots.iter().all(is_valid)))
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    fn try_unpack(&self, place: Place) -> Option<Lots> {
        let Frame { kept, dropped, lost } = postcard::from_bytes(&self.0).ok()?;
        let lot =
            |it: &Entry<'_>| unpack_lot(it.value, place, Labels::from_packed(str::from_utf8(it.key).ok()?));
        let dropped = match dropped {
            Some(entry) => Some(Box::new(lot(&entry)?)),
            None => None,
        };
        Some(Lots { kept: kept.iter().map(lot).collect::<Option<_>>()?, dropped, lost })
    }

    pub(crate) fn unpack(&self, place: Place) -> Lots {
        self.try_unpack(place).expect(VALID)
    }

    pub(crate) fn change(&mut self, place: Place, change: impl FnOnce(&mut Lots)) {
        let mut lots = self.unpack(place);
        change(&mut lots);
        let packed: Vec<_> = lots.iter().map(|lot| (&lot.line.labels, pack_lot(lot))).collect();
        let mut entries =
            packed.iter().map(|(labels, lot)| Entry { key: labels.packed().as_bytes(), value: lot });
        let dropped = lots.dropped.as_ref().and_then(|_| entries.next());
        self.0 = pack(&Frame { kept: entries.collect(), dropped, lost: lots.lost });
    }

    /// Merges a charge into the last lot with its labels, or else starts a lot. The lot that this supersedes joins the one
    /// before it if only ended windows tell them apart: under a daily cap, a month has two lots and not thirty.
    pub(crate) fn add(&mut self, mut lot: Lot, tariff: Tariff<'_>, now: LogTime, version: Version) {
        let (place, labels) = (lot.line.place(), lot.line.labels.clone());
        let joined;
        let mut frame: Frame<'_> = postcard::from_bytes(&self.0).expect(VALID);
        let last_of = |entries: &[Entry<'_>]| {
            let at = entries.iter().rposition(|it| it.key == labels.packed().as_bytes())?;
            Some((at, unpack_lot(entries[at].value, place, labels.clone()).expect(VALID)))
        };
        if let Some((at, mut last)) = last_of(&frame.kept) {
            if last.merges_with(&lot, tariff) {
                last.absorb(lot);
                lot = last;
                frame.kept.remove(at);
            } else if rules::JOINED_LOTS.holds_at(version)
                && let Some((before, mut earlier)) = last_of(&frame.kept[..at])
                && !earlier.is_in_question(tariff, now)
                && !last.is_in_question(tariff, now)
            {
                earlier.forget_ended_windows(tariff, now);
                last.forget_ended_windows(tariff, now);
                if earlier.is_continued_by(&last, tariff) {
                    earlier.absorb(last);
                    joined = pack_lot(&earlier);
                    frame.kept[at].value = &joined;
                    frame.kept.remove(before);
                }
            }
        }
        let lot = &pack_lot(&lot);
        frame.kept.push(Entry { key: labels.packed().as_bytes(), value: lot });
        let is_overfull = frame.kept.len() > MAX_LOTS;
        self.0 = pack(&frame);
        if is_overfull {
            self.change(place, |lots| lots.make_room(tariff, now, version));
        }
    }
}
