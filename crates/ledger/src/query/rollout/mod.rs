//! Rollouts: a plan of any size as a sequence of ordinary atomic commands.
//!
//! It is no rule: nothing here is logged, and each part is decided again when it is sent. It works on a private copy of
//! the state, which it uses up.
//!
//! | file | subject |
//! |---|---|
//! | `order` | the changes, in an order in which every prefix leaves a legal state |
//! | `pack` | those changes as commands of bounded size |

mod order;
mod pack;

use std::sync::Arc;

use quorate_base::reason;

use self::order::Removal;
use crate::access::{Identity, SYSTEM};
use crate::apply::bulk::{self, Carried, prune};
use crate::apply::{Asked, Reactor, Recorder};
use crate::command::{Action, MAX_BATCH, Plan, check_served};
use crate::decide::{self, Context};
use crate::{Body, Command, Event, LogTime, Rejection, Request, State, apply};

/// Most resources, templates, scopes and quotas of a plan that is rolled out.
pub const MAX_ITEMS: usize = 1_000_000;

/// Most changes of such a plan; a template makes several for each scope.
pub(crate) const MAX_CHANGES: usize = 2_000_000;

/// One atomic command of a rollout.
#[derive(Debug)]
pub struct Part {
    /// An `ApplyPlan`, or a `Batch` of deletions.
    pub command: Command,
    /// How many events it records.
    pub changes: usize,
}

/// The events that a plan would record if a command could be of any size.
pub fn difference(
    state: &mut State,
    time: LogTime,
    actor: Arc<str>,
    plan: Plan,
) -> Result<Vec<Event>, Rejection> {
    apply(state, time, &[]);
    let request = request(state, time, actor, plan)?;
    let mut events = run(state, time, &request, MAX_CHANGES)?;
    Reactor::for_preview().follow(state, time.max(state.time()), &mut events, 0);
    Ok(events)
}

/// The parts that together do what a plan would, each of at most about `part_bytes` when encoded. They hold
/// only what changes, and have been decided one after the other by the real rules.
pub fn parts(
    mut state: State,
    time: LogTime,
    actor: Arc<str>,
    plan: Plan,
    part_bytes: usize,
) -> Result<Vec<Part>, Rejection> {
    apply(&mut state, time, &[]);
    let mut whole = request(&mut state, time, actor, plan)?;
    let plan = plan_of(&whole);
    let deletions =
        if plan.prune { prune::deletions(context(&state, time, &whole), plan)? } else { Vec::new() };
    let mut doomed = plan.absent.clone();
    doomed.retain(|quota| {
        state
            .scope_at(&quota.scope)
            .zip(state.resource_id(&quota.resource))
            .is_some_and(|(scope, id)| scope.quota(id).is_some())
    });
    let before = order::Before::of(&state, plan);
    let savepoint = state.savepoint();
    let events = run(&mut state, time, &whole, MAX_CHANGES)?;
    let commands = |removal| {
        let is_late = |deletion: &Command| {
            removal == Removal::Last && matches!(deletion.action, Action::DeleteQuota(_))
        };
        let (late, mut early): (Vec<_>, _) = deletions.iter().cloned().partition(is_late);
        let lowered = order::lowered_guarantees(&state, &before, &events).map_or_else(Vec::new, |steps| {
            // The guarantees of pruned scopes would be in the way.
            let scopes = early.extract_if(.., |deletion| matches!(deletion.action, Action::DeleteScope(_)));
            let mut commands = pack::deletions(scopes.collect(), part_bytes);
            commands.extend(pack::steps(steps, &plan.oversubscribed, part_bytes));
            commands
        });
        let steps = pack::steps(
            order::steps(&state, &before, plan, &events, removal),
            &plan.oversubscribed,
            part_bytes,
        );
        [
            lowered,
            pack::deletions(early, part_bytes),
            pack::absent(if removal == Removal::First { &doomed } else { &[] }, part_bytes),
            steps,
            pack::deletions(late, part_bytes),
            // Before the rules, so that these assign nothing in vain, and again where another rule wins then.
            pack::absent(&plan.absent, part_bytes),
            pack::rules(&plan.rules, part_bytes),
            pack::absent(&plan.absent, part_bytes),
            pack::exceptions(&plan.exceptions, part_bytes),
            pack::prices(&plan.prices, bulk::most_scans(&state), part_bytes),
            pack::grants(&plan.grants, part_bytes),
        ]
        .into_iter()
        .flatten()
        .collect()
    };
    let removes_limits = events
        .iter()
        .any(|event| matches!(event.body, Body::QuotaDeleted { .. }) || order::drops_limit(event));
    let (cautious, always_legal) =
        (removes_limits.then(|| commands(Removal::Last)), commands(Removal::First));
    drop(events);
    state.roll_back(savepoint);

    let tried = cautious.and_then(|commands| {
        let savepoint = state.savepoint();
        let parts = dry_run(&mut state, time, commands);
        match parts {
            Ok(_) => state.release(savepoint),
            Err(_) => state.roll_back(savepoint),
        }
        parts.ok()
    });
    let parts = match tried {
        Some(parts) => parts,
        None => dry_run(&mut state, time, always_legal)?,
    };
    // Success is reported after the last part, so nothing may be left by then.
    if let Action::ApplyPlan(plan) = &mut whole.command.action {
        plan.templates.iter_mut().for_each(|template| template.if_version = None);
    }
    match run(&mut state, time, &whole, MAX_CHANGES)?.len() {
        0 => Ok(parts),
        left => Err(Rejection::PreconditionFailed {
            reason: reason::PLAN_NOT_DIVISIBLE.into(),
            violations: vec![format!(
                "{left} changes of the plan fit into no part: apply it as smaller plans"
            )],
        }),
    }
}

