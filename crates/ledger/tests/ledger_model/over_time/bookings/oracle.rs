//! Bookings by brute force: a command is carried out on a copy, and every hour to come is added up before and after.
//! Times are whole hours from the start of the run.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use quorate_ledger::pool::BookingEnd;

use crate::over_time::run::{Place, is_within};

pub type Lines = Vec<(Place, u64)>;

#[derive(Debug, Clone)]
pub enum Ask {
    /// `every` is the hours from one of `count` windows to the next.
    Book {
        lines: Lines,
        window: Range<u64>,
        every: u64,
        count: u64,
        lapse: Option<u64>,
    },
    Cancel {
        booking: u64,
    },
    Reserve {
        line: (Place, u64),
        ttl: Option<u64>,
        booking: Option<u64>,
        commit: bool,
        mode: Mode,
        lasting: bool,
    },
    Commit {
        hold: u64,
        close: bool,
        force: bool,
    },
    Renew {
        hold: u64,
        ttl: u64,
    },
    Resize {
        hold: u64,
        line: (Place, u64),
    },
    Release {
        hold: u64,
    },
    Limit {
        quota: Place,
        change: Change,
        force: bool,
    },
    Unschedule {
        quota: Place,
        id: u64,
        force: bool,
    },
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Mode {
    Strict,
    /// Down to 1.
    Partial,
    Force,
}

#[derive(Debug, Clone)]
pub struct Change {
    pub limit: u64,
    pub from: u64,
    /// Of an override.
    pub until: Option<u64>,
}

#[derive(Debug, PartialEq)]
pub enum Refusal {
    /// The quotas without room, and whether it is only bookings that take it.
    Denied(BTreeMap<Place, bool>),
    Unbookable {
        conflicts: BTreeMap<Place, Conflict>,
        earliest: Option<Range<u64>>,
    },
    BelowBooked(BTreeSet<u64>),
    Precondition(String),
}

#[derive(Debug, PartialEq)]
pub struct Conflict {
    pub at: u64,
    pub limit: u64,
    pub booked: u64,
    pub holds: u64,
    pub requested: u64,
    pub bookings: BTreeSet<u64>,
}

/// The bookings that a granted command breaks.
pub type Answer = Result<BTreeSet<u64>, Refusal>;

#[derive(Debug, Clone)]
pub struct Booking {
    pub lines: Lines,
    pub windows: Vec<Range<u64>>,
    lapse: Option<u64>,
    claimed: bool,
}

#[derive(Debug, Clone)]
pub struct Hold {
    pub place: Place,
    pub amount: u64,
    pub expires: Option<u64>,
    pub committed: bool,
    pub lasting: bool,
    /// On whose first window it draws.
    pub booking: Option<u64>,
}

#[derive(Debug, Clone, Default)]
pub struct Oracle {
    pub now: u64,
    /// As last set, and what is scheduled by its id.
    pub quotas: BTreeMap<Place, (u64, BTreeMap<u64, Change>)>,
    pub bookings: BTreeMap<u64, Booking>,
    pub holds: BTreeMap<u64, Hold>,
}

pub fn counts_at(line: Place, quota: Place) -> bool {
    line.1 == quota.1 && is_within(line.0, quota.0)
}

fn sum_at(lines: &Lines, quota: Place) -> u64 {
    lines.iter().filter(|line| counts_at(line.0, quota)).map(|line| line.1).sum()
}

fn precondition<T>(reason: &str) -> Result<T, Refusal> {
    Err(Refusal::Precondition(reason.into()))
}

impl Oracle {
    /// An hour passes. Returns the windows that end.
    pub fn tick(&mut self) -> Vec<(u64, BookingEnd)> {
        self.now += 1;
        let now = self.now;
        self.holds.retain(|_, hold| hold.expires != Some(now));
        for (limit, changes) in self.quotas.values_mut() {
            for change in changes.values().filter(|change| change.until.is_none() && change.from == now) {
                *limit = change.limit;
            }
            changes.retain(|_, change| change.until.unwrap_or(change.from) > now);
        }
        let mut ended = Vec::new();
        for (id, booking) in &mut self.bookings {
            let window = &booking.windows[0];
            if window.end == now {
                ended.push((*id, BookingEnd::Elapsed));
            } else if !booking.claimed && booking.lapse.is_some_and(|lapse| window.start + lapse == now) {
                ended.push((*id, BookingEnd::Lapsed));
            } else {
                continue;
            }
            booking.windows.remove(0);
            booking.claimed = false;
        }
        self.bookings.retain(|_, booking| !booking.windows.is_empty());
        ended.iter().for_each(|(id, _)| self.detach(*id));
        ended
    }

