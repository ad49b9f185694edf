//! Making customers, and closing their months.

use std::collections::BTreeSet;

use quorate_base::reason;

use super::{Context, Decided, unchanged};
use crate::command::{CloseInvoices, EnableInvoices};
use crate::event::InvoiceEvent;
use crate::money::{ChainHead, Customer, Enrollment, OpenMonth, Statement, unit_hours};
use crate::value::{Month, Zone, time_text};
use crate::{Body, Decision, LogTime, Path, Rejection, Scope, ScopeId, State, refusal};

/// Most scopes that one step of a closing visits.
const MAX_VISITS: usize = 16_384;

/// A step ends once its statements and their lines are so many.
const MAX_ITEMS: usize = 1_024;

fn decision(event: InvoiceEvent) -> Decision {
    Decision::plain(Body::Invoice(Box::new(event)))
}

fn zone_name(zone: Option<&Zone>) -> &str {
    zone.map_or("UTC", Zone::name)
}

pub(crate) fn enable(cx: Context<'_>, command: &EnableInvoices) -> Decided {
    let (state, EnableInvoices { scope: path, zone, each_child }) = (cx.state, command.clone());
    let scope = super::tree::found(state, &path)?;
    if let Some(old) = state.money.enrollments().get(&scope.id) {
        let old_zone = zone_name(old.zone.as_ref());
        if (old_zone, old.each_child) == (zone_name(zone.as_ref()), each_child) {
            return Ok(unchanged("EnableInvoices", 0));
        }
        let subject = if old.each_child { "each child of " } else { "" };
        let problem =
            format!("{subject}{path} is invoiced in {old_zone}; first run: quorate invoice disable {path}");
        return Err(refusal(reason::INVOICES_ENABLED, problem));
    }
    if is_enrolled_above(state, scope) {
        return Err(refusal(
            reason::NESTED_CUSTOMER,
            format!("{path} is invoiced already, and customers cannot nest"),
        ));
    }
    check_no_customer(state, scope)?;
    let enrollment = Some(Enrollment { zone, each_child, since: cx.now });
    Ok(decision(InvoiceEvent::Enabled { scope: scope.id, path, enrollment }))
}

pub(crate) fn disable(cx: Context<'_>, path: &Path) -> Decided {
    let scope = super::tree::found(cx.state, path)?;
    if cx.state.money.enrollments().contains_key(&scope.id) {
        Ok(decision(InvoiceEvent::Enabled { scope: scope.id, path: path.clone(), enrollment: None }))
    } else if is_enrolled_above(cx.state, scope) {
        Err(refusal(
            reason::INVOICES_ENABLED,
            format!("the invoices of {path} were enabled at a scope above it"),
        ))
    } else {
        Ok(unchanged("DisableInvoices", 0))
    }
}

/// Whether a child of the scope belongs to a customer.
pub(super) fn is_enrolled_above(state: &State, scope: &Scope) -> bool {
    state.path_up(scope.id).any(|above| state.money.enrollments().contains_key(&above.id))
}

pub(super) fn check_no_customer(state: &State, top: &Scope) -> Result<(), Rejection> {
    match state.subtree(top.id).find(|scope| state.money.enrollments().contains_key(&scope.id)) {
        Some(scope) => Err(refusal(
            reason::NESTED_CUSTOMER,
            format!("{} has invoices enabled, and customers cannot nest", scope.path),
        )),
        None => Ok(()),
    }
}

/// One step of a closing.
struct Closing<'a> {
    cx: Context<'a>,
    through: Option<Month>,
    head: ChainHead,
    statements: Vec<Statement>,
    items: usize,
}

pub(crate) fn close(cx: Context<'_>, command: &CloseInvoices) -> Decided {
    let state = cx.state;
    let top = command.scope.as_ref().map(|path| super::tree::found(state, path)).transpose()?.map(|it| it.id);
    let mut closing = Closing {
        cx,
        through: command.through,
        head: state.money.chain_head(),
        statements: Vec::new(),
        items: 0,
    };
    let mut next = None;
    for (visits, (id, is_within)) in state.customer_scan(top, command.cursor).enumerate() {
        if visits >= MAX_VISITS || is_within && !closing.customer(id)? {
            next = Some(id.0);
            break;
        }
    }
    if closing.statements.is_empty() && next.is_none() {
        return Ok(unchanged("CloseInvoices", 0));
    }
    Ok(decision(InvoiceEvent::Closed { path: command.scope.clone(), statements: closing.statements, next }))
}

