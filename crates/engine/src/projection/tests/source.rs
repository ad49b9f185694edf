//! A ledger for projections to read, and a random story that happens to it.

use super::*;

/// A ledger whose events are stored as a node stores them.
pub(super) struct Source {
    pub(super) store: Arc<dyn StateStore>,
    pub(super) generation: AtomicU64,
    pub(super) state: Mutex<State>,
    pub(super) events: Mutex<Vec<v1::Event>>,
    /// The same by the first revision of their entry, as a node hands them over.
    pub(super) abridged: Mutex<BTreeMap<Revision, Bytes>>,
    pub(super) index: AtomicU64,
    pub(super) now: AtomicU64,
    /// How often a write is refused because everything is being replaced.
    pub(super) busy: AtomicU64,
    /// How many scopes it says there are.
    pub(super) scopes: AtomicUsize,
}

impl Source {
    pub(super) fn new() -> Arc<Self> {
        let opened = SimulatedStore::new(Disk::new(1)).open().expect("it opens");
        Arc::new(Self {
            store: opened.state,
            generation: AtomicU64::new(0),
            state: Mutex::default(),
            events: Mutex::default(),
            abridged: Mutex::default(),
            index: AtomicU64::new(0),
            now: AtomicU64::new(NOW),
            busy: AtomicU64::new(0),
            scopes: AtomicUsize::new(0),
        })
    }

    pub(super) fn entry(&self, commands: Vec<(&str, Message)>) {
        let index = self.index.fetch_add(1, Ordering::SeqCst) + 1;
        let time = self.now.load(Ordering::SeqCst);
        let request = |(number, (actor, message)): (usize, (&str, Message))| {
            let command: Command = command::decode(message).expect("a command");
            Request {
                id: RequestId::made_at(time, (u128::from(index) << 16) + number as u128),
                fingerprint: quorate_codec::batch::fingerprint(&command),
                actor: actor.into(),
                reason: "".into(),
                command,
            }
        };
        let requests: Vec<_> = commands.into_iter().enumerate().map(request).collect();
        let commands = quorate_codec::batch::commands(&requests);
        let applied = ledger::apply(&mut self.state.lock().unwrap(), time, &requests);
        let Some(first) = applied.events.first() else { return };
        let position = Position { term: 1, index };
        let mut abridged = event::abridged::AbridgedEntry::new(requests.len(), position)
            .at_version(self.state.lock().unwrap().version());
        abridged.add(&applied.events, &requests, &commands);
        self.abridged.lock().unwrap().insert(first.revision, abridged.finish().expect("events").into());
        let block = event::write_entry(&applied.events, &requests, &commands, position);
        self.events.lock().unwrap().extend(block::decode(&block).expect("what was written"));
        let mut batch = Batch::default();
        batch.put(Space::Events, keys::block(first.revision), block);
        self.store.write(batch).expect("written");
    }

    pub(super) fn events(&self) -> Vec<v1::Event> {
        self.events.lock().unwrap().clone()
    }

    /// Removes events that were let go of, as a node does.
    pub(super) fn remove_events(&self) {
        let horizon = self.state.lock().unwrap().compacted_at();
        let kept = self.events().into_iter().find(|event| event.revision > horizon).expect("one is kept");
        let first = self.events().iter().find(|event| event.raft_index == kept.raft_index).unwrap().revision;
        let mut batch = Batch::default();
        batch.delete_range(Space::Events, keys::block(0), keys::block(first));
        self.store.write(batch).expect("written");
    }
}

impl Journal for Source {
    fn fresh(&self, from: Revision, _: usize) -> Vec<Bytes> {
        // Sometimes what was made last need not be read.
        if !self.index.load(Ordering::SeqCst).is_multiple_of(3) {
            return Vec::new();
        }
        let events = self.events();
        let entries = events.chunk_by(|one, next| one.raft_index == next.raft_index);
        let rest: Vec<_> = entries.skip_while(|entry| entry[0].revision != from).collect();
        // Only the newest are kept.
        let kept = if rest.len() > 100 { &[] } else { &rest[..] };
        kept.iter().map(|entry| self.abridged.lock().unwrap()[&entry[0].revision].clone()).collect()
    }