    fn detach(&mut self, booking: u64) {
        for hold in self.holds.values_mut() {
            hold.booking.take_if(|id| *id == booking);
        }
    }

    pub fn limit(&self, quota: Place, at: u64) -> u64 {
        let (limit, changes) = &self.quotas[&quota];
        let begun = changes.values().filter(|change| change.from <= at);
        let overriding = begun.clone().find(|change| change.until.is_some_and(|until| at < until));
        let last = begun.filter(|change| change.until.is_none()).max_by_key(|change| change.from);
        overriding.or(last).map_or(*limit, |change| change.limit)
    }

    fn open(&self, quota: Place, at: u64) -> impl Iterator<Item = (u64, u64)> {
        let open = self.bookings.iter().filter(move |(_, it)| it.windows.iter().any(|it| it.contains(&at)));
        open.map(move |(id, booking)| (*id, sum_at(&booking.lines, quota))).filter(|(_, amount)| *amount > 0)
    }

    fn booked(&self, quota: Place, at: u64) -> u64 {
        self.open(quota, at).map(|(_, amount)| amount).sum()
    }

    /// What holds may still take then, outside the room of the bookings that they draw on.
    fn beside(&self, quota: Place, at: u64) -> u64 {
        let is_covered = |hold: &Hold| {
            hold.booking.map(|id| &self.bookings[&id]).is_some_and(|booking| {
                at < booking.windows[0].end
                    && booking
                        .lines
                        .iter()
                        .any(|line| counts_at(hold.place, line.0) && counts_at(line.0, quota))
            })
        };
        let holds = self.holds.values().filter(|hold| counts_at(hold.place, quota) && !is_covered(hold));
        holds
            .filter(|hold| hold.lasting || hold.expires.is_none_or(|end| at < end))
            .map(|hold| hold.amount)
            .sum()
    }

    pub fn taken(&self, quota: Place) -> u64 {
        self.holds.values().filter(|hold| counts_at(hold.place, quota)).map(|hold| hold.amount).sum()
    }

    /// By how much the limit is too low for the bookings then.
    fn lack(&self, quota: Place, at: u64) -> u64 {
        match self.booked(quota, at) {
            0 => 0,
            booked => (booked + self.beside(quota, at)).saturating_sub(self.limit(quota, at)),
        }
    }

    /// From then on nothing changes.
    fn horizon(&self) -> u64 {
        let windows = self.bookings.values().flat_map(|booking| &booking.windows).map(|window| window.end);
        let changes = self.quotas.values().flat_map(|quota| quota.1.values());
        let holds = self.holds.values().filter_map(|hold| hold.expires);
        windows.chain(changes.map(|it| it.until.unwrap_or(it.from))).chain(holds).fold(self.now, u64::max)
    }

    /// The hours in which bookings lack more at a quota than they did before.
    fn worse(&self, before: &Self, quota: Place) -> impl Iterator<Item = u64> {
        (self.now..self.horizon()).filter(move |at| {
            let lack = self.lack(quota, *at);
            lack > 0 && lack > before.lack(quota, *at)
        })
    }

    /// `id` names what the command makes.
    pub fn decide(&mut self, ask: &Ask, id: u64) -> Answer {
        let mut after = self.clone();
        let answer = after.carry_out(self, ask, id);
        if answer.is_ok() {
            *self = after;
        }
        answer
    }

