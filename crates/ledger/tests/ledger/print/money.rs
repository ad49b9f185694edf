//! Receipts, refunds and statements.

use quorate_ledger::event::InvoiceEvent;
use quorate_ledger::money::{Article, Basis, Size, Statement};
use quorate_ledger::outcome::Returned;
use quorate_ledger::value::Sum;
use quorate_ledger::{Event, State};

use super::over_time::date;
use super::{joined, labelled, place};

fn marked(basis: Basis) -> String {
    if basis == Basis::Measured { String::new() } else { format!(" ({basis:?})") }
}

/// The charge and the refund of an event.
pub fn receipts(state: &State, event: &Event) -> String {
    let (charging, mut text) = (event.charging(|| state.plain_charge_id(event.revision)), String::new());
    if let Some(Returned { lines, repayments }) = charging.returned.as_deref() {
        text += &format!(
            "    returned {}\n",
            joined(lines, |(quota, amount)| format!("{amount} {}", quota.resource))
        );
        for it in repayments {
            let end = if it.is_forfeited { ", forfeited" } else { "" };
            text += &format!(
                "      {} {}: {} to {:?}{end}\n",
                it.place.scope, it.place.resource, it.amount, it.payer
            );
        }
    }
    let Some(receipt) = charging.charge_id.and_then(|id| Some(event.charge(id)?.receipt)) else {
        return text;
    };
    text += &format!(
        "    charge {} of {}{}\n",
        receipt.id,
        date(receipt.lines[0].times.1),
        marked(receipt.basis)
    );
    for posting in receipt.lines.iter().flat_map(|line| &line.postings) {
        let payers = joined(&posting.payers, |(payer, amount)| format!("{amount} by {payer:?}"));
        text += &format!("      {}: {payers}\n", place(state, posting.place.0, posting.place.1));
    }
    text
}

fn statement(it: &Statement) -> String {
    let line = |(article, size): &(Article, Size)| {
        let (name, labels) =
            (article.resource.as_ref().map_or("other", |name| name.as_str()), labelled(&article.labels));
        let price = article.unit_price.map(|price| format!(" {} × {} =", size.quantity, Sum::from(price)));
        let adjusts = article.adjusts.map(|month| format!(", adjusts {month}")).unwrap_or_default();
        format!(
            "\n      {name}{labels}:{} {}{}{adjusts}",
            price.unwrap_or_default(),
            size.cost,
            marked(article.basis)
        )
    };
    let Statement { number, path, month, sums, carried_in, .. } = it;
    let (due, out, lines) = (it.due(), it.carried_out(), sums.lines.iter().map(line).collect::<String>());
    let discounts =
        if sums.discounts.is_zero() { String::new() } else { format!(" ({} of discounts)", sums.discounts) };
    format!(
        "\n    {number}: {path} {month}: due {due}, credits {}{discounts}, carried {carried_in} in and {out} out{lines}",
        sums.credits
    )
}

pub fn invoice(event: &InvoiceEvent) -> String {
    match event {
        InvoiceEvent::Enabled { path, enrollment: Some(_), .. } => format!("invoices enabled at {path}"),
        InvoiceEvent::Enabled { path, .. } => format!("invoices disabled at {path}"),
        InvoiceEvent::Closed { statements, .. } => {
            format!("statements{}", statements.iter().map(statement).collect::<String>())
        }
    }
}
