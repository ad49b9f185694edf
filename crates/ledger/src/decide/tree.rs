//! Scopes and resources.

use std::collections::BTreeSet;

use quorate_base::reason;

use super::admission::charge::{Admission, Change, Charge, check_locks};
use super::admission::{self, Step, overflow};
use super::quota::place::{check_below_another, check_tree};
use super::{Context, Decided, invoice, legacy, prepaid, quota_name, unchanged};
use crate::command::{CreateScope, DeleteScope, MoveScope, UpdateScope};
use crate::money::Tariff;
use crate::outcome::{Taken, precondition_failed};
use crate::pool::Booking;
use crate::tree::{Account, Level, MAX_LOANS, Metering, Schema, TreeRules};
use crate::value::MAX_DEPTH;
use crate::{
    Body, Decision, Labels, Name, Path, Quota, Rejection, Resource, ResourceId, ResourceKind, Revision,
    Scope, ScopeId, State, refusal, rules,
};

/// The kind of a scope when neither the client nor the schema names one.
const DEFAULT_KIND: &str = "scope";

pub(crate) fn create(cx: Context<'_>, command: &CreateScope) -> Decided {
    let parent = match command.path.parent() {
        Some(path) => match cx.state.scope_at(&path) {
            Some(parent) => Some(parent),
            None => return Err(Rejection::UnknownScopes(vec![path])),
        },
        None => None,
    };
    if cx.state.scope_at(&command.path).is_some() {
        return Err(Rejection::ScopeExists(command.path.clone()));
    }
    let rules = parent.is_none().then(|| TreeRules {
        schema: command.schema.clone().unwrap_or_default(),
        child_policy: command.child_policy.unwrap_or_default(),
    });
    let schema = match (&rules, parent) {
        (Some(rules), _) => &rules.schema,
        (None, Some(parent)) => &cx.state.rules(parent.id).schema,
        (None, None) => unreachable!("a root has rules"),
    };
    let depth = command.path.segments().count() - 1;
    let kind = fitting_kind(schema, &command.path, depth, command.kind.as_ref())?;
    Ok(Decision::plain(Body::ScopeCreated {
        scope: cx.state.tree.next_scope(),
        path: command.path.clone(),
        kind,
        labels: command.labels.clone(),
        rules,
    }))
}

/// The kind of a scope that is created without one, in the tree of `relative`.
pub(crate) fn default_kind(state: &State, relative: ScopeId, path: &Path) -> Option<Name> {
    fitting_kind(&state.rules(relative).schema, path, path.segments().count() - 1, None).ok()
}

/// The kind of a scope at a depth, if the schema has room for one of this kind.
fn fitting_kind(schema: &Schema, path: &Path, depth: usize, kind: Option<&Name>) -> Result<Name, Rejection> {
    let conflict = |problem: String| Err(Rejection::SchemaConflict { path: path.clone(), problem });
    match (schema.level(depth), kind) {
        (Level::TooDeep, _) => conflict(format!("is at level {}, below the last one of {schema}", depth + 1)),
        (Level::Kind(wanted), Some(kind)) if kind != wanted => {
            conflict(format!("is of kind {kind}; at level {} of {schema} it must be {wanted}", depth + 1))
        }
        (Level::Kind(wanted), _) => Ok(wanted.clone()),
        (Level::Any, Some(kind)) => Ok(kind.clone()),
        (Level::Any, None) => Ok(Name::parse(DEFAULT_KIND).expect("the default is a name")),
    }
}

