//! The formulas of docs/internals/scheduler.md over plain lists. It reads rows, and none of the ledger's sums or indexes.

use std::cmp::Reverse;

use quorate_ledger::hold::HoldLine;
use quorate_ledger::pool::{Earmark, Waiter};
use quorate_ledger::{Amount, HoldId, LogTime, Quota, ResourceId, ScopeId, State};

/// A scope with a resource: the position of a node.
pub type Place = usize;

pub type Line = (Place, i128);

#[derive(Default)]
pub struct Node {
    pub key: Option<(ScopeId, ResourceId)>,
    pub parent: Option<Place>,
    pub guarantee: i128,
    pub kept: i128,
    pub is_enforced: bool,
    pub ceiling: Option<i128>,
    /// The ceiling of firm holds.
    pub assured: Option<i128>,
    /// It has the topmost limit, and no guarantee.
    is_topmost: bool,
}

/// A hold or a waiter.
#[derive(Debug, Clone, Default)]
pub struct Job {
    pub id: HoldId,
    pub lines: Vec<Line>,
    pub priority: i32,
    pub is_firm: bool,
    pub is_victim: bool,
    pub earmark: Option<Earmark>,
    pub since: LogTime,
}

impl Job {
    pub fn is_claimant(&self) -> bool {
        self.earmark.is_some_and(|earmark| earmark != Earmark::Head)
    }
}

#[derive(Default)]
pub struct Model {
    /// Parents first. Each resource has a tree of its own.
    pub nodes: Vec<Node>,
    pub holds: Vec<Job>,
    pub waiters: Vec<Job>,
}

fn node(quota: &Quota, now: LogTime) -> Node {
    let (sharing, terms, is_enforced) = (quota.policy.sharing(), quota.policy.terms(), quota.is_enforced());
    let guarantee = sharing.guarantee.map_or(0, Amount::units);
    let limits =
        [quota.effective(), quota.policy.effective(), terms.soft.filter(|_| terms.grace_ms.is_some())];
    Node {
        guarantee,
        kept: (guarantee - sharing.lend.map_or(guarantee, Amount::units)).max(0),
        is_enforced,
        ceiling: quota.ceiling(now).filter(|_| is_enforced).map(|ceiling| ceiling.amount.units()),
        assured: limits.into_iter().flatten().min().filter(|_| is_enforced).map(Amount::units),
        is_topmost: sharing.guarantee.is_none(),
        ..Node::default()
    }
}

impl Model {
    pub fn of(state: &State, resources: &[ResourceId], now: LogTime) -> Self {
        let mut model = Self::default();
        for scope in state.subtree(state.trees().next().unwrap().id) {
            for &resource in resources {
                let mut node = scope.quota(resource).map(|quota| node(quota, now)).unwrap_or_default();
                node.key = Some((scope.id, resource));
                node.parent = scope.parent.and_then(|parent| model.place(parent, resource));
                let mut above = state.path_up(scope.id).skip(1).filter_map(|above| above.quota(resource));
                node.is_topmost = node.is_topmost && above.all(|quota| quota.policy.effective().is_none());
                model.nodes.push(node);
            }
        }
        for hold in state.live_holds_from(0) {
            let terms = state.preemptible(hold.id);
            model.holds.push(Job {
                id: hold.id,
                lines: model.lines(&hold.lines),
                priority: terms.map_or(0, |terms| terms.priority),
                is_firm: terms.is_none(),
                is_victim: terms.is_some_and(|terms| terms.notice.is_some()),
                earmark: None,
                since: hold.created_at,
            });
        }
        for waiter in state.waiters_from(0) {
            model.waiters.push(Job {
                id: waiter.id,
                lines: model.undrawn(waiter, &waiter.lines),
                priority: waiter.terms.scheduling.priority,
                is_firm: !waiter.terms.scheduling.preemptible,
                earmark: waiter.earmark,
                ..Job::default()
            });
        }
        model
    }

    pub fn place(&self, scope: ScopeId, resource: ResourceId) -> Option<Place> {
        self.nodes.iter().position(|node| node.key == Some((scope, resource)))
    }

