//! `ExportPlan`, whole or in pages. All pages show the revision of the first, which their tokens carry.

use quorate_codec::plan;
use quorate_ledger::automation::Named;
use quorate_ledger::command::{MAX_BATCH, Plan};
use quorate_ledger::query::{
    global_prices, is_at_most, omit_rule_quotas, omit_template_quotas, planned_exceptions, planned_scope,
    planned_template, supplement,
};
use quorate_ledger::{LogTime, Malformed, Scope, ScopeId, State};
use quorate_proto::v1;

use crate::service::call::{page, size};
use crate::service::{Caller, Failure, Service};

/// Where a page begins: after so many resources and templates, and after a scope.
#[derive(Default)]
struct Cursor {
    catalogue: usize,
    scope: String,
    /// Not 0 if the next resource or scope is exported already, with so many of its prices.
    prices: usize,
    /// The time of the first page, at which prices are read.
    time: Option<LogTime>,
}

fn parse_token(token: &str) -> Option<(&str, Cursor)> {
    let (revision, rest) = token.split_once(':')?;
    let (catalogue, scope) = rest.split_once(':')?;
    let (catalogue, prices) = catalogue.split_once('.').unwrap_or((catalogue, "0"));
    let (revision, time) = match revision.split_once('@') {
        Some((revision, time)) => (revision, Some(time.parse().ok()?)),
        None => (revision, None),
    };
    Some((
        revision,
        Cursor {
            catalogue: catalogue.parse().ok()?,
            scope: scope.to_owned(),
            prices: prices.parse().ok()?,
            time,
        },
    ))
}

impl Service {
    pub(in crate::service) async fn export_plan(
        &self,
        caller: &Caller,
        request: v1::ExportPlanRequest,
    ) -> Result<v1::ExportPlanResponse, Failure> {
        let is_paged = request.page_size > 0 || !request.page_token.is_empty();
        let most = match request.page_size as usize {
            0 => MAX_BATCH,
            size @ 1..=MAX_BATCH => size,
            size => {
                let problem = format!("is {size}; at most {MAX_BATCH} are allowed");
                return Err(Malformed::new("page_size", problem).into());
            }
        };
        let (read, mut cursor) = match request.page_token.as_str() {
            "" => (request.read, Cursor::default()),
            token => {
                let (revision, cursor) = parse_token(token).ok_or_else(page::strange_token)?;
                (
                    Some(v1::Read { kind: Some(v1::read::Kind::AtRevision(self.position_in(revision)?)) }),
                    cursor,
                )
            }
        };
        let (state, now) = self.view_and_time(caller, read).await?;
        let now = cursor.time.unwrap_or(now);
        let within = super::quotas::scope_at(&state, &request.scope)?;
        let depth = request.depth.map_or(usize::MAX, |depth| depth as usize);
        // Counted before anything is copied: the ledger waits meanwhile.
        let is_large = || !is_at_most(&state, within, depth, MAX_BATCH);
        if !is_paged && is_large() {
            let problem = format!(
                "leads to a plan of more than {MAX_BATCH} things, the most that a plan names: export it \
                 in pages (page_size), or with a depth and what is further down scope by scope"
            );
            return Err(Malformed::new("scope", problem).into());
        }
        let compact = is_paged && request.compact.unwrap_or_else(is_large);
        let mut page =
            Page { plan: v1::Plan::default(), items: 0, bytes: 0, most: is_paged.then_some(most), now };
        let is_last = page.add_catalogue(&state, within.is_none(), &mut cursor)
            && page.add_scopes(
                &state,
                &request.scope,
                lowest_level(&state, within, depth),
                compact,
                &mut cursor,
            )?;
        let revision = state.revision();
        let next_page_token = if is_last {
            String::new()
        } else {
            let prices = if cursor.prices == 0 { String::new() } else { format!(".{}", cursor.prices) };
            format!("{}@{now}:{}{prices}:{}", self.position_token(revision), cursor.catalogue, cursor.scope)
        };
        Ok(v1::ExportPlanResponse { plan: Some(page.plan), revision, next_page_token, compact })
    }
}

fn level(scope: &Scope) -> usize {
    scope.path.segments().count()
}

/// Whether an export omits its children. It must say so, or pruning would take that for the wish to delete them.
fn is_cut(scope: &Scope, lowest: usize) -> bool {
    level(scope) == lowest && !scope.children.is_empty()
}

