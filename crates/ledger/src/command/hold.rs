//! Reservations, and the checks of lines.

use std::collections::BTreeSet;
use std::sync::Arc;

use rust_decimal::Decimal;

use super::{JobRequest, check_duration, check_overdraft};
use crate::hold::{BookingId, HoldFlags, Tags};
use crate::pool::Scheduling;
use crate::value::{MAX_AMOUNT, check_text};
use crate::{Labels, Malformed, Name, Path};

/// Most lines of one reservation.
pub const MAX_LINES: usize = 64;

/// How strictly a reservation is meant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Mode {
    /// Everything that is asked for, or nothing.
    #[default]
    Strict,
    /// What fits, in the order of the lines, each down to its minimum; or nothing.
    Partial,
    /// Over the limits if need be; recorded as forced.
    Force,
    /// Everything, even over the limits, if the minimums fit; or nothing.
    Overdraft,
}

/// Takes lines at every scope of their paths.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reserve {
    /// Shared by all requests that ask for the same.
    lines: Arc<[Line]>,
    /// How strictly it is meant.
    pub mode: Mode,
    /// Whether it is final at once: an allocation in one step.
    pub commit: bool,
    /// How long it lives; the quotas may set a default.
    pub ttl_ms: Option<u64>,
    /// To find it by.
    pub tags: Option<Arc<Tags>>,
    pub flags: HoldFlags,
    pub cost: Option<Box<Decimal>>,
    /// In the overdraft mode, if it is less than `cost`.
    pub minimum_cost: Option<Box<Decimal>>,
    /// In the overdraft mode: the resources whose lines count only under a quota.
    pub optional: Vec<Name>,
    pub job: Option<Box<JobRequest>>,
    pub scheduling: Scheduling,
    /// How long it may wait in the queue.
    pub wait_ms: Option<u64>,
    /// The booking that it draws on.
    pub booking: Option<BookingId>,
}

/// One part of a reservation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Line {
    /// Where; all ancestors are charged too.
    pub scope: Path,
    /// What.
    pub resource: Name,
    /// How much; over 0, at most 10^18.
    pub amount: Decimal,
    /// The least that must fit, in the partial or the overdraft mode; the whole amount when absent.
    pub minimum: Option<Decimal>,
    /// The sequence the quota of this line must have.
    pub if_sequence: Option<u64>,
}

impl Reserve {
    /// A strict reservation that lives until it is resolved.
    pub fn new(lines: Vec<Line>) -> Result<Self, Malformed> {
        Self::with(lines, Mode::Strict, false, None, None)
    }

    /// Checks a reservation: 1 to 64 lines of one tree, amounts in range, and that what is asked
    /// for makes sense together.
    pub fn with(
        lines: impl Into<Arc<[Line]>>,
        mode: Mode,
        commit: bool,
        ttl_ms: Option<u64>,
        tags: Option<Arc<Tags>>,
    ) -> Result<Self, Malformed> {
        let mut lines = lines.into();
        check_count(lines.len())?;
        for (position, line) in lines.iter().enumerate() {
            let field = |name: &str| format!("lines[{position}].{name}");
            check_amount(line.amount).map_err(|problem| Malformed::new(field("amount"), problem))?;
            if position > 0 && line.scope.tree() != lines[0].scope.tree() {
                return Err(Malformed::new(
                    field("scope"),
                    format!(
                        "is in tree {:?}; all lines must be in {:?}",
                        line.scope.tree(),
                        lines[0].scope.tree()
                    ),
                ));
            }
            let Some(minimum) = line.minimum else { continue };
            let malformed = |problem: &str| Err(Malformed::new(field("minimum"), problem));
            if !matches!(mode, Mode::Partial | Mode::Overdraft) {
                return malformed("is for reservations of mode PARTIAL or OVERDRAFT");
            }
            if let Err(problem) = check_amount(minimum) {
                return malformed(problem);
            }
            if minimum > line.amount {
                return malformed("is more than the amount");
            }
        }
        if let Some(ttl) = ttl_ms {
            check_duration("ttl_ms", ttl)?;
            if commit {
                return Err(Malformed::new("ttl_ms", "is for holds; what is committed does not expire"));
            }
        }
        if mode == Mode::Overdraft {
            check_overdraft(&lines, ttl_ms)?;
        }
        // Most ask for whole numbers, which are written in one way only.
        if lines.iter().any(|line| line.amount.scale() > 0 || line.minimum.is_some()) {
            for line in Arc::make_mut(&mut lines) {
                line.amount = line.amount.normalize();
                // A minimum that is the amount says nothing.
                line.minimum =
                    line.minimum.map(|least| least.normalize()).filter(|least| *least != line.amount);
            }
        }
        let tags = tags.filter(|tags| **tags != Tags::default());
        Ok(Self {
            lines,
            mode,
            commit,
            ttl_ms,
            tags,
            flags: HoldFlags::default(),
            cost: None,
            minimum_cost: None,
            optional: Vec::new(),
            job: None,
            scheduling: Scheduling::default(),
            wait_ms: None,
            booking: None,
        })
    }

    #[must_use]
    pub fn with_flags(self, flags: HoldFlags) -> Self {
        Self { flags, ..self }
    }

