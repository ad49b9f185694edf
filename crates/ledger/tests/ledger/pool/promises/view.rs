//! The terms of the promises, computed from rows alone.

use quorate_ledger::pool::Earmark;
use quorate_ledger::{LogTime, State};

use super::super::model::{Job, Model, Place};
use super::super::{RESOURCES, resource_id};

pub struct View {
    pub model: Model,
    /// The undrawn part of each booking, `since` its opening.
    pub bookings: Vec<Job>,
    /// Each alternative of each waiter.
    pub choices: Vec<Job>,
    lasting: Vec<Job>,
}

/// Places alternate between the resources.
pub fn resource(place: Place) -> usize {
    place % RESOURCES.len()
}

impl View {
    pub fn of(state: &State, now: LogTime) -> Self {
        let model = Model::of(state, &RESOURCES.map(|name| resource_id(state, name)), now);
        let bookings = state.bookings_from(0).map(|booking| {
            let lines = booking.lines.iter().zip(state.drawn(booking));
            let lines = lines.filter_map(|(it, drawn)| {
                Some((model.place(it.scope, it.resource)?, it.amount.units() - drawn.units()))
            });
            Job { lines: lines.collect(), is_firm: true, since: booking.windows[0].start, ..Job::default() }
        });
        let choices = state.waiters_from(0).zip(&model.waiters).flat_map(|(row, job)| {
            row.choices().iter().map(|lines| Job { lines: model.lines(lines), ..job.clone() })
        });
        let lasting = model.holds.iter().filter(|hold| state.hold_flags(hold.id).lasting).cloned();
        Self { bookings: bookings.collect(), choices: choices.collect(), lasting: lasting.collect(), model }
    }

    pub fn loads<'a>(&self, jobs: impl IntoIterator<Item = &'a Job>) -> Vec<i128> {
        self.model.loads(jobs, |node| node.kept)
    }

    pub fn firm_loads<'a>(&self, jobs: impl IntoIterator<Item = &'a Job>) -> Vec<i128> {
        self.model.loads(jobs, |node| node.guarantee)
    }

    /// Holds without a notice, and claimants.
    pub fn admitted(&self) -> impl Iterator<Item = &Job> {
        let claimants = self.model.waiters.iter().filter(|it| it.is_claimant());
        self.model.holds.iter().filter(|hold| !hold.is_victim).chain(claimants)
    }

    pub fn firm(&self) -> impl Iterator<Item = &Job> {
        self.admitted().filter(|it| it.is_firm)
    }

    pub fn heads(&self) -> impl Iterator<Item = &Job> {
        self.model.waiters.iter().filter(|it| it.earmark == Some(Earmark::Head))
    }

    pub fn fits(&self, job: &Job, loads: &[i128]) -> bool {
        self.model.over_ceilings(job, loads).is_empty()
    }

    /// By resource: holds and waiters would exceed a limit, or it blocks a firm waiter.
    pub fn contended(&self) -> [bool; 2] {
        let (mut contended, model) = ([false; 2], &self.model);
        let wanted = self.loads(model.holds.iter().chain(&self.bookings).chain(&self.choices));
        for waiter in &self.choices {
            model
                .over_ceilings(waiter, &wanted)
                .into_iter()
                .for_each(|place| contended[resource(place)] = true);
        }
        for waiter in self.choices.iter().filter(|it| it.is_firm && !it.is_claimant()) {
            for head in self.heads().filter(|head| head.id != waiter.id).map(Some).chain([None]) {
                if waiter.lines.iter().any(|line| !contended[resource(line.0)]) {
                    let loads =
                        self.firm_loads(self.firm().chain(&self.bookings).chain(head).chain([waiter]));
                    model
                        .over_ceilings(waiter, &loads)
                        .into_iter()
                        .for_each(|place| contended[resource(place)] = true);
                }
            }
        }
        contended
    }

    /// The condition of the first promise.
    pub fn is_guaranteed(&self, waiter: &Job, contended: [bool; 2]) -> bool {
        let nodes = &self.model.nodes;
        let lines = || waiter.lines.iter().filter(|line| contended[resource(line.0)]);
        let jobs = || self.admitted().chain(&self.bookings).filter(|it| it.id != waiter.id).chain([waiter]);
        lines().all(|&(place, units)| units <= nodes[place].guarantee) && {
            let heads = || self.heads().filter(|head| head.id != waiter.id);
            let loads = self.loads(jobs().chain(heads()));
            lines().all(|&(place, _)| {
                let own_heads =
                    heads().filter(|head| waiter.is_firm && self.model.paths(head).any(|it| it == place));
                loads[place] <= nodes[place].guarantee && {
                    let firm = self.firm_loads(jobs().filter(|it| it.is_firm).chain(own_heads));
                    self.model
                        .path(place)
                        .all(|it| nodes[it].parent.is_none() || firm[it] <= nodes[it].guarantee)
                }
            })
        }
    }

    pub fn is_safe(&self, waiter: &Job) -> bool {
        self.fits(waiter, &self.firm_loads(self.lasting.iter().chain(&self.bookings).chain([waiter])))
    }

    pub fn is_at_home_of(&self, one: &Job, other: &Job) -> bool {
        self.model.scope(one.lines[0].0) == self.model.scope(other.lines[0].0)
    }

    pub fn has_top_priority(&self, waiter: &Job) -> bool {
        self.model.waiters.iter().all(|it| it.priority <= waiter.priority || !self.is_at_home_of(it, waiter))
    }

    /// The lowest place above a line that is also above a job's scope, and the line's side of it.
    pub fn side(&self, line: Place, other: &Job) -> (Place, Option<Place>) {
        let is_common = |place: &Place| {
            self.model.paths(other).any(|it| self.model.scope(it) == self.model.scope(*place))
        };
        let path = || self.model.path(line);
        (path().find(is_common).unwrap(), path().take_while(|place| !is_common(place)).last())
    }
}