    pub fn lines(&self, lines: &[HoldLine]) -> Vec<Line> {
        lines
            .iter()
            .filter_map(|line| Some((self.place(line.scope, line.resource)?, line.live().units())))
            .collect()
    }

    /// A booking has the room of the lines that a waiter draws.
    pub fn undrawn(&self, waiter: &Waiter, lines: &[HoldLine]) -> Vec<Line> {
        let drawn = waiter.terms.draw.map_or(0, |draw| draw.lines);
        let undrawn = lines.iter().enumerate().filter(|(position, _)| drawn >> position & 1 == 0);
        self.lines(&Vec::from_iter(undrawn.map(|(_, line)| *line)))
    }

    pub fn waiter(&self, id: HoldId) -> &Job {
        self.waiters.iter().find(|waiter| waiter.id == id).unwrap()
    }

    pub fn path(&self, place: Place) -> impl Iterator<Item = Place> {
        std::iter::successors(Some(place), |place| self.nodes[*place].parent)
    }

    pub fn paths(&self, job: &Job) -> impl Iterator<Item = Place> {
        job.lines.iter().flat_map(|line| self.path(line.0))
    }

    pub fn scope(&self, place: Place) -> ScopeId {
        self.nodes[place].key.unwrap().0
    }

    pub fn loads<'a>(&self, jobs: impl IntoIterator<Item = &'a Job>, floor: fn(&Node) -> i128) -> Vec<i128> {
        let mut loads = vec![0; self.nodes.len()];
        jobs.into_iter().flat_map(|job| &job.lines).for_each(|(place, units)| loads[*place] += units);
        for (place, node) in self.nodes.iter().enumerate().rev() {
            if let Some(parent) = node.parent {
                loads[parent] += loads[place].max(floor(node));
            }
        }
        loads
    }

    pub fn sums<'a>(&self, jobs: impl IntoIterator<Item = &'a Job>) -> Vec<i128> {
        self.loads(jobs, |_| 0)
    }

    pub fn promised(&self) -> Vec<i128> {
        self.loads([], |node| node.guarantee)
    }

    pub fn firm_loads(&self, with: Option<&Job>) -> Vec<i128> {
        self.loads(self.holds.iter().chain(with).filter(|job| job.is_firm), |node| node.guarantee)
    }

    /// With a waiter and all claimants, and without any victim.
    pub fn projected(&self, waiter: &Job, victims: &[HoldId]) -> Vec<i128> {
        let staying = self.holds.iter().filter(|hold| !hold.is_victim && !victims.contains(&hold.id));
        let claimants = self.waiters.iter().filter(|other| other.is_claimant() && other.id != waiter.id);
        self.loads(staying.chain(claimants).chain([waiter]), |node| node.kept)
    }

    fn is_shared(&self, place: Place) -> bool {
        self.promised()[self.path(place).last().unwrap()] > 0
    }

    pub fn over_ceilings(&self, job: &Job, loads: &[i128]) -> Vec<Place> {
        self.paths(job)
            .filter(|place| self.nodes[*place].ceiling.is_some_and(|ceiling| loads[*place] > ceiling))
            .collect()
    }

    /// Apart from earmarks, bookings and limits to come.
    pub fn admits(&self, job: &Job) -> bool {
        let leaves_guarantees = || {
            let (promised, before, after) =
                (self.promised(), self.firm_loads(None), self.firm_loads(Some(job)));
            self.paths(job)
                .filter(|place| promised[*place] > 0 && after[*place] > before[*place])
                .all(|place| self.nodes[place].assured.is_none_or(|assured| after[place] <= assured))
        };
        self.over_ceilings(job, &self.loads(self.holds.iter().chain([job]), |node| node.kept)).is_empty()
            && (!job.is_firm || leaves_guarantees())
    }

    /// The deepest scope that entitles each shared line.
    pub fn anchors(&self, waiter: &Job) -> Option<Vec<Place>> {
        let loads = self.projected(waiter, &[]);
        let head = self.sums(
            self.waiters.iter().filter(|other| other.earmark == Some(Earmark::Head) && other.id != waiter.id),
        );
        let is_within = |place: Place| {
            let node = &self.nodes[place];
            let ahead = if head[place] <= node.guarantee { head[place] } else { 0 };
            node.parent.is_some() && node.is_enforced && loads[place] + ahead <= node.guarantee
        };
        let shared: Vec<_> =
            waiter.lines.iter().map(|line| line.0).filter(|place| self.is_shared(*place)).collect();
        let entitles = |scope: &ScopeId| {
            shared
                .iter()
                .flat_map(|line| self.path(*line))
                .filter(|place| self.scope(*place) == *scope)
                .all(is_within)
        };
        shared.first()?;
        shared.iter().map(|line| self.path(*line).find(|place| entitles(&self.scope(*place)))).collect()
    }

    /// The places at which these victims, each with whether priority chose it, leave a waiter too little room.
    fn short(&self, waiter: &Job, victims: &[(HoldId, bool)]) -> Vec<Place> {
        let loads = self.projected(waiter, &Vec::from_iter(victims.iter().map(|victim| victim.0)));
        let mut short = self.over_ceilings(waiter, &loads);
        if victims.iter().any(|victim| victim.1) {
            let before = self.projected(&Job::default(), &[]);
            short.extend(waiter.lines.iter().map(|line| line.0).filter(|&place| {
                let node = &self.nodes[place];
                let guarantee = node.assured.filter(|_| node.is_topmost).unwrap_or(node.guarantee);
                self.is_shared(place) && loads[place] > before[place].max(guarantee)
            }));
        }
        short
    }

    /// In the order of their choice; `None` if all candidates together do not suffice.
    pub fn victims(&self, waiter: &Job) -> Option<Vec<HoldId>> {
        let (anchors, own) = (self.anchors(waiter), Vec::from_iter(self.paths(waiter)));
        let has_one_scope =
            waiter.lines.iter().all(|line| self.scope(line.0) == self.scope(waiter.lines[0].0));
        let mut victims: Vec<(HoldId, bool)> = Vec::new();
        while let short @ [_, ..] = &self.short(waiter, &victims)[..] {
            let chosen = Vec::from_iter(victims.iter().map(|victim| victim.0));
            let loads = self.projected(waiter, &chosen);
            let rank = |hold: &Job, place: Place| {
                let mut side = self.path(place).take_while(|above| !own.contains(above));
                let is_reclaimable = anchors.as_ref().is_some_and(|anchors| {
                    let is_below = |place: Place, top: Place| self.path(place).any(|above| above == top);
                    let lines =
                        || waiter.lines.iter().map(|line| line.0).filter(|line| self.is_shared(*line));
                    let yields_to = |full: Place| {
                        let mut inner = lines().zip(anchors).filter(|(line, _)| is_below(*line, full));
                        inner.all(|(_, anchor)| is_below(*anchor, full) && !is_below(place, *anchor))
                    };
                    self.path(place).filter(|above| short.contains(above)).any(yields_to)
                        && side.all(|above| loads[above] > self.nodes[above].guarantee)
                        && self.is_shared(place)
                });
                let is_outranked = has_one_scope
                    && hold.priority < waiter.priority
                    && waiter.lines.iter().any(|line| line.0 == place);
                ((is_reclaimable || is_outranked) && self.path(place).any(|above| short.contains(&above)))
                    .then_some((!is_reclaimable, hold.priority, Reverse((hold.since, hold.id))))
            };
            let candidates = self
                .holds
                .iter()
                .filter(|hold| !hold.is_firm && !hold.is_victim && !chosen.contains(&hold.id));
            let ranks = candidates.flat_map(|hold| hold.lines.iter().filter_map(|line| rank(hold, line.0)));
            let (by_priority, _, Reverse((_, id))) = ranks.min()?;
            victims.push((id, by_priority));
        }
        let without =
            |victims: &[(HoldId, bool)], spared: usize| [&victims[..spared], &victims[spared + 1..]].concat();
        while let Some(spared) =
            (0..victims.len()).rfind(|spared| self.short(waiter, &without(&victims, *spared)).is_empty())
        {
            victims.remove(spared);
        }
        Some(victims.into_iter().map(|victim| victim.0).collect())
    }
}