    pub fn with_scheduling(self, scheduling: Scheduling, wait_ms: Option<u64>) -> Result<Self, Malformed> {
        if scheduling.confirm_release && !scheduling.preemptible {
            return Err(Malformed::new("confirm_release", "is for a preemptible hold"));
        }
        if let Some(wait_ms) = wait_ms {
            check_duration("wait_ms", wait_ms)?;
            let is_conditional = self.lines.iter().any(|line| line.if_sequence.is_some());
            if matches!(self.mode, Mode::Partial | Mode::Force) || is_conditional {
                let problem = "is for a reservation that is not partial, forced or conditional";
                return Err(Malformed::new("wait_ms", problem));
            }
        }
        Ok(Self { scheduling, wait_ms, ..self })
    }

    pub fn drawing_on(self, booking: BookingId) -> Result<Self, Malformed> {
        if self.scheduling.preemptible {
            return Err(Malformed::new("booking_id", "is for a reservation that is not preemptible"));
        }
        if self.choices().nth(1).is_some() {
            return Err(Malformed::new("alternatives", "do not go with a booking or a lease"));
        }
        Ok(Self { booking: Some(booking), ..self })
    }

    /// Whether it waits, draws on a booking, has a priority or is preemptible.
    #[inline]
    pub fn is_scheduled(&self) -> bool {
        self.wait_ms.is_some() || self.booking.is_some() || self.scheduling != Scheduling::default()
    }

    pub(crate) fn drop_sequences(&mut self) {
        Arc::make_mut(&mut self.lines).iter_mut().for_each(|line| line.if_sequence = None);
    }

    /// Keeps some of its lines, which must not be none.
    pub(crate) fn with_lines(&self, lines: &[Line]) -> Self {
        Self { lines: lines.into(), ..self.clone() }
    }

    /// Asks for no more than a partial grant gave each line.
    pub(crate) fn cut_to(&mut self, granted: &[Decimal]) {
        for (line, amount) in Arc::make_mut(&mut self.lines).iter_mut().zip(granted) {
            line.amount = *amount;
        }
    }

    /// What is asked for.
    pub fn lines(&self) -> &[Line] {
        &self.lines
    }
}

impl Tags {
    /// Checks what a client attaches to a hold; "" says nothing.
    pub fn new(job: &str, consumer: &str, labels: Labels) -> Result<Self, Malformed> {
        let text = |field: &str, text: &str| -> Result<Option<Arc<str>>, Malformed> {
            check_text(text).map_err(|problem| Malformed::new(field, problem))?;
            Ok((!text.is_empty()).then(|| text.into()))
        };
        Ok(Self { job: text("job", job)?, consumer: text("consumer", consumer)?, labels })
    }
}

/// How much of one (scope, resource) of a hold is meant.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct HoldAmount {
    /// Where, as reserved.
    pub scope: Path,
    /// What.
    pub resource: Name,
    /// How much; over 0, at most 10^18.
    pub amount: Decimal,
}

pub(super) fn check_count(lines: usize) -> Result<(), Malformed> {
    if lines == 0 || lines > MAX_LINES {
        return Err(Malformed::new("lines", format!("has {lines}; 1 to {MAX_LINES} are allowed")));
    }
    Ok(())
}

pub(super) fn check_lines(lines: Vec<HoldAmount>) -> Result<Vec<HoldAmount>, Malformed> {
    check_lines_by(lines, check_amount)
}

/// Lines of a hold are told apart by scope and resource, so none may be named twice.
pub(super) fn check_lines_by(
    mut lines: Vec<HoldAmount>,
    check_amount: fn(Decimal) -> Result<(), &'static str>,
) -> Result<Vec<HoldAmount>, Malformed> {
    if !lines.is_empty() {
        check_count(lines.len())?;
    }
    let mut seen = BTreeSet::new();
    for (position, line) in lines.iter().enumerate() {
        check_amount(line.amount)
            .map_err(|problem| Malformed::new(format!("lines[{position}].amount"), problem))?;
        if lines.len() > 1 && !seen.insert((&line.scope, &line.resource)) {
            return Err(Malformed::new(
                format!("lines[{position}]"),
                format!("names {} of {} a second time", line.resource, line.scope),
            ));
        }
    }
    for line in &mut lines {
        line.amount = line.amount.normalize();
    }
    Ok(lines)
}

pub(super) fn check_amount_or_zero(amount: Decimal) -> Result<(), &'static str> {
    if amount.is_zero() { Ok(()) } else { check_amount(amount) }
}

pub(super) fn check_amount(amount: Decimal) -> Result<(), &'static str> {
    if amount.is_zero() {
        Err("is zero; it must be more")
    } else if amount.is_sign_negative() {
        Err("is negative; it must be more than zero")
    } else if amount > MAX_AMOUNT {
        Err("is over 10^18")
    } else {
        Ok(())
    }
}

/// At least one line, and all of one tree.
pub(super) fn check_lines_of_tree(lines: Vec<HoldAmount>) -> Result<Vec<HoldAmount>, Malformed> {
    check_count(lines.len())?;
    let tree = lines[0].scope.tree();
    if let Some(position) = lines.iter().position(|line| line.scope.tree() != tree) {
        let problem = format!("is in tree {:?}; all lines must be in {tree:?}", lines[position].scope.tree());
        return Err(Malformed::new(format!("lines[{position}].scope"), problem));
    }
    check_lines(lines)
}
