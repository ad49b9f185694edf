//! What periods, rates and bookings cost, each against a plain case of the same run.
//!
//! An entry is measured from its bytes to the bytes of its events, as every node applies it.

use std::time::Duration;

use quorate::proto::v1;
use quorate_codec::batch;
use quorate_codec::command::{Message, decode};
use quorate_codec::event::Position;
use quorate_engine::replica::decide::decide;
use quorate_ledger::{RequestId, Stamp, State};

use crate::tree::processor_time;

const MIDNIGHT_MS: u64 = 1_767_225_600_000;
const HOUR_MS: u64 = 3_600_000;
pub const ENTRY: usize = 1_000;
pub const TEAMS: usize = 10;
pub const CALLS: &str = "api_calls";
pub const GPUS: &str = "concurrent_gpus";

pub struct Ledger {
    pub state: State,
    now: u64,
    requests: u128,
    users: usize,
}

impl Ledger {
    /// Three levels, each with a quota.
    pub fn new(users: usize, resource: &str, policy: &v1::Policy) -> Self {
        let mut ledger = Self { state: State::default(), now: MIDNIGHT_MS, requests: 0, users };
        ledger.apply([Message::UpgradeCluster(v1::UpgradeClusterRequest {
            version: 13,
            ..Default::default()
        })]);
        let limit = Some(v1::Limit { limit: Some(v1::limit::Limit::Amount("1000000000000".into())) });
        let teams = (0..TEAMS).map(|team| format!("org/t{team}"));
        for path in ["org".to_owned()].into_iter().chain(teams).chain((0..users).map(user)) {
            let policy = Some(v1::Policy { limit: limit.clone(), ..policy.clone() });
            let set = v1::SetQuotaRequest {
                scope: path.clone(),
                resource: resource.into(),
                policy,
                ..Default::default()
            };
            ledger.apply([
                Message::CreateScope(v1::CreateScopeRequest { path, ..Default::default() }),
                Message::SetQuota(Box::new(set)),
            ]);
        }
        ledger
    }

    pub fn apply(&mut self, messages: impl IntoIterator<Item = Message>) -> Duration {
        let request = |message| {
            self.requests += 1;
            let command = decode(message).expect("it is well-formed");
            batch::Prepared::new(
                RequestId::made_at(self.now, self.requests),
                "bench".into(),
                "".into(),
                command,
            )
            .request
        };
        let requests: Vec<_> = messages.into_iter().map(request).collect();
        let stamp = Stamp::from(self.now);
        let bytes = batch::encode(&stamp, &requests);
        let began = processor_time();
        let reader = batch::Reader::open(&bytes).expect("it was just written");
        let decided =
            decide(&mut self.state, stamp, reader, Position::default()).expect("it was just written");
        let taken = processor_time() - began;
        assert!(decided.outcomes.iter().all(|outcome| outcome.verdict.is_ok()), "everything is granted");
        self.state.take_changes();
        taken
    }

    /// One entry, for users all over the tree.
    pub fn entry(&mut self, command: impl Fn(String) -> Message) -> Duration {
        self.now += 1;
        let (first, users) = (self.requests as usize, self.users);
        self.apply((first..first + ENTRY).map(|number| command(user(number * 7_919 % users))))
    }

    /// The fastest of some entries.
    fn best(&mut self, entries: usize, command: impl Fn(String) -> Message) -> Duration {
        (0..entries).map(|_| self.entry(&command)).min().expect("there is an entry")
    }
}

pub fn user(number: usize) -> String {
    format!("org/t{}/u{number}", number % TEAMS)
}

pub fn one(scope: String, resource: &str) -> Vec<v1::HoldAmount> {
    vec![v1::HoldAmount { scope, resource: resource.into(), amount: "1".into() }]
}

fn consume(scope: String) -> Message {
    Message::Consume(v1::ConsumeRequest { lines: one(scope, CALLS), ..Default::default() })
}

pub fn reserve(scope: String) -> Message {
    let line = v1::Line { scope, resource: GPUS.into(), amount: "1".into(), ..Default::default() };
    Message::Reserve(v1::ReserveRequest { lines: vec![line], ..Default::default() })
}

/// Of alternating pairs, so that a slow moment of the machine hits both sides.
pub fn median_ratio(pairs: usize, mut pair: impl FnMut() -> (Duration, Duration)) -> f64 {
    let mut ratios: Vec<_> =
        (0..pairs).map(|_| pair()).map(|(one, other)| one.div_duration_f64(other)).collect();
    ratios.sort_by(f64::total_cmp);
    ratios[pairs / 2]
}

pub fn measure(quick: bool) {
    let (users, entries, budgets, bookings) =
        if quick { (100, 1, 1_000, 10) } else { (1_000, 100, 1_000_000, 1_000) };
    let timed = v1::Policy { period: "day".into(), rate: "1000000000/1s".into(), ..Default::default() };
    let (mut plain, mut spending) =
        (Ledger::new(users, GPUS, &v1::Policy::default()), Ledger::new(users, CALLS, &timed));
    let speed = median_ratio(entries, || (plain.entry(reserve), spending.entry(consume)));
    println!("consume with a period and a rate against a plain reserve: {speed:.2} of the speed");

    let [mut few, mut many] = [bookings, 10 * bookings].map(|count| {
        let mut ledger = Ledger::new(users, GPUS, &v1::Policy::default());
        ledger.apply((1..=count).map(|number| {
            let start_ms = MIDNIGHT_MS + number as u64 * HOUR_MS;
            Message::CreateBooking(v1::CreateBookingRequest {
                lines: one(user(number % users), GPUS),
                start_ms,
                end_ms: start_ms + 5 * HOUR_MS / 2,
                ..Default::default()
            })
        }));
        ledger
    });
    println!(
        "a reserve beside {} bookings against {bookings}: {:.2} of the time",
        10 * bookings,
        median_ratio(entries, || (many.entry(reserve), few.entry(reserve)))
    );

    let mut ledger = Ledger::new(budgets, CALLS, &v1::Policy { period: "day".into(), ..Default::default() });
    // The jump makes the ledger forget the requests of the set-up, which is not the cost of a boundary.
    ledger.now = MIDNIGHT_MS + 24 * HOUR_MS - 1_000;
    let before = ledger.best(entries, consume);
    ledger.now = MIDNIGHT_MS + 24 * HOUR_MS - 1;
    let after = ledger.entry(consume);
    println!(
        "an entry of {ENTRY} spends as {budgets} budgets turn: {after:.1?}, against {before:.1?} before"
    );
}
