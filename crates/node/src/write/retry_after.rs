//! When those who are refused should come again: one after the other, as fast as calls are decided.
//!
//! If all came again after the same pause, most would be refused again and again, and to receive what they send would
//! take the time of those for whom there is room. A client cannot know how many others there are; the node does.
//!
//! The refused calls of an actor are thought to stand in a line, and actors to take turns: who sends much waits for itself.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher as _;
use std::time::Duration;

use rustc_hash::FxBuildHasher;
use tokio::time::Instant;

/// Nobody is told to wait longer. Many of those before him have given up by then, and nobody says so.
const LONGEST: Duration = Duration::from_secs(2);

/// The lines of so many actors are known at most. The calls of others count as their first.
const MOST_ACTORS: usize = if cfg!(test) { 3 } else { 16_384 };

/// When the line of each actor ends. It is known by the hash of its name, which nobody has checked yet.
#[derive(Debug, Default)]
pub(super) struct RetryPacer {
    by_actor: BTreeMap<u64, Instant>,
    by_end: BTreeSet<(Instant, u64)>,
}

impl RetryPacer {
    /// How long one more call of an actor should wait, when each takes so long to be decided.
    pub(super) fn add(&mut self, actor: &str, call: Duration) -> Duration {
        let (actor, now) = (FxBuildHasher.hash_one(actor), Instant::now());
        while let Some(&(_, ended)) = self.by_end.first().filter(|(end, _)| *end <= now) {
            self.remove(ended);
        }
        let before = self.remove(actor).map_or(Duration::ZERO, |end| end - now);
        let others = self.by_actor.len();
        let turn = call.saturating_mul(u32::try_from(1 + others).expect("they are few"));
        let pause = before.saturating_add(turn).min(LONGEST);
        if others < MOST_ACTORS {
            self.by_actor.insert(actor, now + pause);
            self.by_end.insert((now + pause, actor));
        }
        pause
    }

    fn remove(&mut self, actor: u64) -> Option<Instant> {
        self.by_actor.remove(&actor).inspect(|end| _ = self.by_end.remove(&(*end, actor)))
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_waits_for_those_before_him_and_nobody_for_those_of_long_ago() {
        let (mut refused, call) = (RetryPacer::default(), LONGEST / 4);
        assert_eq!([(); 6].map(|()| refused.add("anna", call)), [1, 2, 3, 4, 4, 4].map(|calls| call * calls));
        advance(call * 3).await;
        assert_eq!(refused.add("anna", call), call * 2);
        advance(call * 2).await;
        assert_eq!(refused.add("bert", call), call);
    }

    #[tokio::test(start_paused = true)]
    async fn who_is_seldom_refused_waits_for_one_call_of_each_other_actor() {
        let (mut refused, call) = (RetryPacer::default(), LONGEST / 100);
        (0..1_000).for_each(|_| _ = refused.add("greedy", call));
        let pauses = ["anna", "anna", "bert", "carl", "carl", "greedy"].map(|actor| refused.add(actor, call));
        // There is no room for a line of the fourth.
        assert_eq!(pauses, [2, 4, 3, 4, 4, 100].map(|calls| call * calls));
    }
}
