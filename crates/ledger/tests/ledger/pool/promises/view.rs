//! The terms of the promises, computed from rows alone.

use quorate_ledger::pool::Earmark;
use quorate_ledger::{LogTime, Name, Scope, ScopeId, State};

use super::super::model::{Job, Model, Place};

pub struct View {
    pub model: Model,
    /// The undrawn part of each booking, `since` its opening.
    pub bookings: Vec<Job>,
    /// Each alternative of each waiter.
    pub choices: Vec<Job>,
    lasting: Vec<Job>,
    /// The scopes at and below one that shares priority. The generator makes one such team.
    team: Vec<ScopeId>,
    /// Places cycle through so many.
    resources: usize,
}

/// Three types of GPU, and the resources of their hosts.
pub const JOB_RESOURCES: [&str; 5] = ["gpu", "cpu", "a100", "l4", "mem"];

/// By resource.
type Contended = [bool; JOB_RESOURCES.len()];

impl View {
    pub fn resource(&self, place: Place) -> usize {
        place % self.resources
    }

    pub fn of(state: &State, now: LogTime) -> Self {
        let resources = Vec::from_iter(
            JOB_RESOURCES.iter().filter_map(|it| state.resource_id(&Name::parse(it).unwrap())),
        );
        let model = Model::of(state, &resources, now);
        let bookings = state.bookings_from(0).map(|booking| {
            let lines = booking.lines.iter().zip(state.drawn(booking));
            let lines = lines.filter_map(|(it, drawn)| {
                Some((model.place(it.scope, it.resource)?, it.amount.units() - drawn.units()))
            });
            Job { lines: lines.collect(), is_firm: true, since: booking.windows[0].start, ..Job::default() }
        });
        let choices = state.waiters_from(0).zip(&model.waiters).flat_map(|(row, job)| {
            row.choices().iter().map(|lines| Job { lines: model.undrawn(row, lines), ..job.clone() })
        });
        let choices = choices.filter(|it| !it.lines.is_empty());
        let lasting = model.holds.iter().filter(|hold| state.hold_flags(hold.id).lasting).cloned();
        let shares = |scope: &Scope| {
            scope
                .accounts()
                .iter()
                .filter_map(|it| it.quota.as_ref())
                .any(|it| it.policy.sharing().shared_priority)
        };
        let scopes = (0..model.nodes.len()).map(|place| model.scope(place));
        Self {
            team: scopes.filter(|scope| state.path_up(*scope).any(shares)).collect(),
            bookings: bookings.collect(),
            choices: choices.collect(),
            lasting: lasting.collect(),
            resources: resources.len(),
            model,
        }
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
    pub fn contended(&self) -> Contended {
        let (mut contended, model) = (Contended::default(), &self.model);
        let wanted = self.loads(model.holds.iter().chain(&self.bookings).chain(&self.choices));
        for waiter in &self.choices {
            model
                .over_ceilings(waiter, &wanted)
                .into_iter()
                .for_each(|place| contended[self.resource(place)] = true);
        }
        for waiter in self.choices.iter().filter(|it| it.is_firm && !it.is_claimant()) {
            for head in self.heads().filter(|head| head.id != waiter.id).map(Some).chain([None]) {
                if waiter.lines.iter().any(|line| !contended[self.resource(line.0)]) {
                    let loads =
                        self.firm_loads(self.firm().chain(&self.bookings).chain(head).chain([waiter]));
                    model
                        .over_ceilings(waiter, &loads)
                        .into_iter()
                        .for_each(|place| contended[self.resource(place)] = true);
                }
            }
        }
        contended
    }

    /// The condition of the first promise.
    pub fn is_guaranteed(&self, waiter: &Job, contended: Contended) -> bool {
        let nodes = &self.model.nodes;
        let lines = || waiter.lines.iter().filter(|line| contended[self.resource(line.0)]);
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

    pub fn shares_priority(&self, job: &Job) -> bool {
        self.team.contains(&self.model.scope(job.lines[0].0))
    }

    pub fn has_scope_of(&self, one: &Job, other: &Job) -> bool {
        self.model.scope(one.lines[0].0) == self.model.scope(other.lines[0].0)
    }

    /// Whether their priorities are compared.
    pub fn is_at_home_of(&self, one: &Job, other: &Job) -> bool {
        self.has_scope_of(one, other) || self.shares_priority(one) && self.shares_priority(other)
    }

    /// Among the waiters of its scope that ask for one of its contended resources, or all if it has none.
    pub fn has_top_priority(&self, waiter: &Job, contended: Contended) -> bool {
        let own =
            Vec::from_iter(waiter.lines.iter().map(|it| self.resource(it.0)).filter(|it| contended[*it]));
        let competes =
            |other: &Job| own.is_empty() || other.lines.iter().any(|it| own.contains(&self.resource(it.0)));
        self.choices
            .iter()
            .all(|it| it.priority <= waiter.priority || !self.is_at_home_of(it, waiter) || !competes(it))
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
