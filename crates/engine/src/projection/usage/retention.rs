//! How long periods are kept.
//!
//! The retention is stored with the records. A reader takes a missing period for one without changes, so it must know
//! which periods were dropped instead, whether under an earlier setting or by the node that sent a snapshot.

use quorate_codec::fields::Fields;
use quorate_codec::local;
use quorate_ledger::LogTime;

use super::{Period, WHAT};
use crate::projection::ProjectionError;
use crate::projection::views::{ViewBatch, Views};

/// The least time for which minutes, hours and days are kept, in milliseconds; 0 is for ever.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention(pub [u64; 3]);

impl Default for Retention {
    /// Part of the format: it holds where none is stored.
    fn default() -> Self {
        Self([2, 90, 0].map(|days| days * Period::Day.length()))
    }
}

impl Retention {
    fn segments(self, period: Period) -> u64 {
        self.0[period.position()].div_ceil(period.length() * period.per_segment())
    }

    /// Stores it if it is new, and gives the oldest segment to keep of each period. `now` is 0 before any event.
    pub(super) fn enforce(
        self,
        views: &Views<'_>,
        batch: &mut ViewBatch<'_>,
        now: LogTime,
    ) -> Result<[u64; 3], ProjectionError> {
        let mut oldest = [0; 3];
        for period in Period::ALL {
            let (mut kept, segments) = (Kept::read(views, period)?, self.segments(period));
            if kept.segments != segments && now > 0 {
                let has_records = views.revision()?.is_some_and(|revision| revision > 0);
                kept = Kept { period, segments, floor: if has_records { kept.oldest(now) } else { 0 } };
                batch.put_fields(&key(period), |fields| {
                    fields.number(1, kept.segments);
                    fields.number(2, kept.floor);
                });
            }
            oldest[period.position()] = kept.oldest(now);
        }
        Ok(oldest)
    }
}

fn key(period: Period) -> [u8; 2] {
    [0xFE, period as u8]
}

/// The segments that a store has of one period.
#[derive(Debug, Clone, Copy)]
pub(super) struct Kept {
    period: Period,
    /// 0 is all.
    segments: u64,
    /// Those before this one were dropped under an earlier retention.
    floor: u64,
}

impl Kept {
    pub(super) fn by_default(period: Period) -> Self {
        Self { period, segments: Retention::default().segments(period), floor: 0 }
    }

    pub(super) fn read(views: &Views<'_>, period: Period) -> Result<Self, ProjectionError> {
        let Some(record) = views.get(&key(period))? else { return Ok(Self::by_default(period)) };
        let mut kept = Self { period, segments: 0, floor: 0 };
        let mut fields = Fields::new(WHAT, local::payload(WHAT, &record)?);
        while let Some(field) = fields.next()? {
            match field {
                1 => kept.segments = fields.number()?,
                2 => kept.floor = fields.number()?,
                _ => {}
            }
        }
        Ok(kept)
    }

    fn oldest(self, now: LogTime) -> u64 {
        match self.segments {
            0 => self.floor,
            segments => self.period.segment(now).saturating_sub(segments).max(self.floor),
        }
    }

    /// When the first period begins that is known at a time.
    pub(super) fn first(self, now: LogTime) -> LogTime {
        self.period.first_of(self.oldest(now)) * self.period.length()
    }
}
