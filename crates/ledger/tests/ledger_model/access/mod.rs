//! Random commands by random principals. An oracle says which are allowed: those must be answered as for somebody who
//! may do everything, and the others must leave no trace. Each log entry is also applied as a whole to a ledger that
//! was loaded from encoded rows, and decided again from its stored events.
//!
//! | file | subject |
//! |---|---|
//! | `wish`, `random` | who asks for what, and at random |
//! | `oracle` | who may do what |

mod oracle;
mod random;
mod wish;

use std::collections::{BTreeMap, BTreeSet};

use quorate_audit::replay::Replay;
use quorate_codec::batch::Prepared;
use quorate_codec::event::{Position, Recorded};
use quorate_codec::{batch, block, event, idempotency, rows};
use quorate_ledger::access::{PrincipalName, SYSTEM};
use quorate_ledger::command::{AccessChange, Action, NewKey, UpgradeCluster};
use quorate_ledger::event::{OverrunReason, QueueChange, WaitEnd};
use quorate_ledger::tree::ChildPolicy;
use quorate_ledger::*;
use rand::SeedableRng;
use rand::rngs::StdRng;

use self::oracle::{Expected, Oracle};
use self::random::{PATHS, Random};
use self::wish::{Caller, TOP, Wish};
use crate::encoding;
use crate::model::variant;
use crate::tally::Tally;

const SEEDS: u64 = 128;
const ENTRIES: usize = 40;

const LEADER: Caller = Caller { principal: SYSTEM, token: 0, group: None };

struct Run<'a> {
    state: State,
    oracle: Oracle,
    now: u64,
    /// The entry that is under way, the state before it, and what it has led to.
    requests: Vec<Request>,
    before: State,
    applied: Applied,
    /// What each principal has asked under each idempotency key.
    keys: BTreeMap<(&'static str, &'static str), (Wish, Outcome)>,
    waiters: BTreeMap<HoldId, Caller>,
    replay: Replay,
    tally: &'a mut Tally,
}

/// A denial uses up no key.
fn is_denial(rejection: &Rejection) -> bool {
    match rejection {
        Rejection::PartFailed { rejection, .. } => is_denial(rejection),
        _ => matches!(rejection, Rejection::Denied(_) | Rejection::Unbookable { .. } | Rejection::Locked(_)),
    }
}

impl<'a> Run<'a> {
    fn new(tally: &'a mut Tally) -> Self {
        let mut run = Self {
            state: State::default(),
            oracle: Oracle::default(),
            now: 1_767_225_600_000,
            requests: Vec::new(),
            before: State::default(),
            applied: Applied::default(),
            keys: BTreeMap::new(),
            waiters: BTreeMap::new(),
            replay: Replay::default(),
            tally,
        };
        let mut commands: Vec<Command> =
            vec![Action::UpgradeCluster(UpgradeCluster::to(crate::NEWEST).unwrap()).into()];
        for text in &PATHS[..PATHS.len() - 1] {
            let policy = (!text.contains('/')).then_some(ChildPolicy::Unchecked);
            let create =
                command::CreateScope::new(Path::parse(text).unwrap(), None, Labels::default(), None, policy);
            commands.push(Action::CreateScope(create.unwrap()).into());
        }
        commands.extend(["a", "z"].map(|root| Wish::Quota(root, 25).command()));
        let key =
            NewKey { name: PrincipalName::of_key("name", "root").unwrap(), hash: [1; 32], expires_at: None };
        commands.push(Action::Access(Box::new(AccessChange::Init { key, keep_open: false })).into());
        for command in commands {
            run.send(Caller { principal: "anonymous", ..LEADER }, command).verdict.unwrap();
        }
        run.oracle.grants.insert(("root".into(), "admin".into(), TOP.into()));
        run
    }

    /// Each principal counts its requests from 0 in each entry, so that all use the same ids.
    fn request(&self, caller: Caller, command: Command) -> Request {
        let principal = |actor| access::Identity::of(actor).1.principal;
        let actor = caller.signed();
        let number =
            self.requests.iter().filter(|other| principal(&other.actor) == principal(&actor)).count();
        Prepared::new(RequestId::made_at(self.now, number as u128), actor.clone(), "".into(), command).request
    }

