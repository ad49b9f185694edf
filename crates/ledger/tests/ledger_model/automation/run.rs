//! A ledger with the root `a`, and everybody who must arrive at the same state.

use quorate_audit::replay::Replay;
use quorate_codec::command::{Message, decode};
use quorate_codec::{batch, block, event, rows};
use quorate_ledger as ledger;
use quorate_ledger::event::AutomationEvent;
use quorate_ledger::{Applied, Body, Event, Name, Path, Request, RequestId, ResourceId, Scope, State};
use quorate_proto::v1;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::over_time::run::{GPUS, START};

pub struct Run {
    pub state: State,
    pub now: u64,
    /// Folded from the stored events.
    follower: State,
    replay: Replay,
    entries: u64,
    seed: u64,
    rng: StdRng,
}

impl Run {
    pub fn new(seed: u64, nesting: v1::ChildPolicy) -> Self {
        let mut run = Self {
            state: State::default(),
            now: START,
            follower: State::default(),
            replay: Replay::default(),
            entries: 0,
            seed,
            rng: StdRng::seed_from_u64(seed),
        };
        run.must(message!(UpgradeCluster UpgradeClusterRequest { version: crate::version_of(seed), new_ledger: true }));
        run.must(message!(CreateScope CreateScopeRequest { path: "a".into(), child_policy: nesting.into() }));
        run
    }

    pub fn request(&self, message: Message) -> Request {
        let id = RequestId::made_at(self.now, self.entries.into());
        batch::Prepared::new(id, "test".into(), "".into(), decode(message).unwrap()).request
    }

    /// One entry, now and then after a dry run.
    pub fn send(&mut self, message: Message) -> Applied {
        let request = self.request(message);
        let dry = (self.entries > 0 && self.is(6)).then(|| {
            let dry = ledger::preview(&mut self.state, self.now, &request);
            self.assert_same(&self.follower, "a dry run or folding the events");
            dry
        });
        let applied = self.enter(&[request]);
        if let Some(dry) = dry {
            assert_eq!(dry.outcomes, applied.outcomes);
            assert!(dry.events.iter().all(|event| applied.events.contains(event)), "{dry:?} {applied:?}");
        }
        applied
    }

    /// The revision of a command that must be granted.
    pub fn must(&mut self, message: Message) -> u64 {
        let outcome = self.send(message).outcomes.remove(0);
        outcome.verdict.unwrap();
        outcome.revision
    }

    /// As a leader does: an entry only if the ledger says that something is due.
    pub fn tick(&mut self) -> Vec<Event> {
        if self.state.next_deadline().is_some_and(|due| due <= self.now) {
            self.enter(&[]).events
        } else {
            Vec::new()
        }
    }

    fn enter(&mut self, requests: &[Request]) -> Applied {
        self.entries += 1;
        let applied = crate::recording::apply(&mut self.state, self.now, requests);
        let position = event::Position { term: 1, index: self.entries };
        let stored = event::write_entry(&applied.events, requests, &batch::commands(requests), position);
        for bytes in block::events(&stored).unwrap() {
            let read = event::decode(block::event(bytes).unwrap(), &decimals(&self.follower)).unwrap();
            self.follower.evolve(&read);
            self.replay.push(event::Recorded::new(bytes.to_vec()).unwrap()).unwrap();
        }
        self.replay.finish().unwrap();
        if self.is(24) {
            self.restart();
        }
        applied
    }

    /// Compares all states, and goes on with the one that is loaded from the stored rows.
    pub fn restart(&mut self) {
        let stored = self.state.rows().map(|row| rows::encode([&row]));
        let read = stored.flat_map(|bytes| rows::decode(&bytes, &decimals(&self.state)).unwrap());
        let loaded = State::from_rows(read).unwrap();
        self.assert_same(&self.follower, "folding the events");
        self.assert_same(self.replay.state(), "the audit replay");
        self.assert_same(&loaded, "loading the rows");
        self.state = loaded;
    }

    fn assert_same(&self, other: &State, how: &str) {
        assert!(self.state.rows().eq(other.rows()), "{how} gives other rows");
        assert!(self.state.incidents_from(0).eq(other.incidents_from(0)), "{how} gives other incidents");
        assert_eq!(self.state.next_deadline(), other.next_deadline(), "{how} gives another deadline");
    }

    pub fn scope(&self, path: &str) -> &Scope {
        self.state.scope_at(&Path::parse(path).unwrap()).unwrap()
    }

    pub fn resource(&self, name: &str) -> ResourceId {
        self.state.resource_id(&Name::parse(name).unwrap()).unwrap()
    }

    /// Of a resource without decimals.
    pub fn limit(&self, path: &str, resource: &str) -> Option<u64> {
        Some(self.scope(path).account(self.resource(resource))?.limit()?.units().try_into().unwrap())
    }

    pub fn between(&mut self, least: u64, most: u64) -> u64 {
        self.rng.random_range(least..=most)
    }

    pub fn is(&mut self, one_in: u32) -> bool {
        self.rng.random_ratio(1, one_in)
    }

    pub fn pick<T: Clone>(&mut self, of: &[T]) -> T {
        of[self.rng.random_range(0..of.len())].clone()
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("seed {}, entry {}", self.seed, self.entries);
        }
    }
}

fn decimals(state: &State) -> impl Fn(ResourceId) -> Option<u8> {
    |id| state.resources().get(id.0 as usize).map(|resource| resource.decimals)
}

/// Whether the command was granted and changed something.
pub fn is_done(applied: &Applied) -> bool {
    applied.outcomes[0].verdict.is_ok()
        && !applied.events.iter().any(|event| matches!(event.body, Body::Unchanged { .. }))
}

pub fn automatic(event: &Event) -> Option<&AutomationEvent> {
    match &event.body {
        Body::Automation(event) => Some(event),
        _ => None,
    }
}

pub fn reserve(scope: &str, amount: u64, mode: v1::Mode) -> Message {
    let line = v1::Line {
        scope: scope.into(),
        resource: GPUS.into(),
        amount: amount.to_string(),
        minimum: if mode == v1::Mode::Partial { "1".into() } else { String::new() },
        ..Default::default()
    };
    message!(Reserve ReserveRequest { lines: vec![line], mode: mode.into() })
}

pub fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

pub fn is_below(path: &str, top: &str) -> bool {
    path.strip_prefix(top).is_some_and(|rest| rest.starts_with('/'))
}
