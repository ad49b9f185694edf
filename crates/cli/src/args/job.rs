//! Alternatives and run times: the options that `reserve` and `run` share, and how they read.

use clap::{ArgMatches, Args};
use quorate_client::v1;

use super::times::span;
use super::values;

#[derive(Debug, Clone, Args)]
pub(crate) struct JobArgs {
    /// Lines at the same scopes to take instead, joined by commas; may be repeated, in order of preference
    #[arg(long = "or", value_name = "LINE[,LINE…]", value_parser = alternative, conflicts_with = "booking")]
    pub(crate) alternatives: Vec<v1::Alternative>,
    /// The run time: the hold ends this long after its grant, even if renewed [default: the quotas' --max-run]
    #[arg(long = "for", value_name = "DURATION", value_parser = span)]
    pub(crate) run: Option<u64>,
}

pub(crate) fn line(v1::HoldAmount { scope, resource, amount }: v1::HoldAmount) -> v1::Line {
    v1::Line { scope, resource, amount, ..Default::default() }
}

/// A scope may contain commas, so only one behind a whole line separates.
fn alternative(text: &str) -> Result<v1::Alternative, String> {
    let (mut lines, mut start) = (Vec::new(), 0);
    for (comma, _) in text.match_indices(',') {
        if let Ok(amount) = values::hold_line(&text[start..comma]) {
            lines.push(line(amount));
            start = comma + 1;
        }
    }
    lines.push(line(values::hold_line(&text[start..])?));
    Ok(v1::Alternative { lines })
}

/// Refuses `A --or B C`, where C looks like a part of the alternative, but would join A.
pub(crate) fn check_order(verb: &ArgMatches) -> Result<(), String> {
    if !matches!(verb.try_contains_id("alternatives"), Ok(true)) {
        return Ok(());
    }
    let mut words = Vec::new();
    for (id, is_line) in [("lines", true), ("alternatives", false)] {
        let given = verb.indices_of(id).into_iter().flatten().zip(verb.get_raw(id).into_iter().flatten());
        words.extend(given.map(|(index, word)| (index, is_line, word.to_string_lossy())));
    }
    words.sort_unstable();
    let (mut spelling, mut has_line, mut is_behind_or, mut is_split) = (String::new(), false, false, false);
    for (_, is_line, word) in words {
        spelling += match (is_line, is_behind_or) {
            (false, _) => " --or ",
            (true, false) => " ",
            (true, true) => ",",
        };
        spelling += &word;
        is_split |= is_line && is_behind_or;
        is_behind_or |= has_line && !is_line;
        has_line |= is_line;
    }
    if is_split {
        return Err(format!(
            "lines stand both before and behind an --or; join those of an alternative with commas:{spelling}"
        ));
    }
    Ok(())
}

/// The lines as arguments.
pub(crate) fn lines_text(lines: &[v1::Line]) -> String {
    let lines = lines.iter().map(|line| format!("{}:{}={}", line.scope, line.resource, line.amount));
    lines.collect::<Vec<_>>().join(" ")
}

/// "alternative 1: team:a100=16"; `None` unless one of several was granted.
pub(crate) fn choice_text(request: &v1::ReserveRequest, response: &v1::ReserveResponse) -> Option<String> {
    let lines = quorate_client::granted_lines(request, response);
    (!request.alternatives.is_empty() && response.outcome() != v1::Outcome::Waiting)
        .then(|| format!("alternative {}: {}", response.alternative, lines_text(lines)))
}
