//! How much one principal, with the keys that share its limits, may take of a node; the backoff for failed sign-ins.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_config::AuthSettings;
use quorate_node::{Error, ErrorKind};
use tokio::time::Instant;

/// The token bucket of calls holds what it refills in this time.
const BURST: Duration = Duration::from_secs(1);
const FIRST_DELAY: Duration = Duration::from_millis(20);
const LONGEST_DELAY: Duration = Duration::from_secs(1);
/// An address that has not failed for so long begins anew.
const FORGIVEN_AFTER: Duration = Duration::from_secs(60);
/// Of principals, and of addresses.
const MAX_TRACKED: usize = 65_536;

/// How many of something each principal has open.
type Counts = Arc<Mutex<BTreeMap<String, usize>>>;

pub(super) struct Limits {
    settings: AuthSettings,
    /// When the bucket of each principal is full again.
    full_at: Mutex<BTreeMap<String, Instant>>,
    watches: Counts,
    plans: Counts,
    /// The last delay of each address, and when it was given.
    failures: Mutex<BTreeMap<Option<IpAddr>, (Duration, Instant)>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Limits {
    pub(super) fn new(settings: AuthSettings) -> Self {
        Self {
            settings,
            full_at: Mutex::default(),
            watches: Arc::default(),
            plans: Arc::default(),
            failures: Mutex::default(),
        }
    }

    pub(super) fn count_call(&self, principal: &str) -> Result<(), Error> {
        let rate = self.settings.max_calls_per_second;
        let Some(cost) = BURST.checked_div(rate) else { return Ok(()) };
        let (now, mut buckets) = (Instant::now(), lock(&self.full_at));
        if buckets.len() >= MAX_TRACKED {
            buckets.retain(|_, full_at| *full_at > now);
        }
        let full_at = buckets.entry(principal.to_owned()).or_insert(now);
        let after = now.max(*full_at) + cost;
        if after > now + BURST {
            let problem =
                format!("{principal} makes more than {rate} calls a second (auth.max_calls_per_second)");
            return Err(Error { pause: after - (now + BURST), ..Error::new(ErrorKind::Overloaded, problem) });
        }
        *full_at = after;
        Ok(())
    }

    pub(super) fn open_watch(&self, principal: &str) -> Result<Slot, Error> {
        let most = self.settings.max_watches;
        Slot::take(&self.watches, principal, most).ok_or_else(|| {
            let problem = format!("{principal} has {most} watches on this node (auth.max_watches); end some");
            Error::new(ErrorKind::Overloaded, problem)
        })
    }

    pub(super) fn open_plan(&self, principal: &str) -> Result<Slot, Error> {
        Slot::take(&self.plans, principal, 1).ok_or_else(|| {
            Error::new(
                ErrorKind::Overloaded,
                format!("this node is checking another large plan of {principal}"),
            )
        })
    }

    /// How long the answer to a failed sign-in waits.
    pub(super) fn note_failure(&self, address: Option<IpAddr>) -> Duration {
        let mut failures = lock(&self.failures);
        if failures.len() >= MAX_TRACKED {
            failures.clear();
        }
        let last = failures.get(&address).filter(|(_, at)| at.elapsed() < FORGIVEN_AFTER);
        let delay = last.map_or(FIRST_DELAY, |(delay, _)| LONGEST_DELAY.min(*delay * 2));
        failures.insert(address, (delay, Instant::now()));
        delay
    }
}

/// Counts against its principal until it is dropped.
pub(in crate::service) struct Slot {
    principal: String,
    counts: Counts,
}

impl Slot {
    fn take(counts: &Counts, principal: &str, most: usize) -> Option<Self> {
        let mut all = lock(counts);
        let open = all.entry(principal.to_owned()).or_default();
        (*open < most).then(|| {
            *open += 1;
            Self { principal: principal.to_owned(), counts: Arc::clone(counts) }
        })
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut counts = lock(&self.counts);
        match counts.get_mut(&self.principal) {
            Some(open @ 2..) => *open -= 1,
            _ => drop(counts.remove(&self.principal)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits() -> Limits {
        let mut settings = AuthSettings::default();
        (settings.max_watches, settings.max_calls_per_second) = (2, 10);
        Limits::new(settings)
    }

    #[tokio::test(start_paused = true)]
    async fn each_principal_has_its_own_bucket_of_calls() {
        let limits = limits();
        assert_eq!((0..20).filter(|_| limits.count_call("one").is_ok()).count(), 10);
        assert_eq!(limits.count_call("one").unwrap_err().pause, Duration::from_millis(100));
        limits.count_call("other").unwrap();
        tokio::time::advance(Duration::from_millis(300)).await;
        assert_eq!((0..20).filter(|_| limits.count_call("one").is_ok()).count(), 3);
    }

    #[test]
    fn a_watch_that_ends_gives_its_place_back() {
        let limits = limits();
        let [first, _second] = [(); 2].map(|()| limits.open_watch("one").unwrap());
        assert!(limits.open_watch("one").is_err());
        assert!(limits.open_watch("other").is_ok());
        drop(first);
        assert!(limits.open_watch("one").is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn failed_sign_ins_back_off_by_address() {
        let (limits, one) = (limits(), Some(IpAddr::from([127, 0, 0, 1])));
        let delays = [(); 8].map(|()| limits.note_failure(one).as_millis());
        assert_eq!(delays, [20, 40, 80, 160, 320, 640, 1_000, 1_000]);
        assert_eq!(limits.note_failure(Some([127, 0, 0, 2].into())), FIRST_DELAY);
        tokio::time::advance(FORGIVEN_AFTER).await;
        assert_eq!(limits.note_failure(one), FIRST_DELAY);
    }
}
