//! The one way in: log entries become outcomes and events.

mod assign;
pub(crate) mod bulk;
mod cost;
mod differences;
mod legacy;
mod non_growing;
mod notes;
mod react;
mod recorder;
mod retry;
mod scheduler;
pub(crate) mod sweep;
mod warm;

use self::retry::{admit, answer_without_event};
use crate::retry::IdSpaces;
use crate::{Event, Grant, Granted, LogTime, Outcome, Request, State};

pub use self::warm::*;
pub(crate) use self::{cost::*, react::*, recorder::*, scheduler::*};

/// How many holds one entry lets expire. The others follow with the next entry, so that no entry
/// takes for ever, however many are due at once; until then they count as held, so that nothing is
/// granted twice, but nobody can commit or renew them.
pub const SWEEP: usize = 8192;

/// What the leader stamped on a log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Stamp {
    /// Log time.
    pub time: LogTime,
    /// What the clock of the leader said, when it was not believed.
    pub refused: Option<RefusedClock>,
}

/// A clock that was not believed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RefusedClock {
    /// What it said, in milliseconds since the Unix epoch.
    pub clock: LogTime,
    /// The node whose clock it is.
    pub node: u64,
}

impl From<LogTime> for Stamp {
    fn from(time: LogTime) -> Self {
        Self { time, refused: None }
    }
}

/// What the requests of one log entry led to.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Applied {
    /// One per request, in order.
    pub outcomes: Vec<Outcome>,
    /// With consecutive revisions: first what time did, then what the requests did; none for a
    /// request that was only repeated.
    pub events: Vec<Event>,
}

/// Does what is due, then decides requests one after the other, and folds what happened into the
/// state. An entry without requests is a tick.
///
/// Deterministic and total: the same state, stamp and requests give the same result on every node
/// and at every replay, and no input makes it fail. A time before the last one counts as the last
/// one. The caller makes `events` durable before it shows anything of them to anyone.
pub fn apply(state: &mut State, stamp: impl Into<Stamp>, requests: &[Request]) -> Applied {
    let mut events = Vec::with_capacity(requests.len());
    let mut applying = Applying::begin(state, stamp.into(), requests.len(), &mut |due| events.append(due));
    for part in requests.chunks(TOGETHER) {
        events.append(applying.decide(part));
    }
    Applied { outcomes: applying.outcomes(), events }
}

/// [`apply`] step by step, for whoever reads requests and writes events as he goes: all of a large entry together
/// would be more than a processor has at hand. How requests are divided changes nothing.
pub struct Applying<'a> {
    state: &'a mut State,
    now: LogTime,
    outcomes: Vec<Outcome>,
    /// Of the last step.
    events: Vec<Event>,
    ids: IdSpaces,
    reactor: Reactor,
    scheduler: Scheduler,
}

impl<'a> Applying<'a> {
    /// Does what is due before an entry of so many requests, and hands over the events of that as they come. What `take`
    /// leaves of them is dropped.
    pub fn begin(
        state: &'a mut State,
        stamp: Stamp,
        requests: usize,
        take: &mut dyn FnMut(&mut Vec<Event>),
    ) -> Self {
        let now = stamp.time.max(state.time());
        let mut events = Vec::with_capacity(requests.min(TOGETHER));
        let mut hand_over = |events: &mut Vec<Event>| {
            take(events);
            events.clear();
        };
        let (reactor, scheduler) =
            Recorder::new(state, now, &mut events).begin(stamp.refused, &mut hand_over);
        hand_over(&mut events);
        let (outcomes, ids) = (Vec::with_capacity(requests), IdSpaces::default());
        Self { state, now, outcomes, events, ids, reactor, scheduler }
    }