    fn send(&mut self, caller: Caller, command: Command) -> Outcome {
        let request = self.request(caller, command);
        let Applied { outcomes, events, .. } =
            crate::recording::apply(&mut self.state, self.now, std::slice::from_ref(&request));
        self.requests.push(request);
        self.applied.events.extend(events);
        self.applied.outcomes.extend_from_slice(&outcomes);
        outcomes[0].clone()
    }

    fn ask(&mut self, caller: Caller, wish: &Wish, key: &'static str) {
        let expected = self.oracle.expect(&caller, wish, self.now);
        let by_leader = self.request(LEADER, wish.command());
        let reference = preview(&mut self.state, self.now, &by_leader);
        let revision = self.state.revision();
        let outcome = self.send(caller, idempotency::keyed(key, wish.command()).unwrap());
        let is_recorded = self.state.revision() > revision;
        let reason = outcome.verdict.as_ref().err().map_or(String::new(), |rejection| reason(rejection));
        let context = format!("{caller:?} asks {wish:?} {key:?}: {expected:?}, and is told {outcome:?}");
        if let Some((first, told)) = self.keys.get(&(caller.principal, key)) {
            let is_right =
                if first == wish { outcome.verdict == told.verdict } else { reason == "KEY_REUSED" };
            assert!(is_right && !is_recorded, "{context}");
            return self.tally.count("a key used again");
        }
        assert!(!outcome.replayed, "{context}");
        assert_eq!(is_recorded, expected == Expected::Allowed, "{context}");
        let is_right = match expected {
            Expected::Unauthenticated => reason == "UNAUTHENTICATED",
            Expected::Hidden => ["UnknownScopes", "UnknownHold", "UNKNOWN_BOOKING"].contains(&&*reason),
            Expected::Refused => match wish {
                Wish::Move(..) | Wish::Batch(_) => ["PERMISSION_DENIED", "UnknownScopes"].contains(&&*reason),
                _ => ["PERMISSION_DENIED", "UNKNOWN_API_KEY"].contains(&&*reason),
            },
            Expected::Allowed if self.forces_too_high(&caller, wish, &reference) => {
                self.tally.count("forced above the grant");
                reason == "PERMISSION_DENIED"
            }
            Expected::Allowed => outcome.verdict == reference.outcomes[0].verdict,
        };
        assert!(is_right, "{context}; the leader would be told {:?}", reference.outcomes);
        if caller.principal != SYSTEM && (expected != Expected::Allowed || outcome.verdict.is_ok()) {
            self.tally.count(format!("{} {expected:?}", variant(wish)));
        }
        if outcome.verdict.is_ok() {
            self.oracle.follow(wish, outcome.revision, self.now);
        }
        if let Ok(Grant { what: Granted::Waiting { hold, .. }, .. }) = outcome.verdict {
            self.waiters.insert(hold, caller);
        }
        self.follow_queue(revision);
        if is_recorded && !key.is_empty() && !outcome.verdict.as_ref().is_err_and(|it| is_denial(it)) {
            self.keys.insert((caller.principal, key), (wish.clone(), outcome));
        }
        assert_eq!(grants(&self.state), self.oracle.grants, "{context}");
    }

    /// The queue grants only to principals that may still reserve.
    fn follow_queue(&mut self, after: Revision) {
        for event in
            self.applied.events.iter().filter(|event| event.revision > after && event.cause == Cause::Time)
        {
            match &event.body {
                Body::Reserved(reserved) => {
                    assert!(
                        self.oracle.has(
                            &self.waiters[&reserved.hold],
                            "reserve",
                            reserved.lines[0].path.as_str()
                        ),
                        "{event:?}"
                    );
                    self.tally.count("a waiter granted");
                }
                Body::Queue(queue) if matches!(queue.change, QueueChange::Dequeued(WaitEnd::Rejected(_))) => {
                    self.oracle.follow(&Wish::Release(queue.hold), event.revision, self.now);
                }
                _ => {}
            }
        }
    }

    /// Whether it would go over a limit at a scope where the caller may not force.
    fn forces_too_high(&self, caller: &Caller, wish: &Wish, reference: &Applied) -> bool {
        let mut events = reference.events.clone();
        // The first part of a batch is judged before the second fails.
        if let (Wish::Batch(wishes), Err(_)) = (wish, &reference.outcomes[0].verdict) {
            let first = self.request(LEADER, wishes[0].command());
            let mut before = self.before.clone();
            apply(&mut before, self.now, &self.requests[..self.requests.len() - 1]);
            events = preview(&mut before, self.now, &first).events;
        }
        let mut overruns = events.iter().flat_map(|event| match &event.body {
            Body::Reserved(reserved) => &reserved.overruns[..],
            _ => &[],
        });
        overruns.any(|overrun| {
            overrun.reason == OverrunReason::Forced
                && !self.oracle.has(caller, "force", overrun.blocking.quota.scope.as_str())
        })
    }

