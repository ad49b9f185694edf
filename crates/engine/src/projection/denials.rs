//! Denials: how often commands were not carried out, by hour, reason and quota.
//!
//! | key | value |
//! |---|---|
//! | hour, 8 bytes; path; 0; resource; 0; reason; 0; rule, 1 byte | `DenialCount` |
//! | 0xff, 8 times | `UpkeepCursor` of the roll-up into the first hour of each day |
//!
//! Path and resource are empty when the reason names no quota. A root that is renamed takes its keys along.

use std::collections::{BTreeMap, BTreeSet};

use quorate_codec::event::stored::Happened;
use quorate_codec::{Corrupt, local};
use quorate_describe as describe;
use quorate_ledger::{LogTime, Path, Revision};
use quorate_proto::storage::v1 as storage;
use quorate_proto::v1;
use quorate_proto::v1::rejection::Reason;
use quorate_store::{Read, Space};

use super::upkeep::{Page, Upkeep};
use super::views::{ViewBatch, Views};
use super::{About, Folded, Projection, ProjectionError};

/// What it is.
pub const ABOUT: About = About {
    name: "denials",
    purpose: "how often commands were not carried out, by hour, reason and quota",
    space: Space::Views,
    number: 0x13,
    version: 1,
    needs_all_events: true,
};

const WHAT: &str = "a record of denials";

const HOUR: u64 = 3_600_000;

const CURSOR: [u8; 8] = [0xff; 8];

/// What is counted together.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Kind {
    /// In words: "denied".
    pub reason: String,
    /// The number of the rule; 0 for none.
    pub rule: u8,
    /// The quota; empty for none.
    pub scope: String,
    /// See `scope`.
    pub resource: String,
}

/// How often something happened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Count {
    /// So often.
    pub count: u64,
    /// The last event.
    pub last: Revision,
    /// Its log time.
    pub time: LogTime,
}

impl Count {
    fn add(&mut self, other: Self) {
        self.count += other.count;
        if other.last > self.last {
            (self.last, self.time) = (other.last, other.time);
        }
    }
}

fn hour_key(hour: u64) -> [u8; 8] {
    hour.to_be_bytes()
}

fn key(hour: u64, kind: &Kind) -> Vec<u8> {
    let mut key = hour_key(hour).to_vec();
    for text in [&kind.scope, &kind.resource, &kind.reason] {
        key.extend_from_slice(text.as_bytes());
        key.push(0);
    }
    key.push(kind.rule);
    key
}

fn kind_of(key: &[u8]) -> Option<Kind> {
    let mut parts = key.get(8..)?.splitn(4, |byte| *byte == 0);
    let mut text = || String::from_utf8(parts.next()?.to_vec()).ok();
    let (scope, resource, reason) = (text()?, text()?, text()?);
    let [rule] = *parts.next()? else { return None };
    Some(Kind { reason, rule, scope, resource })
}

/// What a rejection is counted as: once for each quota that it names.
pub(super) fn kinds(rejection: &v1::Rejection) -> Vec<Kind> {
    let reason = describe::label(rejection).to_owned();
    let of = |rule: i32, scope: &str, resource: &str| Kind {
        reason: reason.clone(),
        rule: u8::try_from(rule).unwrap_or(0),
        scope: scope.to_owned(),
        resource: resource.to_owned(),
    };
    let name = |quota: &Option<v1::QuotaName>| match quota {
        Some(quota) => of(0, &quota.scope, &quota.resource),
        None => of(0, "", ""),
    };
    let named: Vec<Kind> = match &rejection.reason {
        Some(Reason::PartFailed(part)) => match &part.rejection {
            Some(inner) => return kinds(inner),
            None => Vec::new(),
        },
        Some(Reason::Denied(denied)) => {
            let quotas = denied.blocking.iter();
            quotas.map(|blocking| of(blocking.rule, &blocking.scope, &blocking.resource)).collect()
        }
        Some(Reason::Unbookable(refused)) => {
            refused.conflicts.iter().map(|conflict| name(&conflict.quota)).collect()
        }
        Some(Reason::Locked(locked)) => locked.locks.iter().map(|locked| name(&locked.quota)).collect(),
        _ => Vec::new(),
    };
    if named.is_empty() { vec![of(0, "", "")] } else { named }
}

/// The fold.
#[derive(Debug, Default)]
pub struct Denials {
    counts: BTreeMap<(u64, Kind), Count>,
    /// Written records whose counts were taken into `counts`, under another path.
    renamed: BTreeSet<Vec<u8>>,
}

impl Denials {
    /// Gives what was counted in a tree the new name of its root.
    fn rename(&mut self, views: &Views<'_>, from: &str, to: &str) -> Result<(), ProjectionError> {
        let is_in_tree = |kind: &Kind| kind.scope.split('/').next() == Some(from);
        let (mut taken, others): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.counts).into_iter().partition(|((_, kind), _)| is_in_tree(kind));
        self.counts.extend(others);
        let mut next = first_hour(views, 0)?;
        while let Some(hour) = next {
            let prefix = [hour_key(hour).as_slice(), from.as_bytes()].concat();
            // The path ends with 0 or goes on with '/'; '0' is the byte after that.
            views.try_scan(&prefix, &[prefix.as_slice(), b"0"].concat(), |key, value| {
                let kind = kind_of(key).ok_or_else(|| Corrupt::new(WHAT, "its key makes no sense"))?;
                if is_in_tree(&kind) && self.renamed.insert(key.to_vec()) {
                    taken.push(((hour, kind), decode(&local::message(WHAT, value)?)));
                }
                Ok(true)
            })?;
            next = first_hour(views, hour + 1)?;
        }
        for ((hour, mut kind), count) in taken {
            kind.scope.replace_range(..from.len(), to);
            self.counts.entry((hour, kind)).or_default().add(count);
        }
        Ok(())
    }
}

