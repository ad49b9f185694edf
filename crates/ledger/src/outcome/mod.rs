//! What a client is told.

mod charging;
mod rejection;

use std::num::NonZeroU64;
use std::sync::Arc;

use rust_decimal::Decimal;

use crate::hold::BookingId;
use crate::{HoldId, LogTime, Path, Revision};

pub use self::{charging::*, rejection::*};

/// What was done, or why nothing was.
pub type Verdict = Result<Grant, Box<Rejection>>;

/// The answer to one request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// The revision of its event, the last one of several. For an id that was refused unseen, the
    /// last revision there is.
    pub revision: Revision,
    /// Whether it was decided before and this is a repeat.
    pub replayed: bool,
    /// What was decided.
    pub verdict: Verdict,
}

/// What a command did.
#[derive(Debug, Clone, Eq)]
pub struct Grant {
    /// The short answer.
    pub what: Granted,
    /// What most answers have nothing of.
    details: Option<Arc<Extras>>,
}

/// Details, notes and the charge.
type Extras = (Details, Vec<Note>, Charging);

/// Ignores notes and the charge, which are not remembered.
impl PartialEq for Grant {
    fn eq(&self, other: &Self) -> bool {
        self.what == other.what && self.details() == other.details()
    }
}

/// The short answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Granted {
    /// A hold was made or renewed.
    Hold {
        /// Which.
        hold: HoldId,
        /// When it dies, in log time.
        expires_at: Option<NonZeroU64>,
    },
    /// A quota or a template now has this version.
    Version(u64),
    /// Done, with nothing more to tell.
    Done,
    /// A booking was made. As a part of a forced change of a limit: it no longer fits.
    Booking(BookingId),
    /// The request has a place in the queue.
    Waiting {
        /// Its hold will have this id.
        hold: HoldId,
        /// When it leaves the queue, in log time.
        deadline: LogTime,
    },
    /// A lease was made or goes on. After a report, [`Details::granted`] has all that it was granted so far.
    Lease {
        /// Which.
        hold: HoldId,
        /// When it is forfeited, in log time.
        expires_at: LogTime,
        /// From the decision until then: a client has no log time to compare with.
        ttl_ms: u32,
    },
    /// A hold was made of other lines than the request's first.
    Alternative {
        /// Which.
        hold: HoldId,
        /// When it dies, in log time.
        expires_at: Option<NonZeroU64>,
        /// From 1.
        position: u8,
    },
    /// A request for more quota has this state.
    Increase(crate::tree::IncreaseId, crate::tree::IncreaseState),
}

/// What most answers have nothing of.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Details {
    /// Of a partial reservation that did not get everything: what each line got.
    pub granted: Option<Box<[Decimal]>>,
    /// Limits that were gone over, or are about to matter.
    pub warnings: Vec<Blocking>,
    /// Of a batch, a plan or a template: what each part did.
    pub parts: Vec<Grant>,
}

const NO_DETAILS: &Details = &Details { granted: None, warnings: Vec::new(), parts: Vec::new() };

impl Grant {
    /// An answer.
    pub fn new(what: Granted, details: Details) -> Self {
        Self {
            what,
            details: (details != *NO_DETAILS).then(|| Arc::new((details, Vec::new(), Charging::default()))),
        }
    }

    /// An answer without details.
    #[inline]
    pub fn plain(what: Granted) -> Self {
        Self { what, details: None }
    }

    /// Whether there is nothing more to tell.
    pub fn is_plain(&self) -> bool {
        self.details.is_none()
    }

    /// What there is to say besides the short answer.
    pub fn details(&self) -> &Details {
        self.details.as_deref().map_or(NO_DETAILS, |(details, ..)| details)
    }

    /// Without those of its parts.
    pub fn notes(&self) -> &[Note] {
        self.details.as_deref().map_or(&[], |(_, notes, _)| notes)
    }

    #[must_use]
    pub fn with_notes(self, notes: Vec<Note>) -> Self {
        if notes.is_empty() {
            return self;
        }
        Self { details: Some(Arc::new((self.details().clone(), notes, self.charging().clone()))), ..self }
    }

    /// Without that of its parts.
    pub fn charging(&self) -> &Charging {
        const NONE: &Charging = &Charging { cost: None, charge_id: None, returned: None, overdraft: None };
        self.details.as_deref().map_or(NONE, |(.., charging)| charging)
    }

    #[must_use]
    pub fn with_charging(mut self, charging: Charging) -> Self {
        if charging != Charging::default() {
            Arc::make_mut(self.details.get_or_insert_default()).2 = charging;
        }
        self
    }

    /// As it is remembered for retries.
    pub(super) fn without_notes(&self) -> Self {
        let mut details = self.details().clone();
        details.parts.iter_mut().for_each(|part| *part = part.without_notes());
        Self::new(self.what, details)
    }

    /// How many things it names, beyond one.
    pub(super) fn items(&self) -> usize {
        self.details.as_deref().map_or(0, |(details, ..)| {
            let parts: usize = details.parts.iter().map(|part| 1 + part.items()).sum();
            details.granted.as_ref().map_or(0, |granted| granted.len()) + details.warnings.len() + parts
        })
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Note {
    /// The only scope that the text reveals anything of, if any.
    pub scope: Option<Path>,
    pub text: String,
}

/// Most notes of one request.
pub(crate) const MAX_NOTES: usize = 32;
