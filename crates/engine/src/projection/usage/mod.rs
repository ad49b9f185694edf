//! Usage over time: the last, peak and average amount taken (used plus held) per account and minute, hour and day.
//!
//! Only periods with a change are stored; the amount is constant in between. An account's head record holds its current
//! amount and its latest period of each length, so settling the account (`backlog`) usually writes one record. Earlier
//! periods are immutable and grouped by time into segments, so retention drops them with one range delete.
//!
//! | key | value |
//! |---|---|
//! | 0; scope, 4 bytes; resource, 4 bytes | `UsageHead`; absent until an amount is first taken |
//! | period, 1 byte; segment, 8 bytes; scope, 4; resource, 4; position in the segment, 1 | `UsagePeriod` |
//! | 0xFE; period, 1 byte | the number of segments kept, and the oldest complete one |
//!
//! A `UsagePeriod` includes the later periods of its segment that were written with it. The 0xFE record is absent as
//! long as the retention has always been the default.

mod retention;
pub mod series;
mod slopes;

use std::cmp::Ordering;
use std::collections::BTreeMap;

use quorate_base::planted::{Bug, planted};
use quorate_codec::fields::{Fields, Writer};
use quorate_codec::{Corrupt, local};
use quorate_ledger::LogTime;
use quorate_store::Space;
use rust_decimal::Decimal;

use self::retention::Kept;
pub use self::retention::Retention;
pub use self::series::{Bucket, series, series_of_all};
use self::slopes::Slopes;
use super::backlog::{Backlog, Tally};
use super::views::{ViewBatch, Views};
use super::{About, Account, Folded, Projection, ProjectionError};

/// What it is.
pub const ABOUT: About = About {
    name: "usage",
    purpose: "what was taken of each quota by minute, hour and day: last, peak, average",
    space: Space::Views,
    number: 0x11,
    version: 3,
    needs_all_events: true,
};

const WHAT: &str = "a record of usage";

/// The field of a `UsagePeriod` with those behind it.
const LATER: u32 = 7;

/// Periods of one length.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Period {
    /// 60 of them lie together; by default they are kept for two days.
    Minute = 1,
    /// 24 of them lie together; by default they are kept for 90 days.
    Hour = 2,
    /// 32 of them lie together; by default they are kept for ever.
    Day = 3,
}

impl Period {
    const ALL: [Self; 3] = [Self::Minute, Self::Hour, Self::Day];

    /// In milliseconds.
    pub fn length(self) -> u64 {
        match self {
            Self::Minute => 60_000,
            Self::Hour => 3_600_000,
            Self::Day => 86_400_000,
        }
    }

    fn per_segment(self) -> u64 {
        match self {
            Self::Minute => 60,
            Self::Hour => 24,
            Self::Day => 32,
        }
    }

    /// Its position in [`Period::ALL`].
    fn position(self) -> usize {
        self as usize - 1
    }

    /// When the first period begins that is known at a time, under the default retention.
    pub fn first(self, now: LogTime) -> LogTime {
        Kept::by_default(self).first(now)
    }

    /// The segment with a time.
    fn segment(self, time: LogTime) -> u64 {
        time / self.length() / self.per_segment()
    }

    /// The first period of a segment, counted from the epoch.
    fn first_of(self, segment: u64) -> u64 {
        segment * self.per_segment()
    }
}

fn account_key(account: Account) -> [u8; 8] {
    let mut key = [0; 8];
    key[..4].copy_from_slice(&account.0.to_be_bytes());
    key[4..].copy_from_slice(&account.1.to_be_bytes());
    key
}

fn head_key(account: Account) -> [u8; 9] {
    let mut key = [0; 9];
    key[1..].copy_from_slice(&account_key(account));
    key
}

/// What the keys of the periods of an account in a segment begin with.
fn segment_key(period: Period, segment: u64, account: Account) -> Vec<u8> {
    [&[period as u8], segment.to_be_bytes().as_slice(), &account_key(account)].concat()
}

/// What was taken of an account when that last changed.
#[derive(Debug, Clone, Copy)]
struct Head {
    at: LogTime,
    taken: Decimal,
}

