//! Customers and statements: their commands, events and stored form.

use quorate_ledger::command::{Action, CloseInvoices, EnableInvoices};
use quorate_ledger::event::InvoiceEvent;
use quorate_ledger::money::{Article, Enrollment, MonthSums, Size, Statement, StatementNumber};
use quorate_ledger::value::{Month, Window};
use quorate_ledger::{Body, Malformed, ScopeId};
use quorate_proto::v1;
use quorate_proto::v1::event::Body as Message;

use crate::charge::{
    decode_basis, decode_labels, decode_month, decode_price, decode_signed, each, encode_sum,
};
use crate::command::{encode_labels, path};
use crate::rejection::{decode_name, decode_path};
use crate::timing::{decode_zone, encode_zone, said};
use crate::{Corrupt, array, number};

const WHAT: &str = "a statement";

fn or_empty(value: Option<impl ToString>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}

/// Reads the month of a request, if it has one.
pub fn month(text: &str) -> Result<Option<Month>, Malformed> {
    said(text).map(Month::parse).transpose().map_err(|problem| Malformed::new("month", problem))
}

pub(crate) fn decode_enable(message: &v1::EnableInvoicesRequest) -> Result<Action, Malformed> {
    let zone = decode_zone(&message.tz, &message.tz_rule).map_err(|problem| Malformed::new("tz", problem))?;
    let command =
        EnableInvoices { scope: path("scope", &message.scope)?, zone, each_child: message.each_child };
    Ok(Action::EnableInvoices(Box::new(command)))
}

pub(crate) fn encode_enable(command: &EnableInvoices) -> v1::EnableInvoicesRequest {
    let (scope, (tz, tz_rule)) = (command.scope.to_string(), encode_zone(command.zone.as_ref()));
    v1::EnableInvoicesRequest { scope, each_child: command.each_child, tz, tz_rule, ..Default::default() }
}

pub(crate) fn decode_close(message: &v1::CloseInvoicesRequest) -> Result<Action, Malformed> {
    let scope = said(&message.scope).map(|text| path("scope", text)).transpose()?;
    Ok(Action::CloseInvoices(Box::new(CloseInvoices {
        scope,
        through: month(&message.month)?,
        cursor: message.cursor(),
    })))
}

pub(crate) fn encode_close(command: &CloseInvoices) -> v1::CloseInvoicesRequest {
    let (scope, month) = (or_empty(command.scope.as_ref()), or_empty(command.through));
    v1::CloseInvoicesRequest {
        scope,
        month,
        cursor: Some(command.cursor).filter(|id| *id > 0),
        ..Default::default()
    }
}

pub(crate) fn encode_enrollment(Enrollment { zone, each_child, since }: &Enrollment) -> v1::Enrollment {
    let (tz, tz_rule) = encode_zone(zone.as_ref());
    v1::Enrollment { each_child: *each_child, tz, tz_rule, since_ms: *since, ..Default::default() }
}

pub(crate) fn decode_enrollment(message: &v1::Enrollment) -> Result<Enrollment, Corrupt> {
    let zone = decode_zone(&message.tz, &message.tz_rule).map_err(|problem| Corrupt::new(WHAT, problem))?;
    Ok(Enrollment { zone, each_child: message.each_child, since: message.since_ms })
}

pub(crate) fn encode_event(event: &InvoiceEvent) -> Message {
    match event {
        InvoiceEvent::Enabled { scope, path, enrollment } => {
            let terms = enrollment.as_ref().map(encode_enrollment).unwrap_or_default();
            let message = v1::Enrollment { scope_id: scope.0, scope: path.to_string(), ..terms };
            if enrollment.is_some() {
                Message::InvoicesEnabled(message)
            } else {
                Message::InvoicesDisabled(message)
            }
        }
        InvoiceEvent::Closed { path, statements, next } => Message::StatementsIssued(v1::InvoicesClosed {
            scope: or_empty(path.as_ref()),
            statements: statements.iter().map(encode).collect(),
            next_cursor: *next,
        }),
    }
}

pub(crate) fn decode_enabled(message: &v1::Enrollment, is_enabled: bool) -> Result<Body, Corrupt> {
    let (scope, path) = (ScopeId(message.scope_id), decode_path(&message.scope)?);
    let enrollment = is_enabled.then(|| decode_enrollment(message)).transpose()?;
    Ok(Body::Invoice(Box::new(InvoiceEvent::Enabled { scope, path, enrollment })))
}

