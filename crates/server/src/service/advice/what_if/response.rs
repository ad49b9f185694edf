//! The answer of a what-if, with its caveats in words.

use std::cmp::Reverse;

use prost::Message as _;
use quorate_codec::rejection;
use quorate_describe::sentence;
use quorate_ledger::Revision;
use quorate_ledger::query::what_if::Report;
use quorate_proto::v1;

use super::Coverage;
use crate::service::truncate;

const MAX_DIFFERENCES: usize = 1_000;
const MAX_BYTES: usize = 1 << 20;
const MAX_EXPLANATION: usize = 400;
const MAX_NAMES: usize = 10;

pub(super) fn encode(report: &Report, coverage: &Coverage, revision: Revision) -> v1::GetWhatIfResponse {
    let (differences, omitted) = differences(report);
    let ((from_revision, from_ms), (to_revision, to_ms)) =
        (coverage.first.unwrap_or_default(), coverage.last);
    v1::GetWhatIfResponse {
        from_revision,
        to_revision,
        from_ms,
        to_ms,
        requests: report.requests,
        newly_denied: report.counts.denied,
        newly_admitted: report.counts.admitted,
        changed_amounts: report.counts.amounts,
        differences,
        caveats: caveats(report, coverage, omitted),
        truncated: coverage.truncated.is_some(),
        revision,
    }
}

/// The largest groups, and how many differences are in none of them.
fn differences(report: &Report) -> (Vec<v1::WhatIfDifference>, u64) {
    let mut groups: Vec<_> = report.groups.iter().collect();
    groups.sort_by_key(|(_, group)| Reverse(group.counts.sum()));
    let (mut listed, mut bytes, mut omitted) = (Vec::new(), 0, report.ungrouped);
    for ((line, actor), group) in groups {
        if listed.len() == MAX_DIFFERENCES || bytes >= MAX_BYTES {
            omitted += group.counts.sum();
            continue;
        }
        let difference = v1::WhatIfDifference {
            scope: line.scope.to_string(),
            resource: line.resource.to_string(),
            actor: actor.clone(),
            newly_denied: group.counts.denied,
            newly_admitted: group.counts.admitted,
            changed_amounts: group.counts.amounts,
            sample_revisions: group.samples.clone(),
            explanation: match &group.rejection {
                Some(refusal) => truncate(&sentence(&rejection::encode(refusal)), MAX_EXPLANATION),
                None => "a partial reservation gets other amounts".to_owned(),
            },
        };
        bytes += difference.encoded_len();
        listed.push(difference);
    }
    (listed, omitted)
}

fn caveats(report: &Report, coverage: &Coverage, omitted: u64) -> Vec<v1::WhatIfCaveat> {
    let mut caveats = Vec::new();
    let mut add = |kind: &str, count: u64, message: &str| {
        caveats.push(v1::WhatIfCaveat { kind: kind.to_owned(), count, message: message.to_owned() });
    };
    if let Some(bound) = coverage.truncated {
        add("truncated", 0, &format!("The replay stopped before the end of the window: {bound}."));
    }
    if coverage.is_compacted {
        add("compacted", 0, "Older events were removed, so the replay may begin later than the window.");
    }
    let names = report.unapplied[..report.unapplied.len().min(MAX_NAMES)].join(", ");
    let unapplied = format!("Scopes and resources of the plan that did not exist in the replay ({names})");
    let counted = [
        ("unapplied_plan", report.unapplied.len() as u64, unapplied.as_str()),
        ("counted_denials", report.counted_denials, "Denials that were only counted, and cannot be replayed"),
        (
            "assumed_holds",
            report.assumed_holds,
            "Newly admitted holds and bookings, whose commits and releases are unknown; they are kept until \
             they expire or the window ends, and may crowd out later requests",
        ),
        (
            "orphaned_requests",
            report.orphaned,
            "Commands left out because their hold or booking was denied, still waits or has ended",
        ),
        ("granted_later", report.granted_later, "Requests that the queue grants later under the plan"),
        ("granted_sooner", report.granted_sooner, "Requests that the queue grants sooner under the plan"),
        ("preempted_in_fact", report.preempted_in_fact, "Holds that were preempted"),
        (
            "preempted_under_plan",
            report.preempted_under_plan,
            "Holds that the plan preempts, which are not requested again",
        ),
        (
            "ignored_plan_items",
            coverage.ignored as u64,
            "Prices and absent quotas of the plan, which a replay ignores",
        ),
        ("overridden_changes", report.overridden, "Recorded changes that gave way to the plan"),
        (
            "diverged_commands",
            report.diverged,
            "Recorded changes, releases and refunds that fail under the plan",
        ),
        ("omitted_differences", omitted, "Differences that are in the totals and in no row"),
    ];
    for (kind, count, text) in counted.into_iter().filter(|(_, count, _)| *count > 0) {
        add(kind, count, &format!("{text}: {count}."));
    }
    let behavior = "Clients would have reacted to other answers. Each recorded retry counts as a request of its \
                    own, and a newly denied request is not retried.";
    add("client_behavior", 0, behavior);
    caveats
}
