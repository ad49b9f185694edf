//! How the events of waiters and victims read in one line.

use quorate_client::v1;
use quorate_client::v1::event::Body;
use quorate_describe::{sentence, span_text, utc};

use super::event_time::lines_text;
use super::hold::{earmark_text, flag_words, job_words, scheduling_words};
use super::quota::changed;

pub(crate) fn happened(event: &v1::Event, body: &Body) -> Option<String> {
    Some(match body {
        Body::Queued(queued) => {
            let mut words = scheduling_words(queued.priority, queued.preemptible, queued.confirm_release);
            words.extend(flag_words(queued.lasting, queued.defer_cost));
            words.extend(queued.overdraft.as_ref().map(|_| "overdraft mode".to_owned()));
            words.extend(job_words(0, queued.run_ms(), queued.acknowledge_within_ms.is_some()));
            words.extend((queued.booking_id > 0).then(|| format!("on booking {}", queued.booking_id)));
            words.extend((!queued.name.is_empty()).then(|| format!("name {}", queued.name)));
            let others = queued.alternatives.iter().skip(1).map(|it| &it.lines);
            let choices = std::iter::once(&queued.lines)
                .chain(others)
                .map(|lines| lines_text(lines, |line| &line.held));
            format!(
                "queued {}: {} until {}{}",
                changed(event, queued.hold_id, &queued.origin),
                choices.collect::<Vec<_>>().join(" or "),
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
            let until = utc(preempted.notice_ends_at_ms);
            let cause = match preempted.cause() {
                v1::NoticeCause::RunTime => {
                    return Some(format!("the run time of {hold} ends, with notice until {until}"));
                }
                v1::NoticeCause::Unspecified => "",
                v1::NoticeCause::Guarantee => "; a guarantee is reclaimed",
                v1::NoticeCause::Guest => "; it is a guest on an earmark",
                v1::NoticeCause::Priority => "; it has a lower priority",
                v1::NoticeCause::Booking => "; a booking opens",
                v1::NoticeCause::Cut => "; a limit was cut",
            };
            format!("preempted {hold}{claimant}, with notice until {until}{cause}")
        }
        Body::NoticeWithdrawn(withdrawn) => {
            format!("withdrew the notice of {}", changed(event, withdrawn.hold_id, &withdrawn.origin))
        }
        Body::HoldUpdated(updated) => {
            let hold = changed(event, updated.hold_id, &updated.origin);
            match updated.priority {
                Some(priority) => format!("set the priority of {hold} to {priority}"),
                None => format!("acknowledged {hold}"),
            }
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
pub(crate) fn of_grant(event: &v1::Event, reserved: &v1::Reserved) -> String {
    let mut words = scheduling_words(reserved.priority, reserved.preemptible, reserved.confirm_release);
    words.extend(flag_words(reserved.lasting, reserved.defer_cost));
    words.extend(reserved.overdraft.as_ref().map(|_| "overdraft mode".to_owned()));
    words.extend(reserved.lease.then(|| "lease".to_owned()));
    words.extend(reserved.terms.as_ref().map(terms_words).unwrap_or_default());
    if let Some(queued_at_ms) = reserved.queued_at_ms {
        let waited = span_text(event.log_time_ms.saturating_sub(queued_at_ms));
        words.push(format!("{} waited {waited}", reserved.actor).trim_start().to_owned());
    }
    suffix(&words)
}

pub(crate) fn of_renewal(renewed: &v1::Renewed) -> String {
    suffix(&renewed.terms.as_ref().map(terms_words).unwrap_or_default())
}

fn terms_words(terms: &v1::JobTerms) -> Vec<String> {
    let times = [("run time ends", terms.ends_at_ms), ("to be acknowledged by", terms.acknowledge_by_ms)];
    let times = times.into_iter().filter(|(_, ms)| *ms > 0).map(|(label, ms)| format!("{label} {}", utc(ms)));
    job_words(terms.alternative, 0, false).chain(times).collect()
}

fn suffix(words: &[String]) -> String {
    if words.is_empty() { String::new() } else { format!("; {}", words.join(", ")) }
}
