//! History: an index of the events that touched a quota, a hold, or the holds of a job.
//!
//! A *run* is one record with the revisions that a subject collected between two writes. Keys begin with the *stretch*,
//! a range of 2^24 revisions, so new runs go into the last few stretches and older key ranges stay unchanged. In
//! return, a query seeks once per stretch. The revisions of a quota may wait in the `backlog` before they become a run.
//!
//! | key | value |
//! |---|---|
//! | stretch, 4 bytes; 1; scope, 4 bytes; resource, 4 bytes; first revision, 8 bytes | `Revisions` |
//! | stretch, 4 bytes; 2; hold, 8 bytes; first revision, 8 bytes | `Revisions`, except the one that created the hold |
//! | stretch, 4 bytes; 3; job; 0; first revision, 8 bytes | `Revisions` |
//! | stretch, 4 bytes; 4; hold, its first 7 bytes; first revision, 8 bytes | `Revisions` that closed holds (`ends`) |
//! | stretch, 4 bytes; 5; path; 0; resource; 0; first revision, 8 bytes | `Revisions` of denials (`denied`, `requesters`) |
//! | 0xff, 4 times; 6; revision, 8 bytes | `ScopeMoved`, its paths only |
//! | 0xff, 4 times; 7 | `UpkeepCursor` of `prune` |
//!
//! The revision that created a hold follows from its id. Older releases stored closing revisions under tag 2.

pub mod denied;
mod ends;
mod jobs;
mod prune;
pub mod requesters;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use prost::encoding::decode_varint;
use quorate_base::planted::{Bug, planted};
use quorate_codec::event::stored::Happened;
use quorate_codec::fields::{Fields, Writer};
use quorate_codec::{Corrupt, block, local};
use quorate_ledger::{HoldId, ResourceId, Revision, ScopeId};
use quorate_proto::storage::v1 as storage;
use quorate_proto::v1;
use quorate_store::{Read, Space};
use smallvec::SmallVec;

use self::ends::Ends;
use self::jobs::Jobs;
use self::requesters::Denial;
use super::backlog::{Backlog, Tally};
use super::upkeep::Upkeep;
use super::views::{ViewBatch, Views};
use super::{About, Folded, Projection, ProjectionError, backlog, denials};

/// What it is.
pub const ABOUT: About = About {
    name: "history",
    purpose: "the events of each quota, hold and job",
    space: Space::History,
    number: 0x12,
    version: 4,
    needs_all_events: false,
};

const WHAT: &str = "a record of history";

/// Marks the keys of jobs.
const JOB: u8 = 3;

/// So many events are a stretch, as a power of two. The more, the more of them are written again with what is new;
/// the fewer, the more stretches there are to look into. In tests there are several.
const STRETCH: u32 = if cfg!(test) { 5 } else { 24 };

/// The stretch with an event.
fn stretch(revision: Revision) -> u32 {
    u32::try_from(revision >> STRETCH).unwrap_or(u32::MAX)
}

/// What has a history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Subject {
    /// The counters and the policy of a resource at a scope.
    Quota(ScopeId, ResourceId),
    /// A hold.
    Hold(HoldId),
    /// All holds that name a job.
    Job(String),
}

impl Subject {
    pub fn hold(&self) -> Option<HoldId> {
        match self {
            Self::Hold(hold) => Some(*hold),
            Self::Quota(..) | Self::Job(_) => None,
        }
    }

    fn prefix(&self) -> Vec<u8> {
        match self {
            Self::Quota(scope, resource) => quota_prefix(scope.0, resource.0),
            Self::Hold(hold) => hold_prefix(*hold),
            Self::Job(job) => job_prefix(job.as_bytes()).concat(),
        }
    }
}

fn quota_prefix(scope: u32, resource: u32) -> Vec<u8> {
    [&[1], scope.to_be_bytes().as_slice(), &resource.to_be_bytes()].concat()
}

fn hold_prefix(hold: HoldId) -> Vec<u8> {
    [&[2], hold.to_be_bytes().as_slice()].concat()
}

fn job_prefix(job: &[u8]) -> [&[u8]; 3] {
    [&[JOB], job, &[0]]
}

/// Revisions that come together, as the `Revisions` that they will be.
#[derive(Debug, Default)]
struct Run {
    /// 0 as long as there is none.
    first: Revision,
    last: Revision,
    /// From each to the next.
    steps: Vec<u8>,
}