pub(crate) fn update(cx: Context<'_>, command: &UpdateScope) -> Decided {
    let scope = found(cx.state, &command.path)?;
    let named = command.labels.as_ref().unwrap_or(&scope.labels);
    let is_kept = |key: &str| {
        named.get(key).is_none() && command.patch.as_ref().is_some_and(|it| it.iter().all(|gone| gone != key))
    };
    let mut pairs: Vec<_> = scope.labels.iter().filter(|(key, _)| is_kept(key)).chain(named.iter()).collect();
    let labels = &Labels::from_pairs("labels", &mut pairs).map_err(Rejection::Malformed)?;
    let rules = scope.rules.as_deref().map(|rules| TreeRules {
        schema: command.schema.clone().unwrap_or_else(|| rules.schema.clone()),
        child_policy: command.child_policy.unwrap_or(rules.child_policy),
    });
    if *labels == scope.labels && rules.as_ref() == scope.rules.as_deref() {
        return Ok(unchanged("UpdateScope", 0));
    }
    prepaid::check_relabel(cx.state, scope, labels)?;
    // Whoever says again what holds already has nothing checked.
    if let Some((rules, before)) = rules.as_ref().zip(scope.rules.as_deref()) {
        if rules.schema != before.schema {
            for scope in cx.state.subtree(scope.id) {
                let depth = scope.path.segments().count() - 1;
                fitting_kind(&rules.schema, &scope.path, depth, Some(&scope.kind))?;
            }
        }
        if rules.child_policy != before.child_policy && !cx.places_later {
            check_tree(cx.state, scope.id, rules.child_policy)?;
        }
    }
    Ok(Decision::plain(Body::ScopeUpdated {
        scope: scope.id,
        path: scope.path.clone(),
        labels: labels.clone(),
        rules,
    }))
}

pub(crate) fn relocate(cx: Context<'_>, command: &MoveScope) -> Decided {
    let state = cx.state;
    let Some(above) = command.to.parent() else {
        return rename_root(state, command);
    };
    let unknown: Vec<Path> =
        [&command.from, &above].into_iter().filter(|path| state.scope_at(path).is_none()).cloned().collect();
    if !unknown.is_empty() {
        return Err(Rejection::UnknownScopes(unknown));
    }
    let (scope, parent) = (found(state, &command.from)?, found(state, &above)?);
    if command.from == command.to {
        return Ok(unchanged("MoveScope", 0));
    }
    check_stays_governed(state, scope, parent)?;
    if state.scope_at(&command.to).is_some() {
        return Err(Rejection::ScopeExists(command.to.clone()));
    }
    if scope.parent != Some(parent.id) {
        check_unbooked(state, scope)?;
        super::quota::increase::check_move(cx, scope, command.force)?;
    }
    if invoice::is_enrolled_above(state, parent) {
        invoice::check_no_customer(state, scope)?;
    }
    let charges = moved_charges(state, scope, parent);
    // What grows under one scope and shrinks under another grows below those above both.
    if charges.iter().any(|charge| charge.change.growth() > 0) {
        check_locks(state, &charges_of(scope, state.path_up(parent.id).map(|above| (above, 1))))?;
    }
    check_levels(state, scope, command)?;
    if !cx.places_later {
        check_below_another(state, scope, parent)?;
    }
    let admission = Admission { metering: Metering::moving(cx.now), ..Admission::new(cx.now, command.force) };
    let step = &mut Step { charges, moved: Some(scope.id), ..Step::default() };
    let admitted = admission::admit(cx, step, admission)?;
    if scope.parent != Some(parent.id) && state.money.prices().keys().any(|key| key.scope.is_some()) {
        let tariff = Tariff { moved: Some((scope.id, parent.id)), ..state.tariff() };
        overflow::check_repricing(cx, tariff, Some(scope.id), |_| true)?;
    }
    let body = Body::ScopeMoved {
        scope: scope.id,
        from: command.from.clone(),
        to: command.to.clone(),
        forced: command.force,
        overruns: admitted.overruns,
    };
    Ok(Decision::new(body, admitted.touched))
}

/// Nothing lies above a root, so no usage moves and no limit is in the way.
fn rename_root(state: &State, command: &MoveScope) -> Decided {
    let MoveScope { from, to, force } = command;
    let root = found(state, from)?;
    if from == to {
        return Ok(unchanged("MoveScope", 0));
    }
    if state.scope_at(to).is_some() {
        return Err(Rejection::ScopeExists(to.clone()));
    }
    let (from, to) = (from.clone(), to.clone());
    Ok(Decision::plain(Body::ScopeMoved { scope: root.id, from, to, forced: *force, overruns: Vec::new() }))
}

