//! How the events of waiters and victims read in one line.

use quorate_client::v1;
use quorate_client::v1::event::Body;
use quorate_describe::sentence;

use super::event_text::changed;
use super::event_text_time::lines_text;
use super::hold::{flag_words, scheduling_words};
use super::queue::earmark_text;
use super::times::{span_text, utc};

pub(super) fn happened(event: &v1::Event, body: &Body) -> Option<String> {
    Some(match body {
        Body::Queued(queued) => {
            let mut words = scheduling_words(queued.priority, queued.preemptible, queued.confirm_release);
            words.extend(flag_words(queued.lasting, queued.defer_cost));
            format!(
                "queued {}: {} until {}{}",
                changed(event, queued.hold_id, &queued.origin),
                lines_text(&queued.lines, |line| &line.held),
                utc(queued.deadline_ms),
                suffix(&words)
            )
        }
        Body::Earmarked(earmarked) => {
            let hold = changed(event, earmarked.hold_id, &earmarked.origin);
            match earmark_text(earmarked.earmark()) {
                Some(role) => format!("earmarked room for {hold} as {role}"),
                None => format!("ended the earmark for {hold}"),
            }
        }
        Body::Dequeued(dequeued) => {
            let why = match dequeued.cause() {
                v1::WaitEnd::Cancelled => "cancelled".to_owned(),
                v1::WaitEnd::TimedOut => "timed out".to_owned(),
                v1::WaitEnd::Rejected | v1::WaitEnd::Unspecified => {
                    dequeued.rejection.as_ref().map_or_else(|| "rejected".to_owned(), sentence)
                }
            };
            format!("{} left the queue: {why}", changed(event, dequeued.hold_id, &dequeued.origin))
        }
        Body::Preempted(preempted) => {
            let claimant = match preempted.claimant_id {
                0 => String::new(),
                id => format!(" for hold {id}"),
            };
            let hold = changed(event, preempted.hold_id, &preempted.origin);
            format!("preempted {hold}{claimant}, with notice until {}", utc(preempted.notice_ends_at_ms))
        }
        Body::PreemptionOverdue(overdue) => {
            format!(
                "{} is overdue: it has outlasted its notice",
                changed(event, overdue.hold_id, &overdue.origin)
            )
        }
        Body::QueueScanned(scanned) => {
            let rest = match (&scanned.cursor, scanned.retry_at_ms) {
                (Some(_), _) => "more follow".to_owned(),
                (None, Some(ms)) => format!("again at {}", utc(ms)),
                (None, None) => "done".to_owned(),
            };
            format!("examined waiters of {}; {rest}", scanned.scope)
        }
        _ => return None,
    })
}

/// The additions to a grant that is preemptible, has flags or has waited.
pub(super) fn of_grant(event: &v1::Event, reserved: &v1::Reserved) -> String {
    let mut words = scheduling_words(reserved.priority, reserved.preemptible, reserved.confirm_release);
    words.extend(flag_words(reserved.lasting, reserved.defer_cost));
    words.extend(reserved.lease.then(|| "lease".to_owned()));
    if let Some(queued_at_ms) = reserved.queued_at_ms {
        let waited = span_text(event.log_time_ms.saturating_sub(queued_at_ms));
        words.push(format!("{} waited {waited}", reserved.actor).trim_start().to_owned());
    }
    suffix(&words)
}

fn suffix(words: &[String]) -> String {
    if words.is_empty() { String::new() } else { format!("; {}", words.join(", ")) }
}