impl Run {
    fn push(&mut self, revision: Revision) {
        if self.first == 0 {
            self.first = revision;
        } else {
            Writer(&mut self.steps).varint(revision - self.last);
        }
        self.last = revision;
    }

    fn write(&self, prefix: &[u8], batch: &mut ViewBatch<'_>) {
        self.write_under(&[prefix], batch);
    }

    /// The prefix comes in parts, so that a usual key takes no allocation.
    fn write_under(&self, prefix: &[&[u8]], batch: &mut ViewBatch<'_>) {
        let mut key = SmallVec::<u8, 128>::from(stretch(self.first).to_be_bytes());
        prefix.iter().for_each(|part| key.extend_from_slice_copy(part));
        key.extend_from_slice_copy(&self.first.to_be_bytes());
        batch.put_fields(&key, |fields| fields.bytes(1, &self.steps));
    }

    /// Without the first, if there are others.
    fn without_first(mut self) -> Self {
        let mut rest = self.steps.as_slice();
        if let Ok(step) = decode_varint(&mut rest) {
            (self.first, self.steps) = (self.first + step, rest.to_vec());
        }
        self
    }
}

/// The events of a quota, by stretch.
#[derive(Debug, Default)]
struct Runs(SmallVec<Run, 1>);

impl Runs {
    fn revisions(&self) -> Vec<Revision> {
        let mut all = Vec::new();
        for run in &self.0 {
            let mut steps = run.steps.as_slice();
            all.extend(std::iter::successors(Some(run.first), |last| {
                Some(last + decode_varint(&mut steps).ok()?)
            }));
        }
        all
    }
}

impl Tally for Runs {
    type Note = ();

    fn write(_: &mut Writer<'_>, (): ()) {}

    fn read(_: &mut Fields<'_>) -> Result<(), Corrupt> {
        Ok(())
    }

    #[inline]
    fn add(&mut self, revision: Revision, (): ()) {
        match self.0.last_mut() {
            Some(run) if stretch(run.last) == stretch(revision) => run.push(revision),
            _ => self.0.push(Run { first: revision, last: revision, steps: Vec::with_capacity(128) }),
        }
    }
}

/// What is not written yet of holds and jobs in a stretch.
#[derive(Debug, Default)]
struct Stretch {
    holds: BTreeMap<HoldId, Run>,
    jobs: Jobs,
    ends: Ends,
    /// By the prefix of their keys.
    denied: BTreeMap<Vec<u8>, Run>,
    moves: Vec<(Revision, v1::ScopeMoved)>,
}

impl Stretch {
    fn write(self, number: u32, batch: &mut ViewBatch<'_>) {
        self.holds.iter().for_each(|(hold, run)| run.write(&hold_prefix(*hold), batch));
        self.jobs.write(batch);
        self.ends.write(number, batch);
        self.denied.iter().for_each(|(prefix, run)| run.write(prefix, batch));
        self.moves
            .iter()
            .for_each(|(revision, moved)| batch.put_message(&denied::move_key(*revision), moved));
    }
}

/// The fold: what is not written yet, mostly of the last stretch alone.
#[derive(Debug, Default)]
pub struct History {
    quotas: Backlog<Runs>,
    stretches: BTreeMap<u32, Stretch>,
}

impl Projection for History {
    fn about(&self) -> About {
        ABOUT
    }

    fn load(&mut self, views: &Views<'_>) -> Result<(), ProjectionError> {
        *self = Self { quotas: Backlog::load(views)?, ..Self::default() };
        Ok(())
    }

    fn records(&self) -> usize {
        let of = |stretch: &Stretch| {
            stretch.holds.len() + stretch.jobs.len() + stretch.ends.len() + stretch.denied.len()
        };
        self.quotas.records() + self.stretches.values().map(of).sum::<usize>()
    }