fn lowest_level(state: &State, within: Option<ScopeId>, depth: usize) -> usize {
    within.map_or(1, |scope| level(state.scope(scope))).saturating_add(depth)
}

struct Page {
    plan: v1::Plan,
    items: usize,
    bytes: usize,
    /// `None` for an export in one message.
    most: Option<usize>,
    now: LogTime,
}

impl Page {
    fn is_full(&self) -> bool {
        self.most.is_some_and(|most| self.items >= most || self.bytes >= page::MOST_BYTES)
    }

    fn add(&mut self, plan: &Plan) {
        self.items += plan.size() + plan.supplement_size() + plan.rules.len();
        let plan = plan::encode(plan);
        self.bytes += size::of(&plan);
        self.plan.resources.extend(plan.resources);
        self.plan.templates.extend(plan.templates);
        self.plan.scopes.extend(plan.scopes);
        self.plan.rules.extend(plan.rules);
        self.plan.prices.extend(plan.prices);
        self.plan.exceptions.extend(plan.exceptions);
        self.plan.absent_quotas.extend(plan.absent_quotas);
        self.plan.oversubscribed_quotas.extend(plan.oversubscribed_quotas);
    }

    /// Adds a resource or a scope, whose prices may fill several pages. Returns whether none of them is left.
    fn add_priced(&mut self, mut plan: Plan, done: &mut usize) -> bool {
        let prices = std::mem::take(&mut plan.prices);
        if *done == 0 {
            self.add(&plan);
        }
        for price in prices.into_iter().skip(*done) {
            if *done > 0 && self.is_full() {
                return false;
            }
            self.add(&Plan { prices: vec![price], ..Plan::default() });
            *done += 1;
        }
        *done = 0;
        true
    }

    /// Returns whether nothing is left, like [`Page::add_scopes`].
    fn add_catalogue(&mut self, state: &State, has_all_trees: bool, cursor: &mut Cursor) -> bool {
        let resources = state.catalogue().map(Ok);
        for item in resources.chain(state.templates().map(Err)).skip(cursor.catalogue) {
            if self.is_full() {
                return false;
            }
            let mut one = Plan::default();
            match item {
                Ok((id, resource)) => {
                    one.resources.push(resource.clone());
                    if has_all_trees {
                        one.prices = global_prices(state, id, self.now);
                    }
                }
                Err(template) => one.templates.push(planned_template(state, template)),
            }
            if !self.add_priced(one, &mut cursor.prices) {
                return false;
            }
            cursor.catalogue += 1;
        }
        true
    }

    fn add_scopes(
        &mut self,
        state: &State,
        within: &str,
        lowest: usize,
        compact: bool,
        cursor: &mut Cursor,
    ) -> Result<bool, Failure> {
        let mut scopes = page::scopes(state, within, &cursor.scope)?;
        let mut looked_at = 0;
        while let Some(scope) = scopes.next() {
            if self.is_full() || self.most.is_some() && looked_at == page::MOST_LOOKED_AT {
                return Ok(false);
            }
            looked_at += 1;
            let previous = std::mem::replace(&mut cursor.scope, scope.path.to_string());
            if level(scope) > lowest {
                continue;
            }
            let mut planned = planned_scope(state, scope);
            let mut one = supplement(state, scope, self.now);
            // A rule above the subtree is not exported.
            if state
                .winning_rule(scope)
                .is_some_and(|rule| state.scope(rule.scope).path.as_str().len() >= within.len())
            {
                omit_rule_quotas(state, scope, &mut planned);
                one.exceptions = planned_exceptions(state, scope);
            }
            if compact {
                omit_template_quotas(state, &mut planned);
            }
            one.scopes.push(planned);
            if is_cut(scope, lowest) {
                one.keep_unnamed.insert(scope.path.clone());
                cursor.scope = last_below(state, scope).path.to_string();
                scopes = page::scopes(state, within, &cursor.scope)?;
            }
            one.rules
                .extend(state.rules_at(scope.id).map(|rule| (Named::of(state, rule), rule.value.clone())));
            // The manager of a subtree may not set prices, and must be able to apply its export.
            one.prices.retain(|_| within.is_empty());
            if !self.add_priced(one, &mut cursor.prices) {
                cursor.scope = previous;
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// The last scope of a subtree in path order.
fn last_below<'a>(state: &'a State, mut scope: &'a Scope) -> &'a Scope {
    while let Some(child) = scope.children.values().next_back() {
        scope = state.scope(*child);
    }
    scope
}
