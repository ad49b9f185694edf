//! Setting prices.

use quorate_base::reason;

use super::admission::{Step, overflow};
use super::lines::check_known;
use super::{Context, Decided, legacy, quota_name};
use crate::command::SetPrice;
use crate::event::PriceListed;
use crate::money::{
    COST, Costing, MAX_ENTRIES, MAX_SHAPES, MAX_STEPS, PriceKey, PriceStep, Tariff, have_ended, with_step,
};
use crate::outcome::precondition_failed;
use crate::value::time_text;
use crate::{
    Amount, Body, Decision, Labels, Malformed, Path, Place, Rejection, Resource, ResourceKind, Scope, State,
    refusal, rules,
};

/// Most quotas with a limit of 0 that are named.
const MOST_NAMED: usize = 16;

pub(crate) fn set(cx: Context<'_>, command: &SetPrice) -> Decided {
    let state = cx.state;
    let unknown_scopes = command.scope.iter().filter(|path| state.scope_at(path).is_none());
    let unknown_resources =
        [&command.resource, &command.into].into_iter().filter(|name| state.resource_id(name).is_none());
    check_known(unknown_scopes.cloned().collect(), unknown_resources.cloned().collect())?;
    let [resource, budget] =
        [&command.resource, &command.into].map(|name| state.resource_id(name).expect("it is known"));
    let scope = command.scope.as_ref().and_then(|path| state.scope_at(path));
    let key = PriceKey { resource, scope: scope.map(|scope| scope.id), budget };
    check_form(cx, command, key).map_err(Rejection::Malformed)?;

    let step = PriceStep { from: command.effective_at.unwrap_or(cx.now), amount: command.unit_price() };
    if step.from < cx.now {
        let problem = format!(
            "{} is past, and a price never takes effect backwards; leave the time out for now",
            time_text(step.from)
        );
        return Err(refusal(reason::PRICE_IN_THE_PAST, problem));
    }
    let steps = with_step(state.price_steps(key, command.entry.as_ref()), step);
    if steps.len() == MAX_STEPS && steps[0].from > cx.now {
        let problem =
            format!("{} has {} scheduled prices there, which is the most", command.resource, MAX_STEPS - 1);
        return Err(refusal(reason::TOO_MANY_PRICES, problem));
    }

    let names = (command.resource.clone(), command.scope.clone(), command.into.clone());
    // An entry visits no scope and no hold, so thousands fit into one request.
    if let Some(labels) = command.entry.clone() {
        let listed = PriceListed { key, labels, step, names };
        check_entry(cx, &listed)?;
        return Ok(Decision::plain(Body::PriceListed(Box::new(listed))));
    }

    let affected = state.priced_through(resource);
    overflow::check_repricing(
        cx,
        Tariff { set: Some((key, &steps)), ..state.tariff() },
        key.scope,
        |resource| affected.contains(&resource),
    )?;
    let tops: Vec<&Scope> = scope.map_or_else(|| state.trees().collect(), |scope| vec![scope]);
    let above = scope.into_iter().flat_map(|scope| state.path_up(scope.id).skip(1));
    let admits_nothing = |scope: &&Scope| {
        scope
            .quota(budget)
            .is_some_and(|quota| quota.is_enforced() && quota.effective().is_some_and(Amount::is_zero))
            && state.open_credits((scope.id, budget)).next().is_none()
    };
    let scopes = above.chain(tops.into_iter().flat_map(|top| state.subtree(top.id))).filter(admits_nothing);
    let most = if command.amount.is_some_and(|amount| !amount.is_zero()) { MOST_NAMED } else { 0 };
    let zero_limits = scopes.take(most).map(|scope| quota_name(state, scope, budget)).collect();
    Ok(Decision::plain(Body::PriceSet { key, step, zero_limits, names: Box::new(names) }))
}

fn check_entry(
    cx: Context<'_>,
    PriceListed { key, labels, step, names }: &PriceListed,
) -> Result<(), Rejection> {
    let Some(list) = cx.state.money.price_list(*key) else { return Ok(()) };
    if !list.has_room_for(labels) {
        let problem = format!(
            "{} can have prices for {MAX_ENTRIES} label sets there, with {MAX_SHAPES} combinations of keys",
            names.0
        );
        return Err(refusal(reason::TOO_MANY_PRICES, problem));
    }
    let Some(rival) = step
        .amount
        .and_then(|_| list.ties(labels).into_iter().find(|rival| !have_ended(&rival.steps, step.from)))
    else {
        return Ok(());
    };
    let problem = format!(
        "a request could match both {} and {}, and neither has more labels: add a label, or end the other price",
        labels.text(),
        rival.labels.text()
    );
    Err(refusal(reason::AMBIGUOUS_PRICE, problem))
}