    fn fold(&mut self, _: &Views<'_>, event: &Folded<'_>) -> Result<(), ProjectionError> {
        let revision = event.revision;
        let now = self.stretches.entry(stretch(revision)).or_default();
        for touched in event.touched {
            self.quotas.note((touched.scope, touched.resource), revision, ());
        }
        match &event.happened {
            Happened::Reserved(origin) => {
                now.jobs.push(origin.job, revision);
                if origin.name != origin.job {
                    now.jobs.push(origin.name, revision);
                }
            }
            Happened::Spent(origin) => {
                if let Some(hold) = actual_of(event.bytes)? {
                    now.holds.entry(hold).or_default().push(revision);
                }
                now.jobs.push(origin.job, revision);
            }
            Happened::Changed(hold, origin) => {
                now.holds.entry(*hold).or_default().push(revision);
                now.jobs.push(origin.job, revision);
            }
            Happened::Closed(hold, origin) => {
                now.ends.push(*hold, revision);
                now.jobs.push(origin.job, revision);
            }
            Happened::Rejected(rejected) => {
                let quotas =
                    rejected.rejection.iter().flat_map(denials::kinds).filter(|kind| !kind.scope.is_empty());
                let denial = Denial::of(block::event(event.bytes)?);
                let of_quotas = quotas.map(|quota| denied::prefix(&quota.scope, &quota.resource));
                for prefix in of_quotas.chain(denial.iter().flat_map(Denial::prefixes)) {
                    let run = now.denied.entry(prefix).or_default();
                    if run.last != revision {
                        run.push(revision);
                    }
                }
            }
            Happened::ScopeMoved(moved) => {
                let (from, to) = (moved.from.clone(), moved.to.clone());
                now.moves.push((revision, v1::ScopeMoved { from, to, ..Default::default() }));
            }
            _ => {}
        }
        Ok(())
    }

    fn upkeep(
        &mut self,
        views: &Views<'_>,
        batch: &mut ViewBatch<'_>,
        upkeep: &Upkeep,
    ) -> Result<(), ProjectionError> {
        prune::step(views, batch, upkeep)
    }

    fn write(&mut self, views: &Views<'_>, batch: &mut ViewBatch<'_>) -> Result<(), ProjectionError> {
        for (number, stretch) in std::mem::take(&mut self.stretches) {
            stretch.write(number, batch);
        }
        self.quotas.write(views, batch, |batch, quotas| {
            for ((scope, resource), Runs(runs)) in quotas {
                for run in runs {
                    let run = if planted(Bug::HistoryBeginsLate) { run.without_first() } else { run };
                    run.write(&quota_prefix(scope, resource), batch);
                }
            }
            Ok(())
        })
    }
}

/// The hold whose actual use an event records: `itemization.hold_id`, without decoding the rest.
fn actual_of(event: &[u8]) -> Result<Option<HoldId>, Corrupt> {
    const ITEMIZATION: u32 = 63;
    const HOLD_ID: u32 = 3;
    fn seek(message: &[u8], wanted: u32) -> Result<Option<Fields<'_>>, Corrupt> {
        let mut fields = Fields::new("an event", message);
        while let Some(field) = fields.next()? {
            if field == wanted {
                return Ok(Some(fields));
            }
        }
        Ok(None)
    }
    let Some(mut itemization) = seek(event, ITEMIZATION)? else { return Ok(None) };
    seek(itemization.bytes()?, HOLD_ID)?.map(|mut hold| hold.number()).transpose()
}

/// The revisions of the events of a subject after one, ascending, or before one, descending: at most
/// `limit`. If the subject is a hold, `made` is the revision that created it.
pub fn revisions(
    store: &dyn Read,
    subject: &Subject,
    made: Option<Revision>,
    newest_first: bool,
    from: Option<Revision>,
    limit: usize,
) -> Result<Vec<Revision>, ProjectionError> {
    let views = Views::new(store, ABOUT);
    let prefix = subject.prefix();
    // Nothing happened before it was made, and nothing has happened yet after the last event.
    let (first, last) = (stretch(made.unwrap_or(0)), stretch(views.revision()?.unwrap_or(0)));
    // Before the others: when it is written, all earlier ones are.
    let end = subject
        .hold()
        .and_then(|hold| (first..=last).find_map(|number| ends::find(&views, number, hold).transpose()));
    let end = end.transpose()?;
    // Behind those that are in its runs.
    let mut latest = match subject {
        Subject::Quota(scope, resource) => {
            backlog::unsettled::<Runs>(&views, (scope.0, resource.0))?.revisions()
        }
        Subject::Hold(_) | Subject::Job(_) => Vec::new(),
    };
    let is_asked = |revision: &Revision| {
        from.is_none_or(|from| if newest_first { *revision < from } else { *revision > from })
    };
    latest.retain(is_asked);
    // The event that made a hold is not kept: it follows from its id.
    let made = Vec::from_iter(made.filter(is_asked));
    let (mut found, behind) =
        if newest_first { (latest.into_iter().rev().collect(), made) } else { (made, latest) };
    search(&views, &prefix, first..=last, newest_first, from, limit, &mut found)?;
    found.extend(behind);
    // Not always the last: actual use may follow an expiry.
    if let Some(end) = end.filter(is_asked) {
        found.insert(found.partition_point(|other| (*other > end) == newest_first), end);
    }
    found.truncate(limit);
    Ok(found)
}

