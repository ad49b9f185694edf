//! The two ledgers side by side.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::sample::select;
use quorate_codec::idempotency;
use quorate_ledger::apply::RefusedClock;
use quorate_ledger::command::{Action, Command, HoldRef, Settlement};
use quorate_ledger::event::EpochCause;
use quorate_ledger::state::{Changes, Count, Row, RowKey};
use quorate_ledger::tree::ChildPolicy;
use quorate_ledger::value::version::OLDEST;
use quorate_ledger::{Applied, Body, Event, Outcome, Rejection, Request, Stamp, State, preview};

use crate::model::{Happened, Model, Reply, happened_of, seen, variant, verdict_of};
use crate::random::wish;
use crate::requests::{request, request_id};
use crate::wish::{
    At, Guess, LimitWish, PATHS, PATHS_AT_FIRST, PolicyWish, RESOURCES, SPARE, ScopeWish, Wish,
};
use crate::{encoding, rules, versions};

const WINDOW_MS: i64 = 3_600_000;
const AHEAD_MS: i64 = 60_000;
/// After how many steps the state is loaded from its rows.
const LOAD_EVERY: u64 = 4;

/// Under which request id.
#[derive(Debug, Clone)]
enum Identity {
    /// New, made this long after (or before) the log time.
    New(i64),
    /// The same request once more, counted from the newest.
    Repeat(usize),
    /// The id of an earlier request with this wish instead.
    Reuse(usize),
    /// New, with an idempotency key out of a few.
    Key(u8),
    /// New, with the command of an earlier request that had a key.
    KeyAgain(usize),
}

#[derive(Debug, Clone)]
pub struct Ask {
    identity: Identity,
    wish: Wish,
    actor: &'static str,
}

/// One log entry.
#[derive(Debug, Clone)]
pub struct Entry {
    /// To the time of the leader, which may be behind.
    step_ms: i64,
    /// Whether a clock was refused.
    refused: bool,
    /// Whether it is the first after a restore.
    restored: bool,
    /// Whether the request is previewed, if there is one.
    preview: bool,
    asks: Vec<Ask>,
}

pub fn entry() -> impl Strategy<Value = Entry> {
    // The first two are right clocks after log time has jumped.
    let edges = [
        -29 * WINDOW_MS,
        -3 * WINDOW_MS / 2,
        -WINDOW_MS - 1,
        -WINDOW_MS,
        -WINDOW_MS / 2,
        -1,
        1,
        AHEAD_MS,
        AHEAD_MS + 1,
    ];
    let identity = prop_oneof![
        40 => Just(Identity::New(0)),
        2 => select(edges.to_vec()).prop_map(Identity::New),
        2 => (0..30usize).prop_map(Identity::Repeat),
        1 => (0..30usize).prop_map(Identity::Reuse),
        6 => (0..60u8).prop_map(Identity::Key),
        1 => (0..4usize).prop_map(Identity::KeyAgain),
    ];
    let ask = (identity, wish(), select(&["", "alice", "bob"][..]))
        .prop_map(|(identity, wish, actor)| Ask { identity, wish, actor })
        .boxed();
    let asks = prop_oneof![
        10 => prop::collection::vec(ask.clone(), 1),
        1 => prop::collection::vec(ask, 0..4),
    ];
    let step_ms = prop_oneof![
        20 => Just(0),
        20 => 1..400i64,
        4 => 400..5000i64,
        1 => select(vec![WINDOW_MS / 20, WINDOW_MS / 2, WINDOW_MS, WINDOW_MS + 1, 30 * WINDOW_MS]),
        1 => -5000..0i64,
    ];
    let refused = prop::bool::weighted(0.02);
    let restored = prop::bool::weighted(0.003);
    (step_ms, (refused, restored), any::<bool>(), asks).prop_map(
        |(step_ms, (refused, restored), preview, asks)| Entry { restored, step_ms, refused, preview, asks },
    )
}

/// The two ledgers side by side, with what follows the first one by its events and its rows.
pub struct Pair {
    model: Model,
    ledger: State,
    folded: State,
    numbers: rules::Numbers,
    rows: BTreeMap<RowKey, Row>,
    /// The time of the leader; the log time is never below its last one.
    leader_ms: u64,
    sent: Vec<Request>,
    pub steps: u64,
    /// How often what happened.
    pub counts: BTreeMap<String, u64>,
}

