//! Usage over time: of each account the last, the highest and the average amount taken (used and held
//! together) in each minute, hour and day.
//!
//! Only periods in which something happened are kept; what was taken in those between follows from
//! them. The last ones lie with what was last taken, so that one record is written when an account is
//! touched. Those that are over stay as they are, and lie in segments: all of one time together, so that what is
//! too old goes in one piece.
//!
//! | key | value |
//! |---|---|
//! | 0; scope, 4 bytes; resource, 4 bytes | `UsageHead`: what was last taken, and the last periods; not before something was taken |
//! | period, 1 byte; segment, 8 bytes; scope, 4; resource, 4; place in the segment, 1 | `UsagePeriod` |

use std::cmp::Ordering;
use std::collections::BTreeMap;

use rust_decimal::Decimal;
use smallvec::SmallVec;

use super::About;
use super::Account;
use super::Folded;
use super::KEPT;
use super::Projection;
use super::ProjectionError;
use super::by_account::ByAccount;
use super::views::READ_TOGETHER;
use super::views::ViewBatch;
use super::views::Views;
use crate::codec::Corrupt;
use crate::codec::event::stored;
use crate::codec::fields::Fields;
use crate::codec::fields::Writer;
use crate::codec::local;
use crate::ledger::LogTime;
use crate::ledger::ResourceId;
use crate::ledger::ScopeId;
use crate::planted::Bug;
use crate::planted::planted;
use crate::store::Space;
use crate::store::StateStore;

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

