//! Spends and their money in words.

use quorate_client::v1;

use super::output::one_line;

pub(crate) fn payer(payment: &v1::Payment) -> String {
    match payment.payer() {
        v1::Payer::Credit if payment.credit.is_empty() => "the credits".into(),
        v1::Payer::Elsewhere => "a payment or statement outside the quota".into(),
        v1::Payer::Credit if payment.allotment => format!("allotment {}", one_line(&payment.credit)),
        v1::Payer::Credit => format!("credit {}", one_line(&payment.credit)),
        v1::Payer::Debt => "the debt".into(),
        v1::Payer::Allowance | v1::Payer::Unspecified => "the allowance".into(),
    }
}

/// The charge of an answer, each line begun by a line break; nothing without one.
pub(crate) fn charged(cost: &str, id: u64) -> String {
    let cost = (!cost.is_empty()).then(|| format!("\n  charge: {cost} cost_usd"));
    cost.into_iter().chain((id > 0).then(|| format!("\n  charge id: {id}"))).collect()
}

/// The same for a refund.
pub(crate) fn returned(returned: Option<&v1::Returned>) -> String {
    let Some(v1::Returned { lines, repayments }) = returned else { return String::new() };
    let repaid = repayments.iter().filter_map(|it| {
        let paid = it.payment.as_ref()?;
        let end = match paid.payer() {
            _ if !it.forfeited => "",
            v1::Payer::Credit => " (forfeited: the credit has ended)",
            v1::Payer::Debt => " (written off already)",
            _ => " (of an earlier period)",
        };
        if paid.payer() == v1::Payer::Elsewhere {
            return Some(format!(
                "\n    {} {} to the statement, which had the debt of {}",
                paid.amount, it.resource, it.scope
            ));
        }
        let to = if paid.payer() == v1::Payer::Debt { "off" } else { "to" };
        Some(format!("\n    {} {} {to} {} of {}{end}", paid.amount, it.resource, payer(paid), it.scope))
    });
    format!("\n  returned: {}{}", lines_text(lines), repaid.collect::<String>())
}

/// Lines as they are written.
pub(crate) fn lines_text(lines: &[v1::HoldAmount]) -> String {
    let text = |line: &v1::HoldAmount| format!("{}:{}={}", line.scope, line.resource, line.amount);
    lines.iter().map(text).collect::<Vec<_>>().join(" ")
}
