//! Holds, waiters and bookings in words.

use quorate_client::v1;
use quorate_describe::{over_text, span_text, utc};

use super::output::one_line;

pub(crate) fn window_text(window: &v1::Window) -> String {
    format!("{} to {}", utc(window.start_ms), utc(window.end_ms))
}

/// "4, 7".
pub(crate) fn ids_text(ids: &[u64]) -> String {
    ids.iter().map(u64::to_string).collect::<Vec<_>>().join(", ")
}

/// Defaults are left out.
pub(crate) fn scheduling_words(priority: i32, preemptible: bool, confirm_release: bool) -> Vec<String> {
    let words = [
        preemptible.then(|| "preemptible".to_owned()),
        (priority != 0).then(|| format!("priority {priority}")),
        confirm_release.then(|| "confirms its release".to_owned()),
    ];
    words.into_iter().flatten().collect()
}

pub(crate) fn flag_words(lasting: bool, defer_cost: bool) -> impl Iterator<Item = String> {
    [lasting.then_some("lasting"), defer_cost.then_some("cost deferred")]
        .into_iter()
        .flatten()
        .map(str::to_owned)
}

/// "hold 17: acme/ml:gpu=2, priority 0, job train-7".
pub(crate) fn summary(hold: &v1::Hold) -> String {
    let mut words = vec![lines_text(hold), format!("priority {}", hold.priority), purpose(hold)];
    words.retain(|word| !word.is_empty());
    format!("hold {}: {}", hold.hold_id, words.join(", "))
}

pub(crate) fn lines_text(hold: &v1::Hold) -> String {
    let text = |lines: &[v1::HoldLine]| lines.iter().map(line_text).collect::<Vec<_>>().join(" ");
    let choices: Vec<_> = hold.alternatives.iter().map(|it| text(&it.lines)).collect();
    if choices.is_empty() { text(&hold.lines) } else { choices.join(" or ") }
}

/// A line as it is written; where a part is committed, how much.
pub(crate) fn line_text(line: &v1::HoldLine) -> String {
    let v1::HoldLine { scope, resource, held, used } = line;
    match (held.as_str(), used.as_str()) {
        (amount, "0" | "") | ("0" | "", amount) => format!("{scope}:{resource}={amount}"),
        (held, used) => format!("{scope}:{resource}={held} (and {used} committed)"),
    }
}

pub(crate) fn purpose(hold: &v1::Hold) -> String {
    let names = [("name", &hold.name), ("key", &hold.key), ("job", &hold.job), ("consumer", &hold.consumer)];
    let names = names.into_iter().filter(|(_, name)| !name.is_empty());
    let mut words: Vec<String> = names.map(|(what, name)| format!("{what} {name}")).collect();
    words.extend(hold.labels.iter().map(|(key, value)| format!("{key}={value}")));
    words.join(", ")
}

/// Defaults are left out.
pub(crate) fn job_words(alternative: u32, run_ms: u64, unacknowledged: bool) -> impl Iterator<Item = String> {
    let words = [
        (alternative > 0).then(|| format!("alternative {alternative}")),
        (run_ms > 0).then(|| format!("run time {}", span_text(run_ms))),
        unacknowledged.then(|| "unacknowledged".to_owned()),
    ];
    words.into_iter().flatten()
}

pub(crate) fn earmark_text(earmark: v1::Earmark) -> Option<&'static str> {
    match earmark {
        v1::Earmark::Unspecified => None,
        v1::Earmark::Claim => Some("claimant"),
        v1::Earmark::DependentClaim => Some("claimant behind earlier claims"),
        v1::Earmark::Head => Some("head of the queue"),
    }
}

/// Limits that were gone over, one line each, each begun by a line break.
pub(crate) fn warnings(warnings: &[v1::Blocking], omitted: u32) -> String {
    let line = |over| format!("\n  warning: {}", one_line(&over_text(over)));
    let mut text: String = warnings.iter().map(line).collect();
    if omitted > 0 {
        text.push_str(&format!("\n  and {omitted} more warnings"));
    }
    text
}