/// Rejects the growing lines that lack a required price.
pub(super) fn check_priced(
    cx: Context<'_>,
    step: &Step<'_>,
    cost: Option<&Costing>,
) -> Result<(), Rejection> {
    // A charge saves the second lookup of a price, unless it may be the accrual of a hold at an old one.
    let charges = cost.filter(|_| step.before.is_none()).map_or(&[][..], |cost| &cost.charges);
    let labels = step.labels();
    let unpriced = step.changes.iter().filter(|(scope, resource, change)| {
        change.growth() > 0
            && !step.is_unpriced(cx.state)
            && cx.state.has_price_list(*resource)
            && !charges.iter().any(|charge| (charge.key.scope, charge.key.priced) == (*scope, *resource))
            && (cx.state.lacks_price(*scope, *resource, &labels, step.used_at.unwrap_or(cx.now))
                || step.used_at.is_some() && cx.state.lacks_price(*scope, *resource, &labels, cx.now))
    });
    let unpriced: Vec<Place> = unpriced.map(|&(scope, resource, _)| (scope, resource)).collect();
    if unpriced.is_empty() {
        return Ok(());
    }
    if !cx.state.has(rules::UNLISTED_LABELS_REFUSED) {
        return Err(legacy::price_required(cx, &unpriced, &labels));
    }
    Err(price_required(cx.state, &unpriced, &labels))
}

fn price_required(state: &State, unpriced: &[Place], labels: &Labels) -> Rejection {
    let violation = |&place @ (scope, resource): &Place| {
        let (name, path) = (&state.resource(resource).name, &state.scope(scope).path);
        let request = if labels.is_empty() { "a request without labels".to_owned() } else { labels.text() };
        let command = command_to_price(state, place, labels, None);
        format!(
            "{name} requires a price, and has none at {path} for {request}; set one (0 is free): {command}"
        )
    };
    precondition_failed(reason::PRICE_REQUIRED, unpriced.iter().map(violation).collect())
}

/// The command that sets a price for a request, beside the nearest prices of its resource, or else at `default_scope`.
pub(super) fn command_to_price(
    state: &State,
    (scope, resource): Place,
    labels: &Labels,
    default_scope: Option<&Path>,
) -> String {
    let Resource { name, unit, .. } = state.resource(resource);
    let mut command = format!("quorate price set {name} PRICE");
    if &**unit == "token" || name.as_str().ends_with("tokens") {
        command += " --per million";
    }
    let selecting = state.money.pricing_labels(&state.tree, scope, resource, || labels.clone());
    for (key, value) in selecting.iter().filter(|(_, value)| !value.is_empty()) {
        // The caller chooses the value, and an operator pastes the command into a shell.
        let is_plain = value.chars().all(|it| it.is_ascii_alphanumeric() || "-_./:@+".contains(it));
        let value = if is_plain { value.to_owned() } else { format!("'{}'", value.replace('\'', r"'\''")) };
        command += &format!(" --label {key}={value}");
    }
    let has_prices = |above: &&Scope| state.money.prices_at(above.id).any(|key| key.resource == resource);
    if let Some(path) = state.path_up(scope).find(has_prices).map(|above| &above.path).or(default_scope) {
        command += &format!(" --scope {path}");
    }
    command
}

pub(crate) fn check_form(cx: Context<'_>, command: &SetPrice, key: PriceKey) -> Result<(), Malformed> {
    let (name, budget) = (&command.resource, cx.state.resource(key.budget));
    let wrong = |field: &str, problem: String| Err(Malformed::new(field, problem));
    match (cx.state.resource(key.resource).kind, command.per_hour) {
        (ResourceKind::Capacity, _) if command.per_million || command.entry.is_some() => {
            return wrong(
                "resource",
                format!(
                    "is {name}, a capacity: only budgets have required prices, or prices by label or per million"
                ),
            );
        }
        (ResourceKind::Capacity, false) if command.amount.is_some() => {
            return wrong("per_hour", format!("is missing: {name} is a capacity, which is priced per hour"));
        }
        (ResourceKind::Budget, true) => {
            return wrong(
                "per_hour",
                format!("is for capacities: {name} is a budget, which is priced per unit"),
            );
        }
        (ResourceKind::Budget, _) if budget.name.as_str() != COST => {
            return wrong("into", format!("is for capacities: a budget charges {COST}"));
        }
        _ => {}
    }
    if budget.kind == ResourceKind::Capacity {
        return wrong("into", format!("is {}, a capacity: only budgets are charged", budget.name));
    }
    match command.amount.filter(|_| !key.is_markup()).map(|amount| Amount::new(amount, budget.decimals)) {
        Some(Err(error)) => wrong(
            "amount",
            format!("{error}; it is in {0}, see: quorate resource update {0} --help", budget.name),
        ),
        _ => Ok(()),
    }
}