/// Adds the revisions in the runs under a prefix, after or before one, until there are `limit` or more.
fn search(
    views: &Views<'_>,
    prefix: &[u8],
    stretches: RangeInclusive<u32>,
    newest_first: bool,
    from: Option<Revision>,
    limit: usize,
    found: &mut Vec<Revision>,
) -> Result<(), ProjectionError> {
    let (first, last) = stretches.into_inner();
    if newest_first {
        let before = from.unwrap_or(Revision::MAX);
        for number in (first..=last.min(stretch(before))).rev() {
            if found.len() >= limit {
                break;
            }
            descending(views, &within(number, prefix), before, limit, found)?;
        }
    } else {
        let after = from.unwrap_or(0);
        for number in first.max(stretch(after))..=last {
            if found.len() >= limit {
                break;
            }
            let prefix = within(number, prefix);
            // Only in the stretch of `after` there is something before it.
            let start =
                if number == stretch(after) { run_with(views, &prefix, after)? } else { key_at(&prefix, 0) };
            ascending(views, &prefix, &start, after, limit, found)?;
        }
    }
    Ok(())
}

/// What the keys of a subject begin with in a stretch.
fn within(stretch: u32, prefix: &[u8]) -> Vec<u8> {
    [stretch.to_be_bytes().as_slice(), prefix].concat()
}

fn key_at(prefix: &[u8], revision: Revision) -> Vec<u8> {
    [prefix, &revision.to_be_bytes()].concat()
}

/// The key of the run that may have a revision, though it begins before it.
fn run_with(views: &Views<'_>, prefix: &[u8], revision: Revision) -> Result<Vec<u8>, ProjectionError> {
    let begin = key_at(prefix, 0);
    let last = views.last(&begin, &key_at(prefix, revision.saturating_add(1)))?;
    Ok(last.map_or(begin, |(key, _)| key.to_vec()))
}

/// Adds those of a stretch from a run on, until there are enough.
fn ascending(
    views: &Views<'_>,
    prefix: &[u8],
    start: &[u8],
    after: Revision,
    limit: usize,
    found: &mut Vec<Revision>,
) -> Result<(), ProjectionError> {
    views.try_scan(start, &key_at(prefix, Revision::MAX), |key, value| {
        found.extend(run(prefix, key, value)?.into_iter().filter(|revision| *revision > after));
        Ok(found.len() < limit)
    })
}

/// The same from the last one on.
fn descending(
    views: &Views<'_>,
    prefix: &[u8],
    before: Revision,
    limit: usize,
    found: &mut Vec<Revision>,
) -> Result<(), ProjectionError> {
    let mut end = key_at(prefix, before);
    while found.len() < limit
        && let Some((key, value)) = views.last(&key_at(prefix, 0), &end)?
    {
        let run = run(prefix, &key, &value)?;
        found.extend(run.into_iter().rev().filter(|revision| *revision < before));
        end = key.to_vec();
    }
    Ok(())
}

/// The revisions of one record.
fn run(prefix: &[u8], key: &[u8], value: &[u8]) -> Result<Vec<Revision>, Corrupt> {
    let first = key.strip_prefix(prefix).and_then(|first| first.try_into().ok()).map(u64::from_be_bytes);
    let first = first.ok_or_else(|| Corrupt::new(WHAT, "its key has no revision"))?;
    let steps = local::message::<storage::Revisions>(WHAT, value)?.steps;
    let mut revisions = vec![first];
    for step in steps {
        let last = revisions.last().copied().unwrap_or_default();
        revisions.push(last.checked_add(step).ok_or_else(|| Corrupt::new(WHAT, "a step is too long"))?);
    }
    Ok(revisions)
}