/// What is taken under a quota must be under one at its new place as well: otherwise a move would be
/// the way to take where nobody said how much.
fn check_stays_governed(state: &State, scope: &Scope, parent: &Scope) -> Result<(), Rejection> {
    let ungoverned: Vec<_> = scope
        .accounts()
        .iter()
        .filter(|account| {
            let governs = |above: &Scope| above.quota(account.resource).is_some_and(Quota::governs);
            let governed = state.path_up(scope.id).skip(1).any(governs);
            let stays = state.path_up(parent.id).any(governs);
            governed && !stays && takes_ungoverned(state, scope, account.resource)
        })
        .map(|account| quota_name(state, parent, account.resource))
        .collect();
    if ungoverned.is_empty() { Ok(()) } else { Err(Rejection::UnknownQuotas(ungoverned)) }
}

/// Whether anything of a resource is taken in a subtree that no quota of the subtree governs.
fn takes_ungoverned(state: &State, scope: &Scope, resource: ResourceId) -> bool {
    let mut left = vec![scope];
    while let Some(scope) = left.pop() {
        let Some(account) = scope.account(resource).filter(|account| !account.taken().is_zero()) else {
            continue;
        };
        if account.quota.as_ref().is_some_and(Quota::governs) {
            continue;
        }
        let mut here = account.taken().units();
        for child in scope.children.values().map(|child| state.scope(*child)) {
            here -= child.account(resource).map_or(0, |account| account.taken().units());
            left.push(child);
        }
        if here > 0 {
            return true;
        }
    }
    false
}

/// Whether every scope of a subtree has its kind at its new depth.
fn check_levels(state: &State, scope: &Scope, command: &MoveScope) -> Result<(), Rejection> {
    let schema = &state.rules(scope.id).schema;
    let before = command.from.segments().count();
    let after = command.to.segments().count();
    for below in state.subtree(scope.id) {
        let levels_below = below.path.segments().count() - before;
        if !command.has_room_for(levels_below) {
            return Err(Rejection::SchemaConflict {
                path: below.path.clone(),
                problem: format!("would be at level {}; there are {MAX_DEPTH}", after + levels_below),
            });
        }
        fitting_kind(schema, &below.path, after + levels_below - 1, Some(&below.kind))?;
    }
    Ok(())
}

/// What is taken at a scope goes from the scopes above it that it leaves to those it comes under.
fn moved_charges<'a>(state: &'a State, scope: &'a Scope, parent: &'a Scope) -> Vec<Charge<'a>> {
    let left: BTreeSet<ScopeId> = state.path_up(scope.id).skip(1).map(|above| above.id).collect();
    let entered: BTreeSet<ScopeId> = state.path_up(parent.id).map(|above| above.id).collect();
    let less = left.difference(&entered).map(|id| (state.scope(*id), -1));
    let more = entered.difference(&left).map(|id| (state.scope(*id), 1));
    charges_of(scope, less.chain(more))
}