/// Decides the commands in turn, and keeps those that change something.
fn dry_run(state: &mut State, time: LogTime, commands: Vec<Command>) -> Result<Vec<Part>, Rejection> {
    let mut parts = Vec::new();
    for command in commands {
        let request = Request { command, ..blank() };
        let mut events = run(state, time, &request, MAX_BATCH)?;
        let changes = events.len();
        // Rules act between the parts, and may take room that a later one needs.
        Reactor::for_preview().follow(state, time.max(state.time()), &mut events, 0);
        if changes > 0 {
            parts.push(Part { command: request.command, changes });
        }
    }
    Ok(parts)
}

/// The request of a whole plan. A template that an interrupted rollout has put already meets its `if_version`.
fn request(state: &mut State, time: LogTime, actor: Arc<str>, mut plan: Plan) -> Result<Request, Rejection> {
    check_served(state.version())?;
    let blank = blank();
    for template in &mut plan.templates {
        let Some(expected) = template.if_version.take() else { continue };
        let decision = decide::template::put(context(state, time, &blank), template);
        let is_put = decision.is_ok_and(|decision| {
            matches!(decision.body, Body::Unchanged { version, .. } if version.checked_sub(1) == Some(expected))
        });
        template.if_version = (!is_put).then_some(expected);
    }
    let command = pack::applying(plan);
    if let Some(asker) = state.asker(&actor, time) {
        asker.permit(state, time)?.request(&command)?;
    }
    Ok(Request { actor, command, ..blank })
}

fn blank() -> Request {
    Request {
        id: Default::default(),
        fingerprint: Default::default(),
        // The whole plan is checked against the grants of its caller.
        actor: Identity::named(SYSTEM).sign(""),
        reason: Default::default(),
        command: pack::applying(Plan::default()),
    }
}

fn context<'a>(state: &'a State, time: LogTime, request: &'a Request) -> Context<'a> {
    Context { actor: &request.actor, places_later: true, ..Context::new(state, time.max(state.time())) }
}

fn plan_of(request: &Request) -> &Plan {
    let Action::ApplyPlan(plan) = &request.command.action else { unreachable!("only plans are rolled out") };
    plan
}

fn run(state: &mut State, time: LogTime, request: &Request, most: usize) -> Result<Vec<Event>, Rejection> {
    let now = time.max(state.time());
    let done = Recorder::new(state, now, &mut Vec::new()).parts(&Asked::new(request, None), most);
    // Nobody writes the rows of this state.
    state.changed.clear();
    Ok(if let Carried::Parts(events) = done? { events } else { Vec::new() })
}
