//! A standing in words. They name no flag or field, since every interface shows them.

use quorate_describe::{distance, utc};
use quorate_ledger::money::COST;
use quorate_ledger::{Amount, LogTime};
use quorate_proto::v1::{self, Remedy, Rule};

/// The way to wait for room.
#[derive(Clone, Copy)]
pub(super) enum Wait {
    Retry,
    Queue,
    /// In the queue, within a guarantee.
    Reclaim,
    /// In the queue, where the request has been.
    Longer,
}

/// An obstacle without its figures. A lock has no rule.
pub(super) fn obstacle_text(rule: Rule, scope: &str, resource: &str) -> String {
    let subject = match rule {
        Rule::Unspecified => "a lock on",
        Rule::Hidden => "a hidden limit of",
        Rule::Cap | Rule::LabelCap => "a cap of",
        Rule::Rate => "the rate of",
        Rule::Booked => "bookings of",
        Rule::Guaranteed | Rule::LendingLimit => "others' guarantees of",
        Rule::Earmarked => "earlier queued requests for",
        Rule::SoftLimit => "the soft limit of",
        Rule::HardLimit | Rule::BurstLimit | Rule::BurstEnded | Rule::PeriodLimit => "the limit of",
    };
    format!("{subject} {resource} at {scope}")
}

fn ask_text(standing: &v1::QuotaStanding) -> String {
    let noun = |it: &v1::SuggestedIncrease| match (it.guarantee, it.window.is_empty()) {
        (true, _) => "guarantee",
        (false, true) => "limit",
        (false, false) => "cap",
    };
    let mut nouns: Vec<_> = standing.asks.iter().map(noun).collect();
    nouns.dedup();
    match nouns[..] {
        ["limit"] => "ask for an increase".to_owned(),
        _ => format!("ask for a higher {}", nouns.join(" and ")),
    }
}

/// `is_less` says that a hidden obstacle denies the amount that the visible limits leave.
pub(super) fn of(
    standing: &v1::QuotaStanding,
    asked: Option<Amount>,
    is_less: bool,
    wait: Wait,
    now: LogTime,
) -> String {
    let resource = &standing.resource;
    let binding = standing.binding.iter().map(|it| it.description.as_str()).collect::<Vec<_>>().join(" and ");
    let cause = if binding.is_empty() { binding } else { format!(", because of {binding}") };
    let mut text = match (standing.blocked, asked, &standing.available) {
        (true, Some(asked), _) => format!("You cannot take {asked} {resource} now{cause}."),
        (true, None, _) => format!("You can take no {resource} now{cause}."),
        (false, Some(asked), _) if standing.unknown_cost => {
            return format!("You can take {asked} {resource} now, if your budget covers its cost.");
        }
        (false, Some(asked), _) => return format!("You can take {asked} {resource} now."),
        (false, None, Some(most)) if is_less => {
            format!("You can take less than {most} {resource} now{cause}.")
        }
        (false, None, Some(most)) if standing.hidden_limit => {
            format!("You can take at most {most} {resource} now{cause}. A hidden limit may allow less.")
        }
        (false, None, Some(most)) if standing.unknown_cost => {
            format!(
                "You can take at most {most} {resource} now{cause}. Its cost counts against your budget too."
            )
        }
        (false, None, Some(most)) => format!("You can take up to {most} {resource} now{cause}."),
        (false, None, None) if standing.hidden_limit => {
            format!("You can take {resource} now, up to a hidden limit.")
        }
        (false, None, None) if resource == COST => format!("There is no limit on {resource}."),
        (false, None, None) => {
            format!("There is no limit on {resource} itself; any cost of it counts against your budget.")
        }
    };
    let remedy = |remedy| match (remedy, wait, standing.lifts_at_ms) {
        (Remedy::Wait, Wait::Reclaim, _) => {
            "wait in the queue, which reclaims your guarantee from borrowers".to_owned()
        }
        (Remedy::Wait, Wait::Longer, 0) => "wait longer".to_owned(),
        (Remedy::Wait, Wait::Queue, 0) => "wait in the queue".to_owned(),
        (Remedy::Wait, _, time) if time >= now + 1_000 => {
            format!("wait until {} ({})", utc(time), distance(time, now))
        }
        (Remedy::Wait, _, 1..) => "try again in a second".to_owned(),
        (Remedy::Wait | Remedy::Unspecified, ..) => "try again later".to_owned(),
        (Remedy::Borrow, ..) => "borrow with a preemptible request".to_owned(),
        (Remedy::TopUp, ..) => "top up the balance".to_owned(),
        (Remedy::Ask, ..) => ask_text(standing),
    };
    let remedies: Vec<_> = standing.remedies().map(remedy).collect();
    if !remedies.is_empty() {
        text += &format!(" To get more, {}.", remedies.join(", or "));
    } else if standing.blocked && standing.open_increase_id == 0 {
        text += if asked.is_some() && standing.available.as_deref() != Some("0") {
            " Take less, or contact an administrator."
        } else {
            " Contact an administrator."
        };
    }
    if standing.open_increase_id > 0 {
        text += &format!(" The increase {} awaits a decision.", standing.open_increase_id);
        if standing.blocked && !standing.asks.is_empty() {
            text += " It does not suffice, and a quota has one open request at a time: wait for it, or withdraw it.";
        }
    }
    text
}