    /// Decides the next requests, best [`TOGETHER`] of them, and returns all of their events.
    pub fn decide(&mut self, requests: &[Request]) -> &mut Vec<Event> {
        let Self { state, now, outcomes, events, ids, reactor, scheduler } = self;
        events.clear();
        warm(state, requests);
        for request in requests {
            let own = request.with_own_keys();
            let request = own.as_ref().unwrap_or(request);

            let remembered = ids.own(request.id, request.fingerprint, &request.actor);
            let asker = state.asker(&request.actor, *now);
            let asked = &Asked::new(request, asker.as_deref());
            if let Some(outcome) = answer_without_event(state, *now, remembered, asked) {
                outcomes.push(outcome);
                continue;
            }
            let (before, first) = (state.revision(), events.len());
            let mut verdict = Recorder::new(state, *now, events).carry_out(asked);
            if let Err(denial) = &verdict
                && state.revision() == before
            {
                // Without an event it must not be remembered: a repeat is decided anew.
                state.count_denial(denial);
                outcomes.push(Outcome { revision: before, replayed: false, verdict });
                continue;
            }
            let kept = match &verdict {
                Ok(grant) if !grant.is_plain() => Ok(grant.without_notes()),
                verdict => verdict.clone(),
            };
            if let Some(keyed) = &request.command.key {
                state.remember_key(&keyed.key, keyed.fingerprint, kept.clone());
            }
            state.remember(remembered, kept);
            let revision = state.revision();
            reactor.follow(state, *now, events, first);
            state.note_consequences(&mut verdict, &events[first..]);
            scheduler.follow(state, *now, events, first);
            outcomes.push(Outcome { revision, replayed: false, verdict });
        }
        events
    }

    /// One for each request, in order.
    pub fn outcomes(self) -> Vec<Outcome> {
        self.outcomes
    }
}

/// What a request would do at a time: its events and its outcome, without those of time before it.
/// The state is as before afterwards.
pub fn preview(state: &mut State, time: LogTime, request: &Request) -> Applied {
    preview_with(state, time, request, |_, applied| applied.clone())
}