/// Of used and held there mostly is only one.
#[inline(always)]
fn together(used: Decimal, held: Decimal) -> Decimal {
    if used.is_zero() { held } else { used.saturating_add(held) }
}

/// One period with something in it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Taken {
    opening: Decimal,
    peak: Decimal,
    last: Decimal,
    area: Decimal,
    /// Up to when the area goes, from the beginning of the period.
    until: u64,
}

impl Taken {
    /// Goes on with what happened in a minute that begins so long after the period.
    fn go_on(&mut self, minute: u64, piece: &Piece) {
        self.change(minute + piece.from, piece.opening);
        self.area = self.area.saturating_add(piece.taken.area);
        self.until = minute + piece.taken.until;
        self.peak = self.peak.max(piece.taken.peak);
        self.last = piece.taken.last;
    }

    fn change(&mut self, at: u64, taken: Decimal) {
        // What one entry decides happens at one time.
        if at > self.until {
            self.area = add(self.area, self.last, at - self.until);
            self.until = at;
        }
        if compare(taken, self.peak).is_ge() {
            self.peak = taken;
        }
        self.last = taken;
    }
}

/// As `cmp`, and much sooner when both have as many decimals.
#[inline]
fn compare(one: Decimal, other: Decimal) -> Ordering {
    if one.scale() == other.scale() { one.mantissa().cmp(&other.mantissa()) } else { one.cmp(&other) }
}

/// Sums an amount over time. Of the largest amounts the last decimals are lost: it is for an average.
fn add(area: Decimal, amount: Decimal, time: u64) -> Decimal {
    area.saturating_add(amount.saturating_mul(Decimal::from(time)))
}

/// Periods of one length, counted from the epoch.
type Periods = BTreeMap<u64, Taken>;

/// The last period of each length in which something happened: those of [`Period::ALL`].
type Open = [Option<(u64, Taken)>; 3];

/// Periods before those, of each length.
type Over = [Vec<(u64, Taken)>; 3];

/// What happened to an account in one minute since it was settled.
#[derive(Debug)]
struct Piece {
    minute: LogTime,
    opening: Decimal,
    /// When it was first touched, from the beginning of the minute.
    from: u64,
    taken: Taken,
}

impl Piece {
    fn new(time: LogTime, opening: Decimal, taken: Decimal) -> Self {
        let from = time % Period::Minute.length();
        let mut all = Taken { opening, peak: opening, last: opening, area: Decimal::ZERO, until: from };
        all.change(from, taken);
        Self { minute: time - from, opening, from, taken: all }
    }
}

/// What happened to an account since it was settled.
#[derive(Debug, Default)]
struct Minutes {
    /// What it began with, when that changed nothing.
    found: Option<Head>,
    pieces: Vec<Piece>,
}

impl Tally for Minutes {
    /// What is taken, and by how much that changed.
    type Note = (Decimal, Decimal);

    #[inline(always)]
    fn write(bytes: &mut Writer<'_>, (taken, change): Self::Note) {
        bytes.compact(taken);
        bytes.compact(change);
    }

    #[inline(always)]
    fn read(bytes: &mut Fields<'_>) -> Result<Self::Note, Corrupt> {
        Ok((bytes.compact()?, bytes.compact()?))
    }

    #[inline(always)]
    fn add(&mut self, at: LogTime, (taken, change): Self::Note) {
        match self.pieces.last_mut() {
            // A policy that changes takes nothing.
            None if change.is_zero() => _ = self.found.get_or_insert(Head { at, taken }),
            Some(_) if change.is_zero() => {}
            Some(piece) if at - piece.minute < Period::Minute.length() => {
                piece.taken.change(at - piece.minute, taken);
            }
            _ => self.pieces.push(Piece::new(at, taken.saturating_sub(change), taken)),
        }
    }
}

impl Minutes {
    /// What becomes of what is written of the account, with the periods that are over then; `None` when it stays.
    fn after(mut self, written: Option<(Head, Open)>) -> Option<(Head, Open, Over)> {
        // It was taken before the first event that was folded.
        if let (None, Some(Head { at, taken })) = (written, self.found) {
            self.pieces.insert(0, Piece::new(at, taken, taken));
        }
        let last = self.pieces.last()?;
        let mut open = written.map(|(_, open)| open).unwrap_or_default();
        let over = go_on(&mut open, &self.pieces);
        Some((Head { at: last.minute + last.taken.until, taken: last.taken.last }, open, over))
    }
}