/// Periods of one length.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Period {
    /// 60 of them lie together; they are kept for two days.
    Minute = 1,
    /// 24 of them lie together; they are kept for 90 days.
    Hour = 2,
    /// 32 of them lie together; they are kept for ever.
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

    /// How many segments are kept.
    fn kept(self) -> Option<u64> {
        match self {
            Self::Minute => Some(48),
            Self::Hour => Some(90),
            Self::Day => None,
        }
    }

    /// The oldest segment that is kept at a time.
    fn oldest(self, now: LogTime) -> u64 {
        self.kept().map_or(0, |kept| self.segment(now).saturating_sub(kept))
    }

    /// When the first period begins that is known at a time.
    pub fn first(self, now: LogTime) -> LogTime {
        self.first_of(self.oldest(now)) * self.length()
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

/// What was taken of an account when it was last touched.
#[derive(Debug, Clone, Copy)]
struct Head {
    at: LogTime,
    used: Decimal,
    held: Decimal,
}

impl Head {
    fn taken(&self) -> Decimal {
        // Mostly there is only one of them.
        if self.used.is_zero() { self.held } else { self.used.saturating_add(self.held) }
    }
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

/// What happened to an account in one minute since the last write.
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

/// An account that was touched lately: since the last write, or between the two before.
#[derive(Debug)]
struct Touched {
    head: Head,
    /// What is taken according to it.
    taken: Decimal,
    /// As they are written; `None` when that was not read yet. Of many accounts it never stays here.
    open: Option<Box<Open>>,
    /// Mostly one, which lies within: there may be many accounts, and each is looked at with every event of it.
    pieces: SmallVec<[Piece; 1]>,
    /// Whether it was touched since the last write.
    is_new: bool,
}

/// The fold. Only minutes are counted event by event; hours and days are made of them when they are
/// written.
#[derive(Debug, Default)]
pub struct Usage {
    touched: ByAccount<Touched>,
    /// How many pieces they have, all together: of old events, which are folded fast, each account may have many.
    pieces: usize,
    now: LogTime,
    /// The oldest segments that are kept.
    dropped: BTreeMap<Period, u64>,
}

impl Usage {
    fn touch(
        &mut self,
        views: &Views<'_>,
        time: LogTime,
        now: &stored::Touched<'_>,
    ) -> Result<(), ProjectionError> {
        let account = (now.scope, now.resource);
        let head = Head { at: time, used: now.used, held: now.held };
        let taken = head.taken();
        let touched = match self.touched.get_mut(account) {
            Some(touched) => touched,
            None => {
                let change = now.used_change.saturating_add(now.held_change);
                let (mut open, mut pieces) = (None, SmallVec::new());
                // What is written is read when more is added to it, but whether there is anything matters now.
                if change.is_zero() {
                    // Before the first event there was nothing.
                    if now.sequence == 1 && taken.is_zero() {
                        return Ok(());
                    }
                    open = read_head(views, account)?.map(|(_, open)| Box::new(open));
                    if open.is_none() {
                        // Of most quotas nothing is ever taken: there is nothing to tell of them.
                        if taken.is_zero() {
                            return Ok(());
                        }
                        self.pieces += 1;
                        pieces.push(Piece::new(time, taken, taken));
                    }
                }
                let opening = taken.saturating_sub(change);
                self.touched.add(account, Touched { head, taken: opening, open, pieces, is_new: true })
            }
        };
        touched.head = head;
        touched.is_new = true;
        let opening = std::mem::replace(&mut touched.taken, taken);
        // A policy that changes takes nothing.
        if compare(opening, taken).is_eq() {
            return Ok(());
        }
        match touched.pieces.last_mut() {
            Some(piece) if time - piece.minute < Period::Minute.length() => {
                piece.taken.change(time - piece.minute, taken);
            }
            _ => {
                self.pieces += 1;
                touched.pieces.push(Piece::new(time, opening, taken));
            }
        }
        Ok(())
    }
}

/// Goes on with what happened in some minutes, and gives the periods that are over with that.
fn go_on(open: &mut Open, pieces: &[Piece]) -> [Vec<(u64, Taken)>; 3] {
    let mut over: [Vec<(u64, Taken)>; 3] = Default::default();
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
    for (number, taken) in over {
        let segment = number / period.per_segment();
        // Others would be dropped at once.
        if segment >= oldest {
            let mut key = segment_key(period, segment, account);
            key.push(place_in(period, *number));
            batch.put_fields(&key, |fields| write_period(fields, *number, taken));
        }
    }
}

/// Which of its segment a period is.
fn place_in(period: Period, number: u64) -> u8 {
    u8::try_from(number % period.per_segment()).expect("a segment has few periods")
}

impl Projection for Usage {
    fn about(&self) -> About {
        ABOUT
    }

    fn load(&mut self, _: &Views<'_>) -> Result<(), ProjectionError> {
        *self = Self::default();
        Ok(())
    }

    fn warm(&self, events: &[Folded<'_>]) {
        self.touched.look_at(events, |touched| {
            (touched.head.at, touched.pieces.last().map(|piece| (piece.minute, piece.taken.until)))
        });
    }

    fn records(&self) -> usize {
        self.touched.len().max(self.pieces)
    }

    fn fold(&mut self, views: &Views<'_>, event: &Folded<'_>) -> Result<(), ProjectionError> {
        self.now = event.time;
        let left_out = usize::from(planted(Bug::UsageMissesLevel));
        let mut touched = event.touched.iter().skip(left_out);
        touched.try_for_each(|touched| self.touch(views, self.now, touched))
    }

    fn write(&mut self, views: &Views<'_>, batch: &mut ViewBatch<'_>) -> Result<(), ProjectionError> {
        let mut new: Vec<_> = self.touched.iter_mut().filter(|(_, touched)| touched.is_new).collect();
        // Neighbours lie together, where they are read and where they are written.
        new.sort_unstable_by_key(|(account, _)| *account);
        let stay = new.len() <= KEPT;
        for together in new.chunks_mut(READ_TOGETHER) {
            let unread = together.iter().filter(|(_, touched)| touched.open.is_none());
            let unread: Vec<_> = unread.map(|(account, _)| head_key(*account)).collect();
            let mut read = views.get_all(unread.iter().map(<[u8; 9]>::as_slice))?.into_iter();
            for (account, touched) in together {
                let mut open = match touched.open.take() {
                    Some(open) => *open,
                    None => {
                        let written = read.next().expect("it was read just now");
                        written
                            .as_deref()
                            .map(decode_head)
                            .transpose()?
                            .map(|(_, open)| open)
                            .unwrap_or_default()
                    }
                };
                for (period, over) in Period::ALL.into_iter().zip(go_on(&mut open, &touched.pieces)) {
                    put_over(batch, *account, (period, period.oldest(self.now)), &over);
                }
                touched.pieces = SmallVec::new();
                batch.put_fields(&head_key(*account), |fields| write_head(fields, &touched.head, &open));
                if stay {
                    touched.open = Some(Box::new(open));
                }
            }
        }
        self.pieces = 0;
        self.touched.forget(|touched| std::mem::take(&mut touched.is_new));
        for period in Period::ALL {
            let oldest = period.oldest(self.now);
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
    fields.decimal(2, head.used);
    fields.decimal(3, head.held);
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
    let [Some(used), Some(held)] = amounts else { return Err(incomplete()) };
    Ok((Head { at, used, held }, open))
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
    let (mut periods, mut problem) = (Periods::new(), None);
    views.scan(&key, &[&key[..], &[u8::MAX]].concat(), &mut |_, record| {
        match local::payload(WHAT, record).and_then(decode_period) {
            Ok((number, taken)) => drop(periods.insert(number, taken)),
            Err(corrupt) => problem = Some(corrupt),
        }
        problem.is_none()
    })?;
    problem.map_or(Ok(periods), |corrupt| Err(corrupt.into()))
}

/// What was taken in one period.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bucket {
    /// When it began.
    pub start: LogTime,
    /// What was taken at its end, or is now.
    pub last: Decimal,
    /// The most that was taken.
    pub peak: Decimal,
    /// Over the time that has passed of it.
    pub average: Decimal,
}

/// What was taken of an account in all periods that begin in a time, without gaps, up to now. `now` is
/// not before the last event.
pub fn series(
    store: &dyn StateStore,
    account: (ScopeId, ResourceId),
    period: Period,
    (from, to): (LogTime, LogTime),
    now: LogTime,
) -> Result<Vec<Bucket>, ProjectionError> {
    let views = Views::new(store, ABOUT);
    let account = (account.0.0, account.1.0);
    let head = read_head(&views, account)?;
    let open = head.and_then(|(_, open)| open[period.position()]);
    let length = period.length();
    // What is no longer kept is not shown.
    let first = from.max(period.first(now)) / length;
    let end = to.min(now.saturating_add(1)).div_ceil(length);
    if first >= end {
        return Ok(Vec::new());
    }
    let mut kept = Periods::new();
    let (first_segment, last_segment) = (first / period.per_segment(), end / period.per_segment());
    for segment in first_segment..=last_segment {
        kept.extend(read_segment(&views, period, segment, account)?);
    }
    // Unless it is later than all of them: then there may be segments in between.
    kept.extend(open.filter(|(number, _)| number / period.per_segment() <= last_segment));
    // What was taken before the first period: what the first one that is kept began with, or what has
    // been taken since.
    let mut taken = match kept.range(first..).next() {
        Some((_, next)) => next.opening,
        None => opening_after(&views, period, last_segment, account, head, now)?,
    };
    let mut buckets = Vec::new();
    for number in first..end {
        let start = number * length;
        let mut passed = length.min(now.saturating_sub(start).saturating_add(1));
        let (peak, area) = match kept.get(&number) {
            Some(period) => {
                taken = period.last;
                // An event may have come since `now` was looked at.
                passed = passed.max(period.until);
                (period.peak, add(period.area, period.last, passed.saturating_sub(period.until)))
            }
            None => (taken, add(Decimal::ZERO, taken, passed)),
        };
        let average = area.checked_div(Decimal::from(passed)).unwrap_or_default();
        buckets.push(Bucket { start, last: taken, peak, average });
    }
    Ok(buckets)
}

/// What was taken before everything that happened after a segment.
fn opening_after(
    views: &Views<'_>,
    period: Period,
    segment: u64,
    account: Account,
    head: Option<(Head, Open)>,
    now: LogTime,
) -> Result<Decimal, ProjectionError> {
    let Some((head, open)) = head else {
        return Ok(Decimal::ZERO);
    };
    for later in segment + 1..=period.segment(head.at.min(now)) {
        if let Some((_, taken)) = read_segment(views, period, later, account)?.first_key_value() {
            return Ok(taken.opening);
        }
    }
    match open[period.position()] {
        Some((number, taken)) if number / period.per_segment() > segment => Ok(taken.opening),
        _ => Ok(head.taken()),
    }
}
