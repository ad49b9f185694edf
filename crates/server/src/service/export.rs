//! `ExportPlan` in pages. All pages show the revision of the first, which their tokens carry.

use quorate_codec::plan;
use quorate_ledger::command::{MAX_BATCH, Plan};
use quorate_ledger::{Malformed, Revision, Scope, ScopeId, State, export};
use quorate_proto::v1;

use super::automation::export_rules;
use super::{Caller, Failure, Service, page, size};

/// Where a page begins: after so many resources and templates, and after a scope.
#[derive(Default)]
struct Cursor {
    catalogue: usize,
    scope: String,
}

fn parse_token(token: &str) -> Option<(Revision, Cursor)> {
    let (revision, rest) = token.split_once(':')?;
    let (catalogue, scope) = rest.split_once(':')?;
    Some((revision.parse().ok()?, Cursor { catalogue: catalogue.parse().ok()?, scope: scope.to_owned() }))
}

impl Service {
    pub(super) async fn export_page(
        &self,
        caller: &Caller,
        request: v1::ExportPlanRequest,
    ) -> Result<v1::ExportPlanResponse, Failure> {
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
                (Some(v1::Read { kind: Some(v1::read::Kind::AtRevision(revision)) }), cursor)
            }
        };
        let state = self.view(caller, read).await?;
        let within = super::quotas::scope_at(&state, &request.scope)?;
        let depth = request.depth.map_or(usize::MAX, |depth| depth as usize);
        let compact =
            request.compact.unwrap_or_else(|| !export::is_at_most(&state, within, depth, MAX_BATCH));
        let mut page = Page { plan: v1::Plan::default(), items: 0, bytes: 0, most };
        let is_last = page.add_catalogue(&state, &mut cursor)
            && page.add_scopes(
                &state,
                &request.scope,
                lowest_level(&state, within, depth),
                compact,
                &mut cursor,
            )?;
        let revision = state.revision();
        let next_page_token =
            if is_last { String::new() } else { format!("{revision}:{}:{}", cursor.catalogue, cursor.scope) };
        Ok(v1::ExportPlanResponse { plan: Some(page.plan), revision, next_page_token, compact })
    }
}

fn level(scope: &Scope) -> usize {
    scope.path.segments().count()
}

/// Whether an export omits its children. It must say so, or pruning would take that for the wish to delete them.
pub(super) fn is_cut(scope: &Scope, lowest: usize) -> bool {
    level(scope) == lowest && !scope.children.is_empty()
}

pub(super) fn lowest_level(state: &State, within: Option<ScopeId>, depth: usize) -> usize {
    within.map_or(1, |scope| level(state.scope(scope))).saturating_add(depth)
}

struct Page {
    plan: v1::Plan,
    items: usize,
    bytes: usize,
    most: usize,
}

impl Page {
    fn is_full(&self) -> bool {
        self.items >= self.most || self.bytes >= page::MOST_BYTES
    }

    fn add(&mut self, items: usize, plan: v1::Plan) {
        self.items += items;
        self.bytes += size::of(&plan);
        self.plan.resources.extend(plan.resources);
        self.plan.templates.extend(plan.templates);
        self.plan.scopes.extend(plan.scopes);
        self.plan.rules.extend(plan.rules);
    }

    /// Returns whether nothing is left, like [`Page::add_scopes`].
    fn add_catalogue(&mut self, state: &State, cursor: &mut Cursor) -> bool {
        let resources = state.catalogue().map(|(_, resource)| Ok(resource));
        for item in resources.chain(state.templates().map(Err)).skip(cursor.catalogue) {
            if self.is_full() {
                return false;
            }
            let mut one = Plan::default();
            match item {
                Ok(resource) => one.resources.push(resource.clone()),
                Err(template) => one.templates.push(export::planned_template(state, template)),
            }
            self.add(1, plan::encode(&one));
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
            if self.is_full() || looked_at == page::MOST_LOOKED_AT {
                return Ok(false);
            }
            looked_at += 1;
            cursor.scope = scope.path.to_string();
            if level(scope) > lowest {
                continue;
            }
            let mut planned = export::planned_scope(state, scope);
            if compact {
                export::omit_template_quotas(state, &mut planned);
            }
            let items = 1 + planned.quotas.len();
            let mut one = plan::encode(&Plan { scopes: vec![planned], ..Plan::default() });
            if is_cut(scope, lowest) {
                one.scopes.iter_mut().for_each(|scope| scope.keep_unnamed = true);
                cursor.scope = last_below(state, scope).path.to_string();
                scopes = page::scopes(state, within, &cursor.scope)?;
            }
            export_rules(state, within, scope, &mut one.scopes[0], &mut one.rules);
            self.add(items + one.rules.len(), one);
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
