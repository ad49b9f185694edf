//! How fast commands are decided when there are many: to tell what there is time for. One that is much work counts as
//! several, but not as many at once.

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use tokio::time::Instant;

use super::queue::Load;

/// Fewer commands at once say little of how long one more takes: most of their time is that of their log entry.
const MANY: usize = 256;

/// What is older says nothing of now. Whoever is refused because of a slow moment makes no new measurement.
const RECENT: Duration = Duration::from_secs(5);

/// What is known counts for so many parts, and what is new for one.
const PARTS: u32 = 3;

/// Nothing is known, and there is time for everything, as long as there were not many at once.
#[derive(Debug, Default)]
pub(crate) struct Speed(Mutex<Option<Seen>>);

#[derive(Debug)]
struct Seen {
    /// How long a small one takes.
    each: Duration,
    /// When many were decided last, or it was too late for them.
    last: Instant,
    /// Whether it is only known that one takes no less.
    is_least: bool,
}

impl Seen {
    fn is_recent(&self) -> bool {
        self.last.elapsed() < RECENT
    }
}

impl Speed {
    /// Notes that these commands were decided together, with which somebody began at a time.
    pub(crate) fn decided(&self, load: Load, begin: Instant) {
        let Ok(work) = u32::try_from(load.work) else { return };
        let mut seen = self.seen();
        let last = Instant::now();
        if load.commands < MANY {
            // If they took less than so many should, what is known is of a slow moment.
            seen.take_if(|seen| last - begin < seen.each * work);
            return;
        }
        let known = seen.as_ref().filter(|seen| seen.is_recent() && !seen.is_least);
        // Of those that are under way together each is decided after the one before.
        let begin = known.map_or(begin, |seen| seen.last.max(begin));
        let each = (last - begin) / work;
        let each = known.map_or(each, |seen| (seen.each * PARTS + each) / (PARTS + 1));
        *seen = Some(Seen { each, last, is_least: false });
    }

    /// Notes that one command was not decided in so long a time, which began behind these others. When all are too
    /// late there is nothing else to learn from.
    pub(super) fn missed(&self, others: Load, waited: Duration) {
        let work = u32::try_from(others.work).ok().filter(|_| others.commands >= MANY);
        let Some(work) = work else { return };
        let (each, mut seen) = (waited / work, self.seen());
        if seen.as_ref().is_none_or(|seen| !seen.is_recent() || seen.each < each) {
            *seen = Some(Seen { each, last: Instant::now(), is_least: true });
        }
    }

    /// How long so much work takes.
    pub(super) fn time_of(&self, work: usize) -> Duration {
        let seen = self.seen();
        let recent = seen.as_ref().filter(|seen| seen.is_recent());
        let each = recent.map_or(Duration::ZERO, |seen| seen.each);
        each.saturating_mul(u32::try_from(work).unwrap_or(u32::MAX))
    }

    fn seen(&self) -> MutexGuard<'_, Option<Seen>> {
        self.0.lock().expect("nothing panics while it looks at the time")
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    fn small(commands: usize) -> Load {
        Load { commands, bytes: 0, work: commands }
    }

    async fn decide(speed: &Speed, commands: usize, milliseconds: u64) {
        let begin = Instant::now();
        advance(Duration::from_millis(milliseconds)).await;
        speed.decided(small(commands), begin);
    }

    #[tokio::test(start_paused = true)]
    async fn what_many_take_is_learnt_of_many() {
        let speed = Speed::default();
        decide(&speed, 1, 100).await;
        assert_eq!(speed.time_of(1_000), Duration::ZERO, "one command says nothing of a thousand");
        decide(&speed, 1_000, 100).await;
        assert_eq!(speed.time_of(1_000), Duration::from_millis(100));
        // What is slow once does not count for all.
        decide(&speed, 1_000, 500).await;
        assert_eq!(speed.time_of(1_000), Duration::from_millis(200));
        decide(&speed, 100, 1_000).await;
        assert_eq!(speed.time_of(1_000), Duration::from_millis(200), "a few say nothing, either");
        decide(&speed, 100, 10).await;
        assert_eq!(speed.time_of(1_000), Duration::ZERO, "unless they are faster");
        let large = Load { work: 1_000, ..small(1) };
        speed.decided(large, Instant::now() - Duration::from_millis(500));
        speed.missed(large, Duration::from_millis(500));
        assert_eq!(speed.time_of(1_000), Duration::ZERO, "nor does one that is much");
        decide(&speed, 1_000, 200).await;
        advance(RECENT).await;
        assert_eq!(speed.time_of(1_000), Duration::ZERO, "that was long ago");
    }

    #[tokio::test(start_paused = true)]
    async fn when_all_are_too_late_that_says_how_long_they_take_at_least() {
        let speed = Speed::default();
        speed.missed(small(10), Duration::from_secs(1));
        assert_eq!(speed.time_of(1_000), Duration::ZERO, "that one waits for something else");
        speed.missed(small(1_000), Duration::from_secs(1));
        speed.missed(small(2_000), Duration::from_secs(1));
        assert_eq!(speed.time_of(1_000), Duration::from_secs(1));
        decide(&speed, 1_000, 100).await;
        assert_eq!(speed.time_of(1_000), Duration::from_millis(100), "this is known");
    }

    #[tokio::test(start_paused = true)]
    async fn those_under_way_together_are_decided_one_after_the_other() {
        let speed = Speed::default();
        let begin = Instant::now();
        for _ in 0..5 {
            advance(Duration::from_millis(100)).await;
            speed.decided(small(1_000), begin);
        }
        assert_eq!(speed.time_of(1_000), Duration::from_millis(100));
    }
}