    fn generation(&self) -> u64 {
        self.generation.load(Ordering::SeqCst)
    }

    fn head(&self) -> Revision {
        self.state.lock().unwrap().revision()
    }

    fn scopes(&self) -> usize {
        self.scopes.load(Ordering::SeqCst)
    }

    fn with_state(&self, read: &mut dyn FnMut(&State)) {
        read(&self.state.lock().unwrap());
    }

    fn let_go(&self) -> Revision {
        self.state.lock().unwrap().compacted_at()
    }

    fn horizon(&self) -> Result<Revision, StoreError> {
        let mut first = None;
        self.store.scan(Space::Events, &keys::block(0), &keys::block(Revision::MAX), &mut |key, _| {
            first = keys::number(key);
            false
        })?;
        Ok(first.map_or(0, |first| first - 1))
    }

    fn blocks(&self, from: Revision, visit: &mut dyn FnMut(&[u8]) -> bool) -> Result<(), StoreError> {
        let before = self.store.last(Space::Events, &keys::block(0), &keys::block(from + 1))?;
        let start = before.map_or_else(|| keys::block(0).to_vec(), |(key, _)| key.to_vec());
        self.store.scan(Space::Events, &start, &keys::block(Revision::MAX), &mut |_, value| visit(value))
    }

    fn write(&self, generation: u64, batch: Batch) -> Result<Written, StoreError> {
        if self.busy.load(Ordering::SeqCst) > 0 {
            self.busy.fetch_sub(1, Ordering::SeqCst);
            return Ok(Written::Busy(batch));
        }
        if generation != self.generation() {
            return Ok(Written::Gone);
        }
        self.store.write(batch)?;
        Ok(Written::Done)
    }

    fn store(&self) -> &Arc<dyn StateStore> {
        &self.store
    }
}

pub(super) fn runner(source: &Arc<Source>) -> Runner {
    Runner::open(Arc::clone(source) as Arc<dyn Journal>, all()).expect("it opens")
}

/// Goes on until everything is written.
pub(super) fn run(runner: &mut Runner) {
    while runner.step(Revision::MAX, true).expect("it folds") != Next::Idle {}
}

/// A random story.
pub(super) struct Story {
    pub(super) random: SmallRng,
    pub(super) holds: Vec<HoldId>,
}

pub(super) const SCOPES: [&str; 7] =
    ["acme", "acme/a", "acme/a/x", "acme/a/y", "acme/ab", "acme/ab/z", "beta"];
const ACTORS: [&str; 3] = ["", "alice", "bob"];
const CONSUMERS: [&str; 3] = ["", "team", "tea"];

impl Story {
    pub(super) fn begin(source: &Source, seed: u64) -> Self {
        let path = |path: &str| v1::CreateScopeRequest { path: path.into(), ..Default::default() };
        source.entry(SCOPES.iter().map(|scope| ("", Message::CreateScope(path(scope)))).collect());
        for (scope, amount) in [("acme", "40"), ("acme/a", "25"), ("acme/ab", "25"), ("beta", "9")] {
            let limit = v1::Limit { limit: Some(v1::limit::Limit::Amount(amount.into())) };
            let set = |resource: &str| v1::SetQuotaRequest {
                scope: scope.into(),
                resource: resource.into(),
                policy: Some(v1::Policy { limit: Some(limit.clone()), ..Default::default() }),
                ..Default::default()
            };
            source.entry(vec![("root", Message::SetQuota(Box::new(set("memory_gb"))))]);
            let mut budget = set("gpu_hours");
            let limit = v1::Limit { limit: Some(v1::limit::Limit::Amount(format!("{amount}00"))) };
            budget.policy.as_mut().expect("a policy").limit = Some(limit);
            source.entry(vec![("root", Message::SetQuota(Box::new(budget)))]);
        }
        Self { random: SmallRng::seed_from_u64(seed), holds: Vec::new() }
    }