impl Pair {
    /// Scopes are there from the beginning; `furnished`, everything that may be registered and some
    /// quotas, too.
    pub fn new(begin_ms: u64, furnished: Option<ChildPolicy>, version: u32, cut_in: Option<i64>) -> Self {
        let ledger = State::default();
        let mut model = Model::default();
        model.world.furnish(&ledger);
        let rows = ledger.rows().map(|row| (row.key(), row)).collect();
        let mut pair = Self {
            model,
            folded: ledger.clone(),
            numbers: rules::Numbers::default(),
            ledger,
            rows,
            leader_ms: begin_ms,
            sent: Vec::new(),
            steps: 0,
            counts: BTreeMap::new(),
        };
        let scope = |path: &'static str| ScopeWish {
            path,
            kind: None,
            labels: None,
            schema: (path == "z").then_some("organization/team/user"),
            child_policy: furnished.filter(|_| path == "a"),
            template: None,
            quotas: Vec::new(),
        };
        let mut wishes: Vec<Wish> =
            PATHS[..PATHS_AT_FIRST].iter().map(|path| Wish::Create(scope(path))).collect();
        wishes.extend((version > OLDEST).then_some(Wish::Upgrade(version)));
        if furnished.is_some() {
            wishes.extend([Wish::Register("tokens", false), Wish::Register("dust", false)]);
            let set = |path, resource, limit| {
                let policy = PolicyWish { allow_transfer: true, ..PolicyWish::plain(limit) };
                Wish::Set {
                    target: (At::Named(path), resource),
                    policy,
                    mask: None,
                    at: None,
                    guess: Guess::None,
                }
            };
            wishes.extend(RESOURCES[..4].iter().map(|name| set("a", *name, LimitWish::Amount("20"))));
            wishes.push(set("a", "dust", LimitWish::Unlimited));
            // Counted at a scope, and referred to by nothing.
            let target = (At::Named("a"), SPARE);
            wishes.extend([Wish::Register(SPARE, false), set("a", SPARE, LimitWish::Amount("1"))]);
            wishes.push(Wish::DeleteQuota { target, lent: false, guess: Guess::None });
            wishes.push(set("z", "memory_gb", LimitWish::Amount("10")));
            // A cut that the limits set next do not fit.
            let (target, policy) = ((At::Named("a"), "memory_gb"), PolicyWish::plain(LimitWish::Amount("6")));
            wishes.extend(cut_in.map(|ms| Wish::Set {
                target,
                policy,
                mask: None,
                at: Some(ms),
                guess: Guess::None,
            }));
            wishes.extend(["a/b", "a/e"].map(|path| set(path, "memory_gb", LimitWish::Amount("8"))));
            let policy = PolicyWish::plain(LimitWish::Amount("5"));
            wishes.extend(["small", "large"].map(|name| {
                let quotas = vec![("memory_gb", policy.clone()), ("gpu_hours", policy.clone())];
                Wish::PutTemplate { name, long: false, quotas, guess: Guess::None }
            }));
        }
        for wish in wishes {
            let ask = Ask { identity: Identity::New(0), wish, actor: "" };
            let entry =
                Entry { step_ms: 0, refused: false, restored: false, preview: false, asks: vec![ask] };
            pair.run(&entry).expect("nothing is in the way");
        }
        pair
    }

    pub fn run(&mut self, entry: &Entry) -> Result<(), TestCaseError> {
        self.leader_ms = self.leader_ms.saturating_add_signed(entry.step_ms);
        let refused = entry.refused.then_some(RefusedClock { clock: 7, node: 1 });
        let stamp = Stamp { time: self.leader_ms, refused };
        if entry.restored {
            self.model.start_epoch(stamp.time);
            let events = vec![self.ledger.start_epoch(stamp.time, stamp.time, EpochCause::Restore)];
            self.compare(&[], &[], Applied { outcomes: Vec::new(), events })?;
        }
        self.model.begin(stamp.time, entry.refused);
        let by_time = self.model.world.log.len();
        let mut requests = Vec::new();
        let mut expected = Vec::new();
        let mut previewed = None;
        for ask in &entry.asks {
            let Some(request) = self.request(ask) else { continue };
            if versions::since(&request.command) > self.model.world.version
                || self.model.world.refunds_a_live_hold(&request.command)
                || self.model.world.may_refund_a_former_parent(&request.command)
                || self.model.world.has_contested_hold() && resizes(&request.command)
            {
                continue;
            }
            if entry.preview && entry.asks.len() == 1 {
                previewed = Some(self.preview(stamp.time, &request)?);
            }
            expected.push(self.model.step(&request));
            requests.push(request);
        }
        let mut applied = self.apply(stamp, &requests, &expected)?;
        applied.events.drain(..by_time);
        // Without an event it was no new request, and a refused clock is an event of its own.
        if let Some(previewed) = previewed.filter(|_| !applied.events.is_empty() && !entry.refused) {
            self.count("previewed");
            prop_assert_eq!(previewed, applied, "a preview is not what then happened");
        }
        self.ledger.index_holds(1);
        rules::check_hold_index(&self.ledger)
    }

    /// The ledger does what the model has done.
    fn apply(
        &mut self,
        stamp: Stamp,
        requests: &[Request],
        expected: &[Reply],
    ) -> Result<Applied, TestCaseError> {
        encoding::check_requests(stamp, requests)?;
        self.sent.extend_from_slice(requests);
        self.steps += requests.len() as u64;
        let applied = crate::recording::apply(&mut self.ledger, stamp, requests);
        self.compare(requests, expected, applied)
    }

    fn compare(
        &mut self,
        requests: &[Request],
        expected: &[Reply],
        applied: Applied,
    ) -> Result<Applied, TestCaseError> {
        encoding::check_block(requests, &applied.events)?;
        for outcome in &applied.outcomes {
            encoding::check_verdict(&outcome.verdict)?;
        }
        let replies: Vec<Reply> = applied.outcomes.iter().map(reply).collect();
        prop_assert_eq!(&replies, expected, "answers to {:#?}", requests);
        let did_nest = rules::check_limits_are_within(&self.folded).is_ok();
        let mut happened = Vec::new();
        for event in &applied.events {
            prop_assert_eq!(event.revision, self.folded.revision() + 1);
            encoding::check_event(&self.folded, event)?;
            rules::check_changes(&self.folded, event)?;
            rules::check_nobody_went_further_over(&self.folded, event)?;
            rules::check_what_went_back(&self.folded, event)?;
            rules::check_split(
                &self.folded,
                event,
                requests.iter().any(|request| resizes(&request.command)),
            )?;
            self.folded.evolve(event);
            self.numbers.check(&self.folded)?;
            happened.push(happened_of(event));
        }
        let of_model =
            |happened: &Happened| (happened.kind.to_string(), Happened { kind: "", ..happened.clone() });
        let log: Vec<_> = self.model.world.log.iter().map(of_model).collect();
        prop_assert_eq!(happened, log, "events of {:#?}", requests);
        for (request, outcome) in requests.iter().zip(&applied.outcomes) {
            self.count_answer(request, outcome);
        }
        for event in &applied.events {
            if matches!(event.body, Body::ClusterUpgraded { reopened_from_ms: Some(_), .. }) {
                self.count("request ids reopened");
            }
            rules::tell(event, |kind| *self.counts.entry(kind.into()).or_default() += 1);
        }
        let rows: Vec<Row> = self.ledger.rows().collect();
        self.check_agreement(&rows)?;
        let is_refused = |event: &Event| matches!(event.body, Body::Rejected { .. });
        self.check_rows(&rows, applied.events.iter().all(is_refused))?;
        rules::check_use(&self.ledger)?;
        // Only a scheduled cut may end that.
        let nest = rules::check_limits_are_within(&self.ledger);
        let is_scheduled = |event: &Event| matches!(event.body, Body::QuotaSet { scheduled: Some(_), .. });
        let may_cut = self.ledger.version() >= 14 && applied.events.iter().any(is_scheduled);
        if nest.is_err() && (may_cut || !did_nest) {
            self.count("cut below other limits");
        } else {
            nest?;
        }
        Ok(applied)
    }

    fn preview(&mut self, time_ms: u64, request: &Request) -> Result<Applied, TestCaseError> {
        let previewed = preview(&mut self.ledger, time_ms, request);
        prop_assert_eq!(self.ledger.take_changed(), vec![], "a preview says that it changed rows");
        prop_assert!(
            self.rows.values().cloned().eq(self.ledger.rows()),
            "a preview changed rows: {:#?}",
            request
        );
        prop_assert_eq!(self.ledger.next_deadline(), self.folded.next_deadline());
        Ok(previewed)
    }

    fn request(&self, ask: &Ask) -> Option<Request> {
        let earlier =
            |back: usize| self.sent.len().checked_sub(back + 1).map(|position| &self.sent[position]);
        let action = |wish| match self.model.world.action(wish)? {
            Action::UpgradeCluster(upgrade) if !ask.actor.is_empty() => {
                // Bob has searched the events before the floor moved.
                let mut unused = self.model.ids.unused();
                unused.to_ms -= u64::from(ask.actor == "bob");
                Some(Action::UpgradeCluster(upgrade.reopening(unused).unwrap_or(upgrade)))
            }
            Action::Settle(hold, settlement) if ask.actor == "bob" => {
                Some(Action::Settle(self.by_key(hold), settlement))
            }
            action => Some(action),
        };
        let command = |wish| action(wish).map(Command::from);
        let new_id = |offset| {
            let made = self.model.world.now.saturating_add_signed(offset);
            request_id(made, self.model.world.revision << 8 | self.steps & 0xff)
        };
        match ask.identity {
            Identity::Key(key) => {
                let command = command(&ask.wish)?;
                let keyed = idempotency::keyed(&key.to_string(), command.clone());
                Some(request(
                    new_id(0),
                    ask.actor,
                    keyed.ok().filter(|_| self.model.world.version >= 13).unwrap_or(command),
                ))
            }
            Identity::KeyAgain(back) => {
                let mut keyed = self.sent.iter().rev().filter(|sent| sent.command.key.is_some());
                Some(request(new_id(0), ask.actor, keyed.nth(back)?.command.clone()))
            }
            Identity::Repeat(back) => earlier(back).cloned(),
            Identity::Reuse(back) => {
                let id = earlier(back)?.id;
                Some(request(id, ask.actor, command(&ask.wish)?))
            }
            Identity::New(offset) => Some(request(new_id(offset), ask.actor, command(&ask.wish)?)),
        }
    }

    /// Names a hold by its key, if it ever had one.
    fn by_key(&self, hold: HoldRef) -> HoldRef {
        let HoldRef::Id(id) = hold else { return hold };
        let Some(key) = self.model.keys.of_hold(id) else { return hold };
        HoldRef::Key(idempotency::key("hold_key", key).expect("a key"))
    }

    fn count(&mut self, kind: &str) {
        *self.counts.entry(kind.into()).or_default() += 1;
    }

    fn count_answer(&mut self, request: &Request, outcome: &Outcome) {
        if outcome.replayed {
            if request.command.key.is_some() {
                self.count("replayed with a key");
            }
            return self.count("Replayed");
        }
        match &outcome.verdict {
            Ok(grant) => {
                if grant.details().granted.is_some() {
                    self.count("granted in part");
                }
                match &request.command.action {
                    Action::ApplyPlan(plan) if plan.prune => {}
                    Action::Settle(HoldRef::Key(_), _) => self.count("by hold key"),
                    Action::Batch(_) | Action::ApplyPlan(_) | Action::ApplyTemplate(_) => {
                        self.count(&format!("of {}", request.command.action.verb()));
                    }
                    Action::Reserve(reserve) => self.count(&format!("mode {:?}", reserve.mode)),
                    _ => {}
                }
            }
            Err(rejection) => {
                self.count(&variant(rejection));
                if let (Action::MoveScope(command), Rejection::SchemaConflict { path, .. }) =
                    (&request.command.action, &**rejection)
                {
                    let below = path.segments().count() - command.from.segments().count();
                    self.count(if command.has_room_for(below) {
                        "moved to another level"
                    } else {
                        "moved too deep"
                    });
                }
                let mut rejection = &**rejection;
                if let Rejection::PartFailed { rejection: inner, .. } = rejection {
                    rejection = inner;
                    self.count(&variant(rejection));
                }
                let Rejection::Denied(blocking) = rejection else { return };
                for blocking in blocking {
                    self.count(&format!("denied {:?}", blocking.rule));
                    self.count(match (blocking.waiting_can_help, blocking.fits_at) {
                        (false, _) => "denied for ever",
                        (true, None) => "denied for now",
                        (true, Some(_)) => "denied until it fits",
                    });
                }
            }
        }
    }

    /// Everything that is kept is what the model says.
    fn check_agreement(&self, rows: &[Row]) -> Result<(), TestCaseError> {
        let (found, counters) = seen(&self.ledger, rows);
        let expected = self.model.world.visible();
        prop_assert_eq!(counters, self.model.world.counters());
        prop_assert_eq!(self.ledger.next_deadline(), self.model.world.next_deadline());
        // One after the other, to say what is different.
        prop_assert_eq!(&found.scopes, &expected.scopes);
        prop_assert_eq!(&found.accounts, &expected.accounts);
        prop_assert_eq!(&found.quotas, &expected.quotas);
        prop_assert_eq!(&found.holds, &expected.holds);
        prop_assert_eq!(&found.closed, &expected.closed);
        prop_assert_eq!(&found.transfers, &expected.transfers);
        prop_assert_eq!(&found.templates, &expected.templates);
        prop_assert_eq!(found, expected);
        Ok(())
    }

    /// What is stored of such an account, without the rest of its row, is all that changed.
    fn check_only_counted(&self, key: RowKey) -> Result<(), TestCaseError> {
        let (before, now) = (self.rows.get(&key).cloned(), self.ledger.row(key));
        let (Some(Row::Account(scope, before)), Some(Row::Account(_, mut now))) = (before, now) else {
            return Err(TestCaseError::fail(format!("{key:?} came or went, and is said to be only counted")));
        };
        (now.used, now.held, now.sequence) = (before.used, before.held, before.sequence);
        prop_assert_eq!(now, before, "more of the account at scope {:?} changed than was counted", scope);
        Ok(())
    }

    fn check_rows(&mut self, rows: &[Row], refused: bool) -> Result<(), TestCaseError> {
        let keys: Vec<RowKey> = rows.iter().map(Row::key).collect();
        prop_assert!(keys.is_sorted_by(|a, b| a < b), "rows are out of order: {:?}", keys);
        check_same(&self.folded, &self.ledger, rows, "the events alone make another state")?;
        // It takes long, and what was left out of a row stays away.
        if self.steps.is_multiple_of(LOAD_EVERY) {
            let loaded = State::from_rows(rows.iter().cloned());
            let loaded = loaded.map_err(|error| TestCaseError::fail(error.to_string()))?;
            check_same(&loaded, &self.ledger, rows, "the rows alone make another state")?;
        }
        let Changes { rows: mut changed, counted } = self.ledger.take_changes();
        let last: BTreeMap<_, _> =
            counted.iter().map(|count| ((count.scope, count.resource), *count)).collect();
        for ((scope, resource), count) in last {
            let now = self.ledger.account(scope, resource).map(|account| Count::of(scope, account));
            prop_assert_eq!(Some(count), now);
            let key = RowKey::Account(scope, resource);
            self.check_only_counted(key)?;
            changed.push(key);
        }
        changed.sort();
        prop_assert!(changed.is_sorted_by(|a, b| a < b), "changes are out of order: {:?}", changed);
        for changed in changed {
            let row = self.ledger.row(changed);
            let may_change =
                !refused || matches!(changed, RowKey::Ledger | RowKey::Request(_) | RowKey::Key(_));
            prop_assert!(
                may_change || timeless(row.as_ref()) == timeless(self.rows.get(&changed)),
                "a rejection changed {:?}",
                row
            );
            match row {
                Some(row) => {
                    prop_assert_eq!(row.key(), changed);
                    encoding::check_row(&self.ledger, &row)?;
                    self.rows.insert(changed, row)
                }
                None => self.rows.remove(&changed),
            };
        }
        prop_assert!(self.rows.values().eq(rows), "a change was not told");
        prop_assert_eq!(self.ledger.changed_count(), 0);
        Ok(())
    }
}

fn resizes(command: &Command) -> bool {
    command.parts().iter().any(|part| matches!(part.action, Action::Settle(_, Settlement::Resize(_))))
}

/// A row without what any event changes by its time alone.
fn timeless(row: Option<&Row>) -> Option<Row> {
    let mut row = row.cloned();
    if let Some(Row::Globals(globals)) = &mut row {
        globals.recent_minutes.clear();
    }
    row
}

fn check_same(other: &State, state: &State, rows: &[Row], problem: &str) -> Result<(), TestCaseError> {
    if !other.rows().eq(rows.iter().cloned()) {
        prop_assert_eq!(other.rows().collect::<Vec<_>>(), rows, "{}", problem);
    }
    prop_assert_eq!(other.next_deadline(), state.next_deadline(), "{}", problem);
    Ok(())
}

fn reply(outcome: &Outcome) -> Reply {
    let (revision, replayed) = (outcome.revision, outcome.replayed);
    Reply { revision, replayed, verdict: verdict_of(&outcome.verdict) }
}
