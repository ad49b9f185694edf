//! The states with which watches have begun, as long as somebody still reads one. Each takes as much memory as the
//! ledger itself, so there are never many, however slowly they are read.

use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use quorate_ledger::{LogTime, Revision, State};
use tokio::time::Instant;

/// For so long a state serves whoever begins to watch.
const SERVES: Duration = Duration::from_secs(10);

/// Most of them that are read at a time. Then the newest serves also when it is older.
const MOST: usize = 2;

/// Of which nothing was read for so long, that is taken back when another one is wanted.
const PATIENCE: Duration = Duration::from_secs(60);

/// A state that watchers read. Others may keep the same for other purposes.
#[derive(Debug)]
pub(super) struct Shown {
    /// The revision that it shows, and its log time.
    pub revision: Revision,
    pub time: LogTime,
    /// With when it was read last; `None` when it was taken back.
    state: Mutex<Option<(Arc<State>, Instant)>>,
}

impl Shown {
    pub(super) fn new(state: Arc<State>) -> Self {
        let (revision, time) = (state.revision(), state.time());
        Self { revision, time, state: Mutex::new(Some((state, Instant::now()))) }
    }

    /// To be read now; nothing when it was taken back.
    pub(super) fn read(&self, now: Instant) -> Option<Arc<State>> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let (state, last) = state.as_mut()?;
        *last = now;
        Some(Arc::clone(state))
    }

    /// Whether somebody still reads it. Otherwise it is taken back.
    fn is_read(&self, now: Instant) -> bool {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.take_if(|(_, last)| now.duration_since(*last) >= PATIENCE);
        state.is_some()
    }
}

/// The newest last, each with when it was made.
#[derive(Debug, Default)]
pub(super) struct SnapshotPool(Vec<(Instant, Weak<Shown>)>);

/// With which state a watch is to begin.
#[derive(Debug)]
pub(super) enum Choice {
    /// One that others read, too.
    This(Arc<Shown>),
    /// Another one, which is to be made.
    New,
    /// None: there is no room for another one, and those that are read are too old.
    Later,
}

impl SnapshotPool {
    /// Chooses at a time; a state before revision `horizon` is of no use.
    pub(super) fn choose(&mut self, now: Instant, horizon: Revision) -> Choice {
        self.0.retain(|(_, state)| state.strong_count() > 0);
        if self.0.len() >= MOST {
            self.0.retain(|(_, state)| state.upgrade().is_some_and(|state| state.is_read(now)));
        }
        let newest = self.0.last().and_then(|(made, state)| Some((*made, state.upgrade()?)));
        let is_full = self.0.len() >= MOST;
        match newest.filter(|(_, state)| state.revision >= horizon) {
            Some((made, state)) if is_full || now.duration_since(made) < SERVES => Choice::This(state),
            _ if is_full => Choice::Later,
            _ => Choice::New,
        }
    }

    /// Notes one that was made.
    pub(super) fn add(&mut self, made: Instant, state: &Arc<Shown>) {
        self.0.push((made, Arc::downgrade(state)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state() -> Arc<Shown> {
        Arc::new(Shown::new(Arc::default()))
    }

    #[test]
    fn there_are_never_more_states_than_two_however_long_they_are_read() {
        let (mut given, begin) = (SnapshotPool::default(), Instant::now());
        let mut read = Vec::new();
        for number in 0..10 {
            let now = begin + SERVES * number;
            assert!(read.iter().all(|state: &Arc<Shown>| state.read(now).is_some()));
            match given.choose(now, 0) {
                Choice::This(state) => assert!(read.last().is_some_and(|last| Arc::ptr_eq(last, &state))),
                Choice::New => {
                    read.push(state());
                    given.add(now, &read[read.len() - 1]);
                }
                Choice::Later => panic!("nothing was let go of"),
            }
        }
        assert_eq!(read.len(), MOST);
        let later = begin + SERVES * 10;
        assert!(matches!(given.choose(later, 1), Choice::Later), "what follows on them is gone");
        read.pop();
        assert!(matches!(given.choose(later, 1), Choice::New), "one is read to its end");
    }

    #[test]
    fn what_nobody_reads_on_is_taken_back_for_others() {
        let (mut given, begin) = (SnapshotPool::default(), Instant::now());
        let read = [state(), state()];
        read.iter().for_each(|state| given.add(begin, state));
        let later = begin + PATIENCE * 2;
        assert!(read[1].read(later).is_some(), "nobody else has wanted one");
        assert!(matches!(given.choose(later, 0), Choice::New));
        assert!(read[0].read(later).is_none(), "it was not read for long");
        assert!(read[1].read(later).is_some());
    }

    #[test]
    fn those_who_begin_soon_after_one_another_share_a_state() {
        let (mut given, begin) = (SnapshotPool::default(), Instant::now());
        assert!(matches!(given.choose(begin, 0), Choice::New));
        let state = state();
        given.add(begin, &state);
        assert!(
            matches!(given.choose(begin + SERVES / 2, 0), Choice::This(same) if Arc::ptr_eq(&same, &state))
        );
        assert!(matches!(given.choose(begin + SERVES, 0), Choice::New));
        drop(state);
        assert!(matches!(given.choose(begin, 0), Choice::New), "nobody reads it any more");
    }
}