/// The fold. Only minutes are counted event by event; hours and days are made of them.
#[derive(Debug, Default)]
pub struct Usage {
    backlog: Backlog<Minutes>,
    /// What happened at `now`, and is not in the backlog yet.
    slopes: Slopes,
    now: LogTime,
    /// The oldest segments that are kept.
    dropped: BTreeMap<Period, u64>,
    retention: Retention,
}

/// Goes on with what happened in some minutes, and gives the periods that are over with that.
fn go_on(open: &mut Open, pieces: &[Piece]) -> Over {
    let mut over: Over = Default::default();
    for ((period, open), over) in Period::ALL.into_iter().zip(open).zip(&mut over) {
        for piece in pieces {
            let number = piece.minute / period.length();
            if open.is_none_or(|(last, _)| last != number) {
                let opening = piece.opening;
                let taken = Taken { opening, peak: opening, last: opening, area: Decimal::ZERO, until: 0 };
                over.extend(open.replace((number, taken)));
            }
            let (_, taken) = open.as_mut().expect("one is open now");
            taken.go_on(piece.minute - number * period.length(), piece);
        }
    }
    over
}

/// Writes periods that are over.
fn put_over(
    batch: &mut ViewBatch<'_>,
    account: Account,
    (period, oldest): (Period, u64),
    over: &[(u64, Taken)],
) {
    for together in over.chunk_by(|one, next| one.0 / period.per_segment() == next.0 / period.per_segment()) {
        let (number, taken) = &together[0];
        let segment = number / period.per_segment();
        // Others would be dropped at once.
        if segment >= oldest {
            let mut key = segment_key(period, segment, account);
            key.push(place_in(period, *number));
            batch.put_fields(&key, |fields| {
                write_period(fields, *number, taken);
                for (number, taken) in &together[1..] {
                    fields.message(LATER, |fields| write_period(fields, *number, taken));
                }
            });
        }
    }
}

/// Which of its segment a period is.
fn place_in(period: Period, number: u64) -> u8 {
    u8::try_from(number % period.per_segment()).expect("a segment has few periods")
}

impl Usage {
    pub(crate) fn keeping(retention: Retention) -> Self {
        Self { retention, ..Self::default() }
    }

    fn end_slopes(&mut self) {
        self.slopes.end(|account, note| self.backlog.note(account, self.now, note));
    }
}

impl Projection for Usage {
    fn about(&self) -> About {
        ABOUT
    }

    fn load(&mut self, views: &Views<'_>) -> Result<(), ProjectionError> {
        *self = Self { backlog: Backlog::load(views)?, ..Self::keeping(self.retention) };
        Ok(())
    }

    fn records(&self) -> usize {
        self.backlog.records()
    }

    fn fold(&mut self, _: &Views<'_>, event: &Folded<'_>) -> Result<(), ProjectionError> {
        if event.time != self.now {
            self.end_slopes();
            self.now = event.time;
        }
        let left_out = usize::from(planted(Bug::UsageMissesLevel));
        let mut note = |account, note| self.backlog.note(account, event.time, note);
        for (position, touched) in event.touched.iter().enumerate().skip(left_out) {
            let taken = together(touched.used, touched.held);
            let change = together(touched.used_change, touched.held_change);
            // Of most quotas nothing is ever taken: there is nothing to tell of them.
            if !taken.is_zero() || !change.is_zero() {
                let is_above = position + 1 < event.touched.len();
                self.slopes.add((touched.scope, touched.resource), (taken, change), is_above, &mut note);
            }
        }
        Ok(())
    }