    fn end_entry(&mut self) {
        let (requests, applied) = (std::mem::take(&mut self.requests), std::mem::take(&mut self.applied));
        encoding::check_requests(self.now.into(), &requests).unwrap();
        encoding::check_block(&requests, &applied.events).unwrap();
        let decimals = |id: ResourceId| self.state.resources().get(id.0 as usize).map(|it| it.decimals);
        let decoded =
            self.before.rows().flat_map(|row| rows::decode(&rows::encode([&row]), &decimals).unwrap());
        let mut loaded = State::from_rows(decoded).unwrap();
        assert_eq!(apply(&mut loaded, self.now, &requests), applied, "a loaded ledger decides otherwise");
        for event in &applied.events {
            encoding::check_event(&self.before, event).unwrap();
            self.before.evolve(event);
        }
        assert!(self.state.rows().eq(self.before.rows()), "folding the events gives another state");
        assert!(self.state.rows().eq(loaded.rows()), "loading the rows gives another state");
        for row in self.state.take_changed().into_iter().filter_map(|key| self.state.row(key)) {
            encoding::check_row(&self.state, &row).unwrap();
        }
        let position = Position { term: 1, index: self.now };
        let stored = event::write_entry(&applied.events, &requests, &batch::commands(&requests), position);
        for bytes in block::events(&stored).unwrap() {
            self.replay.push(Recorded::new(bytes.to_vec()).unwrap()).unwrap();
        }
        self.now += 1;
    }
}

/// Its reason if it has one, or else its kind.
fn reason(rejection: &Rejection) -> String {
    match rejection {
        Rejection::PreconditionFailed { reason, .. } => reason.to_string(),
        Rejection::PartFailed { rejection, .. } => reason(rejection),
        other => variant(other),
    }
}

fn grants(state: &State) -> BTreeSet<(String, String, String)> {
    let all = state.principals_after("").flat_map(|principal| {
        state.grants_of(principal).map(|(scope, role)| {
            (principal.name.to_string(), role.to_string(), scope.map_or(TOP, Path::as_str).to_owned())
        })
    });
    all.collect()
}

#[test]
fn the_ledger_allows_what_a_naive_list_of_grants_allows() {
    let mut tally = Tally::default();
    for seed in 0..SEEDS {
        println!("seed {seed}");
        let (mut run, mut random) = (Run::new(&mut tally), Random(StdRng::seed_from_u64(seed)));
        for wish in random.furniture() {
            run.ask(LEADER, &wish, "");
        }
        for _ in 0..ENTRIES {
            for _ in 0..8 {
                let (caller, wish) = (random.caller(&run.oracle), random.wish(&run.oracle, run.now));
                let key = if random.is(10) { random.pick(&["one", "two", "three"]) } else { "" };
                run.ask(caller, &wish, key);
            }
            run.end_entry();
        }
        run.replay.finish().unwrap();
        assert_eq!(run.replay.state().changed_count(), 0, "a replay grows with its events");
        assert!(
            run.replay.state().rows().eq(run.state.rows()),
            "deciding the events again gives another state"
        );
    }
    let on_scopes = [
        "Create",
        "Delete",
        "Move",
        "Label",
        "Quota",
        "Reserve",
        "Release",
        "CreateKey",
        "Grant",
        "Revoke",
        "Wait",
        "Book",
        "Extend",
    ];
    let all = on_scopes.iter().chain(&["Compact", "RotateKey", "RevokeKey", "PutRole", "Batch"]);
    let mut kinds = Vec::from_iter(on_scopes.map(|wish| format!("{wish} Hidden")));
    kinds.extend(
        all.flat_map(|wish| ["Allowed", "Refused", "Unauthenticated"].map(|it| format!("{wish} {it}"))),
    );
    kinds.extend(["a key used again", "forced above the grant", "a waiter granted"].map(String::from));
    tally.assert_reached(&Vec::from_iter(kinds.iter().map(String::as_str)));
}