/// As [`preview`], with a look at the state as it would be.
pub fn preview_with<T>(
    state: &mut State,
    time: LogTime,
    request: &Request,
    look: impl FnOnce(&State, &Applied) -> T,
) -> T {
    let savepoint = state.savepoint();
    let now = time.max(state.time());
    let (_, mut scheduler) = Recorder::new(state, now, &mut Vec::new()).begin(None, &mut Vec::clear);
    let mut applied = Applied::default();
    let own = request.with_own_keys();
    let request = own.as_ref().unwrap_or(request);

    let asker = state.asker(&request.actor, now).map(|asker| asker.for_dry_run());
    let asked = &Asked::new(request, asker.as_ref());
    let outcome =
        request.command.key.as_ref().and_then(|keyed| state.repeat_of(keyed, now)).unwrap_or_else(|| {
            let admitted = admit(state, now, asked).map_err(Box::new);
            let verdict =
                admitted.and_then(|()| Recorder::new(state, now, &mut applied.events).carry_out(asked));
            Outcome { revision: state.revision(), replayed: false, verdict }
        });
    if let Ok(Grant { what: Granted::Waiting { hold, .. }, .. }) = outcome.verdict {
        scheduler.previewed = Some(hold);
    }
    applied.outcomes.push(outcome);
    Reactor::for_preview().follow(state, now, &mut applied.events, 0);
    state.note_consequences(&mut applied.outcomes[0].verdict, &applied.events);
    scheduler.follow(state, now, &mut applied.events, 0);
    let seen = look(state, &applied);
    state.roll_back(savepoint);
    seen
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::command::{Action, CreateScope, Line, NewLimit, NewPolicy, Reserve, SetQuota};
    use crate::hold::CLOSED_HOLDS_KEPT;
    use crate::outcome::{Grant, Granted};
    use crate::state::RowKey;
    use crate::{Command, Rejection};
    use crate::{Name, Path, RequestId};

    const NOW: LogTime = 1_767_225_600_000;

    /// How many rejections that name nothing are remembered.
    const CAPACITY: usize = crate::value::CAPACITY / 2;

    fn id(time_ms: u64, number: u64) -> RequestId {
        let bits = u128::from(time_ms) << 80 | 7 << 76 | 0b10 << 62 | u128::from(number);
        RequestId::from_bytes(bits.to_be_bytes()).expect("a UUIDv7")
    }

    fn run(state: &mut State, id: RequestId, command: Command) -> Outcome {
        let request = Request { id, fingerprint: [0; 16], actor: "".into(), reason: "".into(), command };
        apply(state, NOW, &[request]).outcomes.remove(0)
    }

    #[test]
    fn the_oldest_requests_beyond_the_capacity_are_forgotten_and_refused() {
        let mut state = State::default();
        let extra = 10;
        let mut heard = Heard::of(&state);
        for number in 0..(CAPACITY + extra) as u64 {
            run(&mut state, id(NOW, number), Command::commit(0));
            if number % 1000 == 0 {
                heard.listen(&mut state);
            }
        }
        assert_eq!(state.decided_from(RequestId::default()).count(), CAPACITY);
        assert_eq!(state.revision(), (CAPACITY + extra) as u64);
        for number in 0..extra as u64 {
            let refused = run(&mut state, id(NOW, number), Command::commit(0));
            let expired = Rejection::RequestIdExpired { oldest_accepted_ms: NOW + 1 };
            assert_eq!((refused.replayed, refused.verdict), (false, Err(Box::new(expired))));
        }
        let first_kept = run(&mut state, id(NOW, extra as u64), Command::commit(0));
        assert!(first_kept.replayed);
        // Never seen, but below what was forgotten: it cannot be told from a forgotten one.
        let older = run(&mut state, id(NOW - 1, 0), Command::commit(0));
        assert!(older.verdict.is_err());
        assert_eq!(state.revision(), (CAPACITY + extra) as u64);
        heard.check(&mut state);
    }

    #[test]
    fn the_oldest_closed_holds_beyond_the_capacity_are_forgotten() {
        let mut state = State::default();
        let mut number = 0;
        let mut next = |state: &mut State, command| {
            number += 1;
            run(state, id(NOW, number), command)
        };
        let scope = Path::parse("acme").expect("a path");
        let resource = Name::parse("memory_gb").expect("a name");
        let kind = Name::parse("team").expect("a name");
        let create = CreateScope::new(scope.clone(), Some(kind), Default::default(), None, None);
        next(&mut state, Action::CreateScope(create.expect("a scope")).into());
        let quota = SetQuota {
            scope: scope.clone(),
            resource: resource.clone(),
            policy: NewPolicy { limit: NewLimit::Unlimited, ..NewPolicy::default() },
            fields: None,
            effective_at: None,
            if_version: None,
        };
        next(&mut state, Action::SetQuota(Box::new(quota)).into());
        let line = Line { scope, resource, amount: 1.into(), minimum: None, if_sequence: None };
        let reserve = Command::from(Action::Reserve(Reserve::new(vec![line]).expect("a reservation")));
        let extra = 10;
        let mut holds = Vec::new();
        for _ in 0..CLOSED_HOLDS_KEPT + extra {
            match next(&mut state, reserve.clone()).verdict {
                Ok(Grant { what: Granted::Hold { hold, .. }, .. }) => holds.push(hold),
                other => panic!("no hold was made: {other:?}"),
            }
        }
        // Released from the newest on: what counts is when a hold was closed, not when it was made.
        let mut heard = Heard::of(&state);
        for hold in holds.iter().rev() {
            next(&mut state, Command::release(*hold));
            if hold % 1000 == 0 {
                heard.listen(&mut state);
            }
        }
        assert_eq!(state.holds.closed.iter().count(), CLOSED_HOLDS_KEPT);
        for (position, hold) in holds.iter().rev().enumerate() {
            assert_eq!(state.closing(*hold).is_some(), position >= extra, "hold {hold}");
        }
        let newest = *holds.last().expect("holds were made");
        let forgotten = next(&mut state, Command::release(newest)).verdict;
        assert_eq!(forgotten, Err(Box::new(Rejection::UnknownHold(newest))));
        heard.check(&mut state);
    }

    /// The keys of all rows, as one knows them who only hears of changes, now and then.
    struct Heard(BTreeSet<RowKey>);

    impl Heard {
        fn of(state: &State) -> Self {
            Self(state.rows().map(|row| row.key()).collect())
        }

        fn listen(&mut self, state: &mut State) {
            for key in state.take_changed() {
                if state.row(key).is_some() {
                    self.0.insert(key);
                } else {
                    self.0.remove(&key);
                }
            }
        }

        fn check(mut self, state: &mut State) {
            self.listen(state);
            assert!(self.0 == Self::of(state).0, "a row that was forgotten was not told");
        }
    }
}