    fn write(&mut self, views: &Views<'_>, batch: &mut ViewBatch<'_>) -> Result<(), ProjectionError> {
        self.end_slopes();
        let oldest = self.retention.enforce(views, batch, self.now)?;
        self.backlog.write(views, batch, |batch, accounts| {
            let keys: Vec<_> = accounts.iter().map(|(account, _)| head_key(*account)).collect();
            let written = views.get_all(keys.iter().map(<[u8; 9]>::as_slice))?;
            for ((account, minutes), written) in accounts.into_iter().zip(written) {
                let written = written.as_deref().map(decode_head).transpose()?;
                let Some((head, open, over)) = minutes.after(written) else { continue };
                for (period, over) in Period::ALL.into_iter().zip(over) {
                    put_over(batch, account, (period, oldest[period.position()]), &over);
                }
                batch.put_fields(&head_key(account), |fields| write_head(fields, &head, &open));
            }
            Ok(())
        })?;
        for period in Period::ALL {
            let oldest = oldest[period.position()];
            // Once for each that is dropped: removing a range costs reads that come later.
            if self.dropped.insert(period, oldest) != Some(oldest) && oldest > 0 {
                let from = segment_key(period, 0, (0, 0));
                batch.delete_range(&from, &segment_key(period, oldest, (0, 0)));
            }
        }
        Ok(())
    }
}

/// The fields of a `UsageHead`.
fn write_head(fields: &mut Writer<'_>, head: &Head, open: &Open) {
    fields.number(1, head.at);
    fields.decimal(2, head.taken);
    for (field, open) in (4..).zip(open) {
        if let Some((number, taken)) = open {
            fields.message(field, |fields| write_period(fields, *number, taken));
        }
    }
}

/// The fields of a `UsagePeriod`.
fn write_period(fields: &mut Writer<'_>, number: u64, taken: &Taken) {
    fields.number(1, number);
    fields.decimal(2, taken.opening);
    fields.decimal(3, taken.peak);
    fields.decimal(4, taken.last);
    fields.decimal(5, taken.area);
    fields.number(6, taken.until);
}

fn decode_period(message: &[u8]) -> Result<(u64, Taken), Corrupt> {
    let (mut number, mut amounts, mut until) = (0, [None; 4], 0);
    let mut fields = Fields::new(WHAT, message);
    while let Some(field) = fields.next()? {
        match field {
            1 => number = fields.number()?,
            2..=5 => amounts[field as usize - 2] = Some(fields.decimal()?),
            6 => until = fields.number()?,
            _ => {}
        }
    }
    let [Some(opening), Some(peak), Some(last), Some(area)] = amounts else { return Err(incomplete()) };
    Ok((number, Taken { opening, peak, last, area, until }))
}

fn decode_head(record: &[u8]) -> Result<(Head, Open), Corrupt> {
    let (mut at, mut amounts, mut open) = (0, [None; 2], Open::default());
    let mut fields = Fields::new(WHAT, local::payload(WHAT, record)?);
    while let Some(field) = fields.next()? {
        match field {
            1 => at = fields.number()?,
            2..=3 => amounts[field as usize - 2] = Some(fields.decimal()?),
            4..=6 => open[field as usize - 4] = Some(decode_period(fields.bytes()?)?),
            _ => {}
        }
    }
    let [Some(taken), more] = amounts else { return Err(incomplete()) };
    Ok((Head { at, taken: together(taken, more.unwrap_or_default()) }, open))
}

#[cold]
fn incomplete() -> Corrupt {
    Corrupt::new(WHAT, "it lacks an amount")
}

fn read_head(views: &Views<'_>, account: Account) -> Result<Option<(Head, Open)>, ProjectionError> {
    Ok(views.get(&head_key(account))?.as_deref().map(decode_head).transpose()?)
}

fn read_segment(
    views: &Views<'_>,
    period: Period,
    segment: u64,
    account: Account,
) -> Result<Periods, ProjectionError> {
    let key = segment_key(period, segment, account);
    let mut periods = Periods::new();
    views.try_scan(&key, &[&key[..], &[u8::MAX]].concat(), |_, record| {
        let message = local::payload(WHAT, record)?;
        periods.extend([decode_period(message)?]);
        let mut fields = Fields::new(WHAT, message);
        while let Some(field) = fields.next()? {
            if field == LATER {
                periods.extend([decode_period(fields.bytes()?)?]);
            }
        }
        Ok(true)
    })?;
    Ok(periods)
}
