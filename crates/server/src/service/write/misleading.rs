//! Refuses commands that the ledger would carry out, but not as their caller means them. Old logs have such commands,
//! so the ledger itself must go on taking them.

use quorate_codec::command::Message;
use quorate_ledger::Malformed;

const LITERAL: &str = "has a *, which is not a wildcard here and would match only that very text";

pub(super) fn check(message: &Message) -> Result<(), Malformed> {
    match message {
        Message::Refund(refund) if refund.charge_id == 0 && !refund.job.is_empty() => Err(Malformed::new(
            "job",
            "does not select the spends to refund; find the job's charge with quorate charge list, and refund it by \
             its id",
        )),
        // Ending such a price stays possible.
        Message::SetPrice(price)
            if price.amount != "inherit" && price.labels.values().any(|value| value.contains('*')) =>
        {
            let remedy = "give each value a price, or set one without the label for all other values";
            Err(Malformed::new("labels", format!("{LITERAL}; {remedy}")))
        }
        Message::PutRule(put) if put.rule.as_ref().is_some_and(|rule| rule.selector.contains('*')) => Err(
            Malformed::new("rule.selector", format!("{LITERAL}; write KEY in (A,B), or KEY for any value")),
        ),
        _ => Ok(()),
    }
}
