//! S4, over time: a rate that counts its denials grants only with a token, and denies only without one.

use quorate::client::v1::Event;

use super::{Verdict, consumed};
use crate::fair::{PASS_BURST, PASS_MS, PASSES};
use crate::workload::{Operation, Told};

/// Checks the grants of [`PASSES`] in the events, and the denials that only the keeper knows of.
pub fn check(events: &[Event], history: &[Operation]) -> Verdict {
    let denied = history.iter().filter_map(|operation| match operation.told {
        Told::Counted { revision } => Some(revision),
        _ => None,
    });
    let denied: Vec<u64> = denied.collect();
    let mut bucket = Bucket::default();
    for event in events {
        let (revision, now) = (event.revision, event.log_time_ms);
        match consumed(event, PASSES) {
            Some((_, false)) => return Err(format!("revision {revision} records what is to be counted")),
            Some(_) if !bucket.has_token(now) => return Err(format!("revision {revision} had no token")),
            Some(_) => bucket.take(now),
            None => {}
        }
        // The denial came at this time or later, when there were no fewer tokens.
        if bucket.has_token(now) && denied.contains(&revision) {
            return Err(format!("{PASSES} were denied after revision {revision}, and there was a token"));
        }
    }
    Ok(())
}

#[derive(Default)]
struct Bucket {
    full_at: u64,
}

impl Bucket {
    fn has_token(&self, now: u64) -> bool {
        self.full_at <= now + (PASS_BURST - 1) * PASS_MS
    }

    fn take(&mut self, now: u64) {
        self.full_at = self.full_at.max(now) + PASS_MS;
    }
}

#[test]
fn a_grant_without_a_token_and_a_denial_with_one_are_found() {
    use quorate::client::v1::event::Body;
    use quorate::client::v1::{BatchCommand, Consumed};

    let grant = |revision, log_time_ms| Event {
        revision,
        log_time_ms,
        command: Some(BatchCommand { tag: 0, command: Some(crate::fair::consume("fair", PASSES, 1)) }),
        body: Some(Body::Consumed(Consumed::default())),
        ..Default::default()
    };
    let denied_after = |revision| Operation {
        request_id: uuid::Uuid::nil(),
        actor: "keeper",
        asked: crate::workload::Asked::Elsewhere,
        told: Told::Counted { revision },
        invoked: std::time::Duration::ZERO,
        returned: std::time::Duration::ZERO,
    };
    let grants = |last| [grant(1, 0), grant(2, 0), grant(3, last)];
    assert_eq!(check(&grants(PASS_MS), &[denied_after(2)]), Ok(()));
    assert!(check(&grants(PASS_MS - 1), &[]).is_err_and(|it| it.contains("no token")));
    assert!(check(&grants(PASS_MS), &[denied_after(1)]).is_err_and(|it| it.contains("was a token")));
}
