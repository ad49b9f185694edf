//! What a queue costs, each case against a plain or a smaller one of the same run.

use std::time::Duration;

use quorate::proto::v1;
use quorate_codec::command::Message;
use quorate_ledger::value::version::NEWEST;

use crate::over_time::{ENTRY, GPUS, Ledger, TEAMS, median_ratio, reserve, user};

const DAY_MS: u64 = 86_400_000;

pub fn measure(quick: bool) {
    let (users, waiters, pairs) = if quick { (100, 2 * ENTRY, 1) } else { (1_000, 10_000, 100) };
    let mut plain = ledger(users);
    for is_shared in [false, true] {
        let kind = if is_shared { "with guarantees" } else { "without guarantees" };
        let [mut few, mut many] = [waiters, 10 * waiters].map(|count| Pool::new(users, count, is_shared));
        let time = median_ratio(10 * pairs, || (many.release(), few.release()));
        println!(
            "a release beside {} waiters against {waiters}, {kind}: {time:.2} of the time",
            10 * waiters
        );
        let speed = median_ratio(pairs, || (plain.entry(reserve), few.drain()));
        println!("draining a queue {kind} against plain reserves: {speed:.2} of the speed");
    }

    let [mut alone, mut beside] = [users; 2].map(ledger);
    let scope =
        |path: &str| Message::CreateScope(v1::CreateScopeRequest { path: path.into(), ..Default::default() });
    beside.apply([scope("pool"), scope("pool/a"), quota("pool", 1, None), quota("pool/a", 1, Some(1))]);
    beside.apply((0..waiters).map(|_| waiting("pool/a".into(), true)));
    let speed = median_ratio(3 * pairs, || (alone.entry(reserve), beside.entry(reserve)));
    println!("plain reserves beside a pool in another tree against none: {speed:.2} of the speed");
}

fn ledger(users: usize) -> Ledger {
    let mut ledger = Ledger::new(users, GPUS, &v1::Policy::default());
    ledger.apply([Message::UpgradeCluster(v1::UpgradeClusterRequest {
        version: NEWEST,
        ..Default::default()
    })]);
    ledger
}

fn quota(scope: &str, limit: usize, guarantee: Option<usize>) -> Message {
    let policy = v1::Policy {
        limit: Some(v1::Limit { limit: Some(v1::limit::Limit::Amount(limit.to_string())) }),
        guarantee: guarantee.map(|amount| amount.to_string()).unwrap_or_default(),
        ..Default::default()
    };
    Message::SetQuota(Box::new(v1::SetQuotaRequest {
        scope: scope.into(),
        resource: GPUS.into(),
        policy: Some(policy),
        ..Default::default()
    }))
}

fn waiting(scope: String, preemptible: bool) -> Message {
    let Message::Reserve(plain) = reserve(scope) else { unreachable!("it is a reservation") };
    Message::Reserve(v1::ReserveRequest { wait_ms: Some(DAY_MS), preemptible, ..plain })
}

/// A full pool whose queue keeps its length.
struct Pool {
    ledger: Ledger,
    users: usize,
    is_shared: bool,
    limit: usize,
    arrivals: usize,
}

impl Pool {
    fn new(users: usize, waiters: usize, is_shared: bool) -> Self {
        let (mut ledger, large) = (ledger(users), 1_000_000_000);
        let child_policy = v1::ChildPolicy::Unchecked.into();
        ledger.apply([Message::UpdateScope(v1::UpdateScopeRequest {
            path: "org".into(),
            child_policy,
            ..Default::default()
        })]);
        ledger.apply(
            (0..TEAMS)
                .map(|team| quota(&format!("org/t{team}"), large, is_shared.then_some(ENTRY / TEAMS / 2))),
        );
        ledger.apply([quota("org", ENTRY, None)]);
        let mut pool = Self { ledger, users, is_shared, limit: ENTRY, arrivals: 0 };
        pool.enqueue(ENTRY + waiters);
        pool
    }

    fn enqueue(&mut self, count: usize) {
        for number in self.arrivals..self.arrivals + count {
            self.ledger.apply([waiting(user(number * 7_919 % self.users), self.is_shared)]);
        }
        self.arrivals += count;
    }

    /// Times a command that lets so many waiters in.
    fn admit(&mut self, count: usize, message: Message) -> Duration {
        let root = self.ledger.state.trees().next().expect("there is a tree").id;
        let before = self.ledger.state.queue_depth(root);
        let taken = self.ledger.apply([message]);
        assert_eq!(self.ledger.state.queue_depth(root), before - count);
        self.enqueue(count);
        taken
    }

    fn release(&mut self) -> Duration {
        let hold_id = self.ledger.state.live_holds_from(0).next().expect("the pool is full").id;
        self.admit(1, Message::Release(v1::ReleaseRequest { hold_id, ..Default::default() }))
    }

    fn drain(&mut self) -> Duration {
        self.limit += ENTRY;
        self.admit(ENTRY, quota("org", self.limit, None))
    }
}