impl Closing<'_> {
    /// Returns whether the step had room for all months of the customer.
    fn customer(&mut self, id: ScopeId) -> Result<bool, Rejection> {
        let Context { state, now, .. } = self.cx;
        let Some(mut customer) = state.money.customer(&state.tree, id) else { return Ok(true) };
        let is_present = state.is_customer(id);
        loop {
            // A former customer gets a statement only for a month with lines.
            let open =
                state.money.open_months(id).map(|(month, _)| month).find(|month| *month >= customer.next);
            let month = if is_present { Some(customer.next) } else { open };
            let Some(month) = month.filter(|month| self.through.is_none_or(|last| *month <= last)) else {
                return Ok(true);
            };
            let statement = state.draft_statement(id, &customer, month);
            let end = statement.sums.window.end;
            if now < end && self.through.is_none() {
                return Ok(true);
            } else if now < end {
                let problem =
                    format!("{month} has not ended: for {} it ends at {}", statement.path, time_text(end));
                return Err(refusal(reason::MONTH_NOT_ENDED, problem));
            } else if state.has_backlog(end) {
                return Err(refusal(
                    reason::ACCRUALS_PENDING,
                    format!("cost of {month} is still being charged: try again"),
                ));
            } else if self.items >= MAX_ITEMS {
                return Ok(false);
            }
            let number = self.head.number.next_in(state.epoch().id);
            let statement = Statement { number, previous: self.head.hash, closed_at: now, ..statement };
            (self.head, customer.next, customer.carry) =
                (statement.head(), month.next(), statement.carried_out());
            self.items += 1 + statement.sums.lines.len();
            self.statements.push(statement);
        }
    }
}

impl State {
    /// The scopes from a number on, and whether each is within `top`. Unlike paths, numbers cover deleted customers.
    pub fn customer_scan(&self, top: Option<ScopeId>, cursor: u32) -> impl Iterator<Item = (ScopeId, bool)> {
        let single = top.filter(|top| self.is_customer(*top));
        let is_within = move |id| {
            top.is_none_or(|top| self.home_of_customer(id).is_some_and(|it| self.is_within(it, top)))
        };
        single
            .map_or(cursor..self.tree.next_scope().0, |id| id.0..id.0 + 1)
            .map(ScopeId)
            .map(move |id| (id, is_within(id)))
    }

    /// A month as it stands, without a number.
    pub(crate) fn draft_statement(&self, id: ScopeId, customer: &Customer, month: Month) -> Statement {
        let ((path, ancestors), zone) = (self.whereabouts(id, customer), customer.zone.as_ref());
        let mut sums = self
            .money
            .months()
            .get(&(id, month))
            .map_or_else(|| OpenMonth::new(month.window(zone)).sums(), OpenMonth::sums);
        for (article, size) in sums.lines.iter_mut().filter(|(article, _)| article.per_hour) {
            size.quantity = unit_hours(size.cost, article.unit_price);
        }
        let (number, previous, closed_at) = Default::default();
        let (zone, carried_in) = (zone_name(zone).to_owned(), customer.carry);
        Statement {
            number,
            customer: id,
            path,
            ancestors,
            month,
            zone,
            closed_at,
            sums,
            carried_in,
            previous,
        }
    }

    /// The months of a customer that are not closed, each as if those before it were.
    pub fn open_statements(&self, id: ScopeId, now: LogTime) -> Vec<Statement> {
        let Some(mut customer) = self.money.customer(&self.tree, id) else { return Vec::new() };
        let current = self
            .money
            .enrollment_of(&self.tree, id)
            .map(|it| Month::at(now, it.zone.as_ref()).max(customer.next));
        let months: BTreeSet<_> = self.money.open_months(id).map(|(month, _)| month).chain(current).collect();
        let draft = |month| {
            let statement = self.draft_statement(id, &customer, month);
            customer.carry = statement.carried_out();
            statement
        };
        months.into_iter().map(draft).collect()
    }
}