/// The first hour with a record, from one on.
fn first_hour(views: &Views<'_>, from: u64) -> Result<Option<u64>, ProjectionError> {
    let mut found = None;
    views.scan(&hour_key(from), &hour_key(u64::MAX), &mut |key, _| {
        found = key.first_chunk().copied().map(u64::from_be_bytes);
        false
    })?;
    Ok(found)
}

impl Projection for Denials {
    fn about(&self) -> About {
        ABOUT
    }

    fn load(&mut self, _: &Views<'_>) -> Result<(), ProjectionError> {
        *self = Self::default();
        Ok(())
    }

    fn records(&self) -> usize {
        self.counts.len() + self.renamed.len()
    }

    fn fold(&mut self, views: &Views<'_>, event: &Folded<'_>) -> Result<(), ProjectionError> {
        let (last, time) = (event.revision, event.time);
        let rejected = match &event.happened {
            Happened::DenialsCounted(counted) => {
                for it in &counted.counts {
                    let kind = Kind {
                        reason: "denied".into(),
                        rule: 0,
                        scope: it.scope.clone(),
                        resource: it.resource.clone(),
                    };
                    self.counts.entry((time / HOUR, kind)).or_default().add(Count {
                        count: it.count,
                        last,
                        time,
                    });
                }
                return Ok(());
            }
            Happened::Rejected(rejected) => rejected,
            Happened::ScopeMoved(moved) if !moved.from.contains('/') => {
                return self.rename(views, &moved.from, &moved.to);
            }
            _ => return Ok(()),
        };
        for kind in rejected.rejection.iter().flat_map(kinds) {
            self.counts.entry((time / HOUR, kind)).or_default().add(Count { count: 1, last, time });
        }
        Ok(())
    }

    fn upkeep(
        &mut self,
        views: &Views<'_>,
        batch: &mut ViewBatch<'_>,
        upkeep: &Upkeep,
    ) -> Result<(), ProjectionError> {
        let cursor: storage::UpkeepCursor = views.message(&CURSOR)?.unwrap_or_default();
        let end = hour_key(upkeep.days_before / HOUR);
        if upkeep.days_before == 0 || *cursor.next_key >= end[..] || !self.renamed.is_empty() {
            return Ok(());
        }
        let (page, mut days) = (Page::read(views, &cursor.next_key, &end)?, Self::default());
        for (key, value) in &page.records {
            let place = key.first_chunk().copied().map(u64::from_be_bytes).zip(kind_of(key));
            let (hour, kind) = place.ok_or_else(|| Corrupt::new(WHAT, "its key makes no sense"))?;
            if !hour.is_multiple_of(24) {
                days.counts
                    .entry((hour - hour % 24, kind))
                    .or_default()
                    .add(decode(&local::message(WHAT, value)?));
                batch.delete(key);
            }
        }
        let next_key = if page.next.is_empty() { end.to_vec() } else { page.next };
        batch.put_message(
            &CURSOR,
            &storage::UpkeepCursor { days_before_ms: upkeep.days_before, next_key, ..cursor },
        );
        days.write(views, batch)
    }

    fn write(&mut self, views: &Views<'_>, batch: &mut ViewBatch<'_>) -> Result<(), ProjectionError> {
        for ((hour, kind), count) in std::mem::take(&mut self.counts) {
            let key = key(hour, &kind);
            let mut sum = match views.message::<storage::DenialCount>(&key)? {
                Some(before) if !self.renamed.remove(&key) => decode(&before),
                _ => Count::default(),
            };
            sum.add(count);
            let message =
                storage::DenialCount { count: sum.count, last_revision: sum.last, last_ms: sum.time };
            batch.put_message(&key, &message);
        }
        std::mem::take(&mut self.renamed).iter().for_each(|key| batch.delete(key));
        Ok(())
    }
}

fn decode(message: &storage::DenialCount) -> Count {
    Count { count: message.count, last: message.last_revision, time: message.last_ms }
}

/// What was not carried out in the hours that a time touches, at and below a scope or anywhere. Only the hourly counts
/// that `is_shown` passes are added up.
pub fn counts(
    store: &dyn Read,
    within: Option<&Path>,
    (from, to): (LogTime, LogTime),
    is_shown: impl Fn(&Kind, &Count) -> bool,
) -> Result<BTreeMap<Kind, Count>, ProjectionError> {
    let views = Views::new(store, ABOUT);
    let mut sums: BTreeMap<Kind, Count> = BTreeMap::new();
    let mut problem = None;
    let rolled_up = views.message::<storage::UpkeepCursor>(&CURSOR)?.unwrap_or_default().days_before_ms;
    let from = if from < rolled_up { from - from % (24 * HOUR) } else { from };
    let (from, to) = (hour_key(from / HOUR), hour_key(to.div_ceil(HOUR)));
    views.scan(&from, &to, &mut |key, value| {
        match (kind_of(key), local::message::<storage::DenialCount>(WHAT, value)) {
            (Some(kind), Ok(count)) => {
                let wanted = within
                    .is_none_or(|within| Path::parse(&kind.scope).is_ok_and(|path| path.is_within(within)));
                let count = decode(&count);
                if wanted && is_shown(&kind, &count) {
                    sums.entry(kind).or_default().add(count);
                }
            }
            (None, _) => problem = Some(Corrupt::new(WHAT, "its key makes no sense")),
            (_, Err(corrupt)) => problem = Some(corrupt),
        }
        problem.is_none()
    })?;
    problem.map_or(Ok(sums), |corrupt| Err(corrupt.into()))
}