    fn carry_out(&mut self, before: &Self, ask: &Ask, id: u64) -> Answer {
        let now = self.now;
        match ask.clone() {
            Ask::Book { lines, window, every, count, lapse } => {
                let windows: Vec<_> =
                    (0..count).map(|nth| window.start + nth * every..window.end + nth * every).collect();
                self.check_windows(&lines, &windows)?;
                self.bookings.insert(id, Booking { lines, windows, lapse, claimed: false });
            }
            Ask::Cancel { booking } => {
                if self.bookings.remove(&booking).is_none() {
                    return precondition("UNKNOWN_BOOKING");
                }
                self.detach(booking);
            }
            Ask::Reserve { line: (place, most), ttl, booking, commit, mode, lasting } => {
                let mut expires = ttl.map(|ttl| now + ttl);
                if let Some(booking) = booking {
                    let Some(booking) = self.bookings.get_mut(&booking) else {
                        return precondition("UNKNOWN_BOOKING");
                    };
                    let Range { start, end } = booking.windows[0];
                    if now < start {
                        return precondition("BOOKING_NOT_OPEN");
                    }
                    booking.claimed = true;
                    if !lasting {
                        expires = (!commit).then_some(expires.map_or(end, |expires| expires.min(end)));
                    }
                }
                let least = if mode == Mode::Partial { 1 } else { most };
                for amount in (least..=most).rev() {
                    self.holds
                        .insert(id, Hold { place, amount, expires, committed: commit, lasting, booking });
                    match self.check_hold(before, id, mode == Mode::Force) {
                        Ok(()) => break,
                        Err(refusal) if amount == least => return Err(refusal),
                        Err(_) => {}
                    }
                }
            }
            Ask::Commit { hold, close: true, .. } | Ask::Release { hold } => {
                self.holds.remove(&hold);
            }
            Ask::Commit { hold, force, .. } => {
                self.holds.entry(hold).and_modify(|hold| (hold.committed, hold.expires) = (true, None));
                self.check_hold(before, hold, force)?;
            }
            Ask::Renew { hold, ttl } => {
                self.holds.entry(hold).and_modify(|hold| hold.expires = Some(now + ttl));
                self.check_hold(before, hold, false)?;
            }
            Ask::Resize { hold, line } => {
                self.holds.entry(hold).and_modify(|hold| hold.amount = line.1);
                self.check_hold(before, hold, false)?;
            }
            Ask::Limit { quota, change, force } => {
                let (limit, changes) = self.quotas.get_mut(&quota).unwrap();
                if change.from == now && change.until.is_none() {
                    *limit = change.limit;
                } else {
                    changes.insert(id, change);
                }
                return self.check_limit(before, quota, force);
            }
            Ask::Unschedule { quota, id, force } => {
                self.quotas.get_mut(&quota).unwrap().1.remove(&id);
                return self.check_limit(before, quota, force);
            }
        }
        Ok(BTreeSet::new())
    }

    fn check_hold(&self, before: &Self, id: u64, force: bool) -> Result<(), Refusal> {
        let hold = &self.holds[&id];
        if let Some(booking) = hold.booking {
            let line = self.bookings[&booking].lines.iter().find(|line| counts_at(hold.place, line.0));
            let drawing =
                self.holds.values().filter(|it| it.booking == hold.booking && it.place.1 == hold.place.1);
            if line.is_none_or(|line| drawing.map(|hold| hold.amount).sum::<u64>() > line.1) {
                return precondition("BOOKING_EXCEEDED");
            }
        }
        let mut blocking = BTreeMap::new();
        for quota in self.quotas.keys().copied().filter(|quota| counts_at(hold.place, *quota)) {
            if self.taken(quota) > before.taken(quota).max(self.limit(quota, self.now)) {
                blocking.insert(quota, false);
            } else if self.worse(before, quota).next().is_some() {
                blocking.insert(quota, true);
            }
        }
        if force || blocking.is_empty() { Ok(()) } else { Err(Refusal::Denied(blocking)) }
    }

    fn check_limit(&self, before: &Self, quota: Place, force: bool) -> Answer {
        let broken: BTreeSet<u64> =
            self.worse(before, quota).flat_map(|at| self.open(quota, at)).map(|(id, _)| id).collect();
        if force || broken.is_empty() { Ok(broken) } else { Err(Refusal::BelowBooked(broken)) }
    }

    fn conflict(&self, lines: &Lines, quota: Place, at: u64) -> Option<Conflict> {
        let requested = Some(sum_at(lines, quota)).filter(|amount| *amount > 0)?;
        let (limit, booked, holds) = (self.limit(quota, at), self.booked(quota, at), self.beside(quota, at));
        (booked + holds + requested > limit).then(|| {
            let bookings = self.open(quota, at).map(|(id, _)| id).collect();
            Conflict { at, limit, booked, holds, requested, bookings }
        })
    }

    fn conflicts(&self, lines: &Lines, window: &Range<u64>) -> BTreeMap<Place, Conflict> {
        let first = |quota: Place| window.clone().find_map(|at| self.conflict(lines, quota, at));
        self.quotas.keys().filter_map(|quota| Some((*quota, first(*quota)?))).collect()
    }

    fn check_windows(&self, lines: &Lines, windows: &[Range<u64>]) -> Result<(), Refusal> {
        for window in windows {
            let conflicts = self.conflicts(lines, window);
            if !conflicts.is_empty() {
                let starts = window.start..=self.horizon().max(window.start);
                let mut later = starts.map(|start| start..start + window.end - window.start);
                let earliest = later.find(|window| self.conflicts(lines, window).is_empty());
                return Err(Refusal::Unbookable { conflicts, earliest });
            }
        }
        Ok(())
    }
}