/// What is taken at a scope, counted at others: more (1) or less (-1). From the root down.
fn charges_of<'a>(scope: &'a Scope, others: impl Iterator<Item = (&'a Scope, i128)>) -> Vec<Charge<'a>> {
    let mut charges = Vec::new();
    for (other, sign) in others {
        let depth = other.path.segments().count();
        let changes = scope.accounts().iter().map(|account| {
            let change = Change::of(sign * account.used.units(), sign * account.held.units());
            (account.resource, change)
        });
        let changes = changes.filter(|(_, change)| *change != Change::default());
        charges.extend(changes.map(|(resource, change)| Charge::new(other, resource, change, depth)));
    }
    charges.sort_by_key(|charge| (charge.depth, charge.scope.id, charge.resource));
    charges
}

pub(crate) fn delete(cx: Context<'_>, command: &DeleteScope) -> Decided {
    let state = cx.state;
    let scope = found(state, &command.path)?;
    if !command.recursive && !scope.children.is_empty() {
        let children = scope.children.len() as u64;
        return Err(Rejection::HasChildren { path: command.path.clone(), children });
    }
    let taken = |resource| {
        let account = scope.account(resource);
        let zero = state.zero(resource);
        Taken {
            quota: quota_name(state, scope, resource),
            used: account.map_or(zero, |account| account.used).number(),
            held: account.map_or(zero, |account| account.held).number(),
        }
    };
    let taken: Vec<Taken> = resources_in_use(state, scope).into_iter().map(taken).collect();
    if !taken.is_empty() {
        return Err(Rejection::InUse(taken));
    }
    // Between siblings most go both ways: each is named once.
    let loans: BTreeSet<Revision> = state
        .subtree(scope.id)
        .flat_map(|gone| state.tree.loans_at(gone.id))
        .map(|transfer| transfer.id)
        .collect();
    if !loans.is_empty() {
        return Err(Rejection::OnLoan(loans.into_iter().take(MAX_LOANS).collect()));
    }
    let mut wallets = state.subtree(scope.id).flat_map(|gone| state.wallets_at(gone.id));
    if let Some((at, _)) = wallets.find(|place| state.open_credits(*place).next().is_some()) {
        let problem = format!(
            "{0} has unspent credits: void them first; see: quorate credit list {0}",
            state.scope(at).path
        );
        return Err(refusal(reason::HAS_CREDITS, problem));
    }
    if state.subtree(scope.id).any(|gone| state.pool.is_awaited(gone.id)) {
        let problem = format!("{0} has waiters: release them first; see: quorate queue list {0}", scope.path);
        return Err(refusal(reason::HAS_WAITERS, problem));
    }
    check_unbooked(state, scope)?;
    if state.has(rules::LOCKS_KEEP_SCOPES) {
        check_no_lock_is_escaped(state, scope)?;
    }
    Ok(Decision::plain(Body::ScopeDeleted {
        scope: scope.id,
        path: scope.path.clone(),
        below: state.subtree(scope.id).skip(1).map(|scope| scope.id).collect(),
    }))
}

/// The next request of a blocked user would create their scope again, without the lock.
fn check_no_lock_is_escaped(state: &State, top: &Scope) -> Result<(), Rejection> {
    if state.auto_create_cap(&top.path).is_none() && !state.has_creator_above(top) {
        return Ok(());
    }
    let lock = state.subtree(top.id).find_map(|scope| {
        scope.accounts().iter().find_map(|account| {
            let lock = account.quota.as_ref()?.lock.as_deref()?;
            Some((quota_name(state, scope, account.resource), lock.clone()))
        })
    });
    lock.map_or(Ok(()), |lock| Err(Rejection::Locked(vec![lock])))
}

/// What was spent stays with the ancestors, unless a live hold could still correct it.
fn resources_in_use(state: &State, scope: &Scope) -> BTreeSet<ResourceId> {
    if !state.has(rules::SPEND_OUTLIVES_SCOPE) {
        return legacy::resources_taken(scope);
    }
    let mut in_use = state.resources_held_within(scope.id);
    in_use.retain(|resource| state.has(rules::HOLDS_KEEP_SCOPES) || scope.account(*resource).is_some());
    for account in scope.accounts() {
        let is_budget = state.resource(account.resource).kind == ResourceKind::Budget;
        let blocking = if is_budget { account.held } else { account.taken() };
        if !blocking.is_zero() {
            in_use.insert(account.resource);
        }
    }
    in_use
}

fn check_unbooked(state: &State, scope: &Scope) -> Result<(), Rejection> {
    let draws = |booking: &&Booking| {
        booking
            .holds
            .iter()
            .filter_map(|id| state.live_hold(*id))
            .flat_map(|hold| &hold.lines)
            .any(|line| state.is_within(line.scope, scope.id))
    };
    if state.bookings.timelines_at(scope.id).next().is_none() {
        let drawing = state.bookings.drawn_on().find(draws);
        let problem = drawing.map(|booking| {
            format!("a hold at or below {} draws on booking {}: release it first", scope.path, booking.id)
        });
        return problem.map_or(Ok(()), |problem| Err(refusal(reason::HAS_BOOKINGS, problem)));
    }
    let here = state
        .bookings_from(0)
        .filter(|booking| booking.lines.iter().any(|line| state.is_within(line.scope, scope.id)));
    let named = here
        .take(MOST_REFERENCES)
        .map(|booking| format!("booking {} is at or below {}: cancel it first", booking.id, scope.path));
    Err(precondition_failed(reason::HAS_BOOKINGS, named.collect()))
}

pub(super) fn found<'a>(state: &'a State, path: &Path) -> Result<&'a Scope, Rejection> {
    state.scope_at(path).ok_or_else(|| Rejection::UnknownScopes(vec![path.clone()]))
}