pub(crate) fn decode_closed(message: &v1::InvoicesClosed) -> Result<Body, Corrupt> {
    let (path, statements) =
        (said(&message.scope).map(decode_path).transpose()?, each(&message.statements, decode)?);
    Ok(Body::Invoice(Box::new(InvoiceEvent::Closed { path, statements, next: message.next_cursor })))
}

fn encode_sums(MonthSums { window, lines, credits, discounts }: &MonthSums) -> v1::Statement {
    let line = |(article, size): &(Article, Size)| v1::StatementLine {
        resource: or_empty(article.resource.as_ref()),
        labels: encode_labels(&article.labels),
        quantity: encode_sum(size.quantity),
        unit_price: or_empty(article.unit_price.map(number::write)),
        per_hour: article.per_hour,
        cost: size.cost.to_string(),
        basis: article.basis as i32,
        adjusts: or_empty(article.adjusts),
    };
    let (lines, credits_applied) = (lines.iter().map(line).collect(), credits.to_string());
    let payments = if discounts.is_zero() { String::new() } else { (*credits - *discounts).to_string() };
    v1::Statement {
        start_ms: window.start,
        end_ms: window.end,
        lines,
        credits_applied,
        discounts: encode_sum(*discounts),
        payments,
        ..Default::default()
    }
}

fn decode_sums(message: &v1::Statement) -> Result<MonthSums, Corrupt> {
    let line = |line: &v1::StatementLine| {
        let article = Article {
            adjusts: said(&line.adjusts).map(decode_month).transpose()?,
            resource: said(&line.resource).map(decode_name).transpose()?,
            labels: decode_labels(&line.labels)?,
            unit_price: decode_price(&line.unit_price)?,
            per_hour: line.per_hour,
            basis: decode_basis(line.basis)?,
        };
        Ok((article, Size { quantity: decode_signed(&line.quantity)?, cost: decode_signed(&line.cost)? }))
    };
    let window = Window { start: message.start_ms, end: message.end_ms };
    Ok(MonthSums {
        window,
        lines: each(&message.lines, line)?,
        credits: decode_signed(&message.credits_applied)?,
        discounts: decode_signed(&message.discounts)?,
    })
}

/// Without a number and hashes.
pub fn encode_open(statement: &Statement) -> v1::Statement {
    let due = statement.due().to_string();
    let (whole, cents) = due.split_once('.').unwrap_or((&due, ""));
    v1::Statement {
        scope: statement.path.to_string(),
        customer_id: statement.customer.0,
        ancestor_ids: statement.ancestors.iter().map(|scope| scope.0).collect(),
        month: statement.month.to_string(),
        tz: statement.zone.clone(),
        closed_at_ms: statement.closed_at,
        cost: statement.sums.cost().to_string(),
        carried_in: statement.carried_in.to_string(),
        due: format!("{whole}.{cents:0<2}"),
        carried_out: statement.carried_out().to_string(),
        ..encode_sums(&statement.sums)
    }
}

pub fn encode(statement: &Statement) -> v1::Statement {
    let (previous_hash, hash) = (statement.previous.into(), statement.head().hash.into());
    v1::Statement { number: statement.number.to_string(), previous_hash, hash, ..encode_open(statement) }
}

pub(crate) fn decode_number(text: &str) -> Result<StatementNumber, Corrupt> {
    StatementNumber::parse(text).map_err(|problem| Corrupt::new(WHAT, problem))
}

/// Also checks its totals and its hash.
pub fn decode(message: &v1::Statement) -> Result<Statement, Corrupt> {
    let statement = Statement {
        number: decode_number(&message.number)?,
        customer: ScopeId(message.customer_id),
        path: decode_path(&message.scope)?,
        ancestors: message.ancestor_ids.iter().copied().map(ScopeId).collect(),
        month: decode_month(&message.month)?,
        zone: message.tz.clone(),
        closed_at: message.closed_at_ms,
        sums: decode_sums(message)?,
        carried_in: decode_signed(&message.carried_in)?,
        previous: array(&message.previous_hash, WHAT, "the previous hash")?,
    };
    if encode(&statement) != *message {
        return Err(Corrupt::new(
            WHAT,
            format!("number {} does not match its totals or its hash", statement.number),
        ));
    }
    Ok(statement)
}