    pub(super) fn pick<'a>(&mut self, from: &[&'a str]) -> &'a str {
        from[self.random.random_range(0..from.len())]
    }

    /// One log entry.
    pub(super) fn go_on(&mut self, source: &Source) {
        let pause: u64 = match self.random.random_range(0..10) {
            0 => self.random.random_range(0..100 * 3_600_000),
            1..=3 => self.random.random_range(0..7_200_000),
            4..=7 => self.random.random_range(0..90_000),
            _ => 0,
        };
        source.now.fetch_add(pause, Ordering::SeqCst);
        let before = source.events().len();
        let commands: Vec<_> = (0..self.random.random_range(1..4)).map(|_| self.command(source)).collect();
        source.entry(commands);
        let made = source.events()[before..].to_vec();
        self.holds.extend(
            made.iter()
                .filter(|event| matches!(event.body, Some(Body::Reserved(_))))
                .map(|event| event.revision),
        );
    }

    pub(super) fn command(&mut self, source: &Source) -> (&'static str, Message) {
        let actor = self.pick(&ACTORS);
        let hold_id = match self.holds.len() {
            0 => 1,
            count => self.holds[count - 1 - self.random.random_range(0..count.min(6))],
        };
        let message = match self.random.random_range(0..12) {
            0..=4 => {
                let (scope, resource) =
                    (self.pick(&SCOPES[1..]), if self.random.random() { "memory_gb" } else { "gpu_hours" });
                let line = v1::Line {
                    scope: scope.into(),
                    resource: resource.into(),
                    amount: self.random.random_range(1..9).to_string(),
                    ..Default::default()
                };
                let other = match self.random.random_range(0..3) {
                    0 => v1::Line { resource: "memory_gb".into(), ..line.clone() },
                    1 => {
                        v1::Line { scope: scope.split('/').next().unwrap_or_default().into(), ..line.clone() }
                    }
                    _ if scope.starts_with("acme") => v1::Line { scope: "acme/ab".into(), ..line.clone() },
                    _ => line.clone(),
                };
                Message::Reserve(v1::ReserveRequest {
                    lines: if self.random.random() { vec![line] } else { vec![line, other] },
                    ttl_ms: self.random.random::<bool>().then_some(600_000),
                    job: self.pick(&["", "train", "trainer"]).into(),
                    consumer: self.pick(&CONSUMERS).into(),
                    ..Default::default()
                })
            }
            5..=6 => {
                let lines = self.amounts(source, hold_id);
                let r#final = Some(lines.is_empty() || self.random.random());
                Message::Commit(v1::CommitRequest { hold_id, r#final, lines, ..Default::default() })
            }
            7..=8 => Message::Release(v1::ReleaseRequest {
                hold_id,
                lines: self.amounts(source, hold_id),
                ..Default::default()
            }),
            9 => Message::Renew(v1::RenewRequest { hold_id, ttl_ms: 900_000, ..Default::default() }),
            10 => {
                let mut lines = self.amounts(source, hold_id);
                if lines.is_empty() {
                    lines = vec![v1::HoldAmount {
                        scope: "beta".into(),
                        resource: "memory_gb".into(),
                        amount: "1".into(),
                    }];
                }
                Message::Resize(v1::ResizeRequest { hold_id, lines, ..Default::default() })
            }
            _ => {
                let (from, to) = [("acme/a", "acme/ab/a"), ("acme/ab/a", "acme/a"), ("acme/a/x", "acme/x")]
                    [self.random.random_range(0..3)];
                Message::MoveScope(v1::MoveScopeRequest {
                    path: from.into(),
                    to: to.into(),
                    force: self.random.random(),
                    ..Default::default()
                })
            }
        };
        (actor, message)
    }

    /// A part of a hold, or nothing for all of it.
    pub(super) fn amounts(&mut self, source: &Source, hold: HoldId) -> Vec<v1::HoldAmount> {
        let state = source.state.lock().unwrap();
        let Some(hold) = state.live_hold(hold).filter(|_| self.random.random()) else {
            return Vec::new();
        };
        let line = hold.lines[self.random.random_range(0..hold.lines.len())];
        vec![v1::HoldAmount {
            scope: state.scope(line.scope).path.to_string(),
            resource: state.resource(line.resource).name.to_string(),
            amount: "1".into(),
        }]
    }
}
