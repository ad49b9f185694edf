//! The commands of scripts on requests for more quota.

use quorate_ledger::LogTime;
use quorate_ledger::command::{Action, ApproveIncrease, AskIncrease, DenyIncrease, RaiseEnd};
use quorate_ledger::tree::{AutoApprove, CapSelector, IncreaseTarget};
use quorate_ledger::value::Every;
use rust_decimal::Decimal;

use super::Result;
use super::arguments::{Arguments, decimal, duration};
use super::parse::Made;

pub fn action(name: &str, arguments: &Arguments, now: LogTime) -> Result<Made<Action>> {
    arguments.check_keys(&["until_in", "amount", "reason", "cap", "selector"])?;
    let (until, reason) = (arguments.time_in("until_in", now)?, arguments.key("reason"));
    if name == "ask" {
        let ((scope, resource), amount) = (arguments.quota()?, decimal(arguments.word(2)?)?);
        let until = until
            .map(RaiseEnd::At)
            .or(arguments.has_word("lasting").then_some(RaiseEnd::Never))
            .or(arguments.has_word("period").then_some(RaiseEnd::Period));
        let target = match arguments.key("cap") {
            Some(window) => IncreaseTarget::Cap(
                Every::parse(window)?,
                arguments.key("selector").map(CapSelector::parse).transpose()?,
            ),
            None if arguments.has_word("guarantee") => IncreaseTarget::Guarantee,
            None => IncreaseTarget::Limit,
        };
        let ask =
            AskIncrease { scope, resource, target, amount, until, reason: reason.unwrap_or("launch").into() };
        return Ok(ask.checked().map(Box::new).map(Action::AskIncrease));
    }
    let (id, reason) = (arguments.word(0)?.parse()?, reason.unwrap_or(""));
    let amount = arguments.key("amount").map(decimal).transpose()?;
    Ok(match name {
        "approve" => ApproveIncrease { id, amount, resource: None, until, reason: reason.into() }
            .checked()
            .map(Box::new)
            .map(Action::ApproveIncrease),
        "deny" => DenyIncrease::new(id, reason).map(Action::DenyIncrease),
        _ => Ok(Action::WithdrawIncrease(id)),
    })
}

/// Reads "16" or "16/7d".
pub fn auto_approve(text: &str) -> Result<AutoApprove<Decimal>> {
    let (up_to, span) = text.split_once('/').map_or((text, None), |(up_to, span)| (up_to, Some(span)));
    Ok(AutoApprove { up_to: decimal(up_to)?, for_ms: span.map(duration).transpose()? })
}