pub(crate) fn register_resource(cx: Context<'_>, resource: &Resource) -> Decided {
    if cx.state.resource_id(&resource.name).is_some() {
        return Err(Rejection::ResourceExists(resource.name.clone()));
    }
    let id = ResourceId(u32::try_from(cx.state.resources().len()).expect("fewer than 2^32 resources"));
    Ok(Decision::plain(Body::ResourceRegistered { id, resource: resource.clone() }))
}

/// Most references that the refusal to delete a resource names.
const MOST_REFERENCES: usize = 32;

pub(crate) fn delete_resource(cx: Context<'_>, name: &Name) -> Decided {
    let state = cx.state;
    let id = state.resource_id(name).ok_or_else(|| Rejection::UnknownResources(vec![name.clone()]))?;
    let templates = state.templates().filter(|template| template.policy(id).is_some());
    let templates = templates.map(|template| format!("template {} has a quota on {name}", template.name));
    // A loan needs no look of its own: it keeps the quotas on both of its sides.
    let scopes = state.trees().flat_map(|root| state.subtree(root.id));
    let quotas = scopes.filter(|scope| scope.quota(id).is_some());
    let quotas = quotas.map(|scope| format!("{} has a quota on {name}", scope.path));
    let taken = state.trees().filter_map(|root| {
        let Account { used, held, .. } = root.account(id).filter(|account| !account.taken().is_zero())?;
        Some(format!("{} has {used} used and {held} held of {name}", root.path))
    });
    let holds = state.live_holds_from(0).filter(|hold| hold.lines.iter().any(|line| line.resource == id));
    let holds = holds.map(|hold| format!("hold {} has a line of {name}", hold.id));
    let is_priced = if state.has(rules::ENDED_PRICES) {
        state.money.is_in_use(id, cx.now)
    } else {
        legacy::was_ever_priced(&state.money, id)
    };
    let is_booked = state.trees().any(|root| state.bookings.is_booked((root.id, id)));
    let is_funded =
        state.money.wallets().any(|place| place.1 == id && state.open_credits(place).next().is_some());
    let timed = [(is_funded, "a credit"), (is_priced, "a price"), (is_booked, "a booking")]
        .into_iter()
        .filter(|(refers, _)| *refers);
    let timed = timed.map(|(_, what)| format!("{what} names {name}"));
    let violations: Vec<_> = templates
        .chain(quotas)
        .chain(taken)
        .chain(holds)
        .chain(timed)
        .chain(state.waiters_for(id))
        .take(MOST_REFERENCES)
        .collect();
    if !violations.is_empty() {
        return Err(Rejection::PreconditionFailed { reason: reason::RESOURCE_IN_USE.into(), violations });
    }
    Ok(Decision::plain(Body::ResourceDeleted { id, name: name.clone() }))
}
