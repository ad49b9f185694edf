//! Plans beyond one atomic command: the progress of `apply`, and the output of a long `diff`.

use std::collections::BTreeMap;
use std::io;
use std::io::{IsTerminal as _, Write as _};

use indicatif::{ProgressBar, ProgressStyle};
use quorate_client::v1::event::Body;
use quorate_client::{Rollout, v1};

use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::preview::changes;
use crate::render::automation::is_bookkeeping;
use crate::render::output::{Output, json_value};

/// A difference of more changes than one command holds is summarised, …
pub(crate) const MOST_LISTED: usize = 8_192;

/// … with so many of them as examples.
const EXAMPLES: usize = 100;

/// Applies the parts, and says on standard error how far it is.
pub(crate) async fn apply(
    context: &mut Context<'_>,
    mut rollout: Rollout,
) -> Result<v1::ApplyPlanResponse, Failure> {
    let id = context.settle_request_id().await?;
    let (parts, changes) = (rollout.parts(), rollout.changes());
    if parts <= 1 {
        return Ok(context.client.roll_out(id, &mut rollout, |_| {}).await?);
    }
    let output = &*context.output;
    output.note(&format!(
        "the plan is valid; its {changes} changes go in {parts} parts, so this is not atomic; if it is interrupted, \
         repeat the command"
    ));
    let bar = io::stderr().is_terminal().then(|| bar(changes));
    let has_lines = bar.is_none() && !output.is_json();
    let progress = |rollout: &Rollout| {
        let done = rollout.done();
        if let Some(bar) = &bar {
            bar.set_message(format!("{} of {parts} parts", done.parts));
            bar.set_position(done.changed.into());
        } else if has_lines {
            let line =
                format!("part {} of {parts} applied: {} of {changes} changes", done.parts, done.changed);
            // There is nowhere to report that standard error is closed.
            drop(writeln!(io::stderr(), "{line}"));
        }
    };
    let result = context.client.roll_out(id, &mut rollout, progress).await;
    bar.inspect(ProgressBar::finish_and_clear);
    let done = rollout.done();
    result.map_err(|error| Failure::Interrupted {
        parts,
        parts_applied: done.parts,
        changes,
        changes_applied: done.changed,
        cause: Box::new(error.into()),
    })
}

fn bar(changes: u32) -> ProgressBar {
    let bar = ProgressBar::new(changes.into());
    if let Ok(style) = ProgressStyle::with_template("applying {wide_bar} {pos}/{len} changes {msg}") {
        bar.set_style(style);
    }
    bar.tick();
    bar
}

/// The first changes, and how many there are of each kind.
pub(crate) fn summary(events: &[v1::Event]) -> String {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for event in events {
        let (kind, count) = match &event.body {
            Some(Body::ScopeCreated(_)) => ("scopes to create", 1),
            Some(Body::ScopeUpdated(_)) => ("scopes to update", 1),
            Some(Body::ScopeDeleted(deleted)) => ("scopes to delete", 1 + deleted.below.len()),
            Some(Body::QuotaSet(set)) if set.previous.is_none() => ("quotas to create", 1),
            Some(Body::QuotaSet(_)) => ("quotas to change", 1),
            Some(Body::QuotaDeleted(_)) => ("quotas to delete", 1),
            Some(Body::TemplateApplied(_)) => ("scopes to apply a template to", 1),
            Some(Body::TransferReturned(_)) => ("loans to end", 1),
            Some(Body::PriceSet(_) | Body::PriceListed(_)) => ("prices to set", 1),
            Some(Body::RulePut(_)) => ("rules to put", 1),
            Some(Body::RuleDeleted(_)) => ("rules to delete", 1),
            Some(Body::RuleApplied(_)) => ("scopes that rules reach", 1),
            Some(Body::LimitScaled(_)) => ("limits to scale", 1),
            Some(Body::AlertDeleted(_)) => ("alerts to delete", 1),
            Some(Body::AlertFired(_) | Body::AlertResolved(_)) => ("alerts that fire or resolve", 1),
            _ if is_bookkeeping(event) => continue,
            _ => ("resources and templates", 1),
        };
        *counts.entry(kind).or_default() += count;
    }
    let (shown, more) = events.split_at(EXAMPLES.min(events.len()));
    let totals: String = counts.iter().map(|(kind, count)| format!("  {kind}: {count}\n")).collect();
    format!("{}  and {} more; --output json lists them all\nin all:\n{totals}", changes(shown, 0), more.len())
}

/// The JSON of a response, written event by event: as one value it would take kilobytes of memory for each.
pub(crate) fn write_json(output: &mut Output, mut response: v1::ApplyPlanResponse) -> io::Result<()> {
    const LIST: &str = "\"would_write\":[";
    let events = std::mem::take(&mut response.would_write);
    let frame = json_value(&response)?.to_string();
    let (head, tail) =
        frame.split_once(LIST).ok_or_else(|| io::Error::other("the response has no events"))?;
    output.raw(format!("{head}{LIST}").as_bytes())?;
    let mut separator = "";
    for events in events.chunks(256) {
        let mut text = String::new();
        for event in events {
            text.push_str(std::mem::replace(&mut separator, ","));
            text.push_str(&json_value(event)?.to_string());
        }
        output.raw(text.as_bytes())?;
    }
    output.line(tail)
}
