//! A ledger with a small tree, a clock and a source of random numbers.

use quorate_codec::batch::Prepared;
use quorate_codec::command::{Message, decode};
use quorate_codec::{event, rows};
use quorate_ledger as ledger;
use quorate_ledger::outcome::QuotaName;
use quorate_ledger::tree::Standing;
use quorate_ledger::{Amount, Name, Path, RequestId, ResourceId, State};
use quorate_proto::v1;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// The default anchor, and so a boundary of every period.
pub const START: u64 = 978_307_200_000;
pub const LEVELS: [&str; 3] = ["a", "a/b", "a/b/c"];
pub const GPUS: &str = "concurrent_gpus";
pub const MINUTE: u64 = 60_000;
pub const HOUR: u64 = 60 * MINUTE;
pub const SCOPES: [&str; 4] = ["a", "a/b", "a/b/c", "a/d"];

/// A scope and a resource.
pub type Place = (&'static str, &'static str);

pub struct Run {
    pub state: State,
    /// Folded from the encoded events.
    pub follower: State,
    pub now: u64,
    requests: u128,
    rng: StdRng,
}

impl Run {
    pub fn new(seed: u64) -> Self {
        let mut run = Self {
            state: State::default(),
            follower: State::default(),
            now: START,
            requests: 0,
            rng: StdRng::seed_from_u64(seed),
        };
        run.must(Message::UpgradeCluster(v1::UpgradeClusterRequest {
            version: crate::version_of(seed),
            new_ledger: true,
            ..Default::default()
        }));
        for path in SCOPES {
            let mut request = v1::CreateScopeRequest { path: path.into(), ..Default::default() };
            if path == "a" {
                request.set_child_policy(v1::ChildPolicy::Unchecked);
            }
            run.must(Message::CreateScope(request));
        }
        run
    }

    pub fn request(&mut self, message: Message) -> ledger::Request {
        self.requests += 1;
        let id = RequestId::made_at(self.now, self.requests);
        Prepared::new(id, "test".into(), "".into(), decode(message).unwrap()).request
    }

    pub fn apply(&mut self, request: &ledger::Request) -> ledger::Applied {
        self.apply_all(std::slice::from_ref(request))
    }

    fn apply_all(&mut self, requests: &[ledger::Request]) -> ledger::Applied {
        let applied = crate::recording::apply(&mut self.state, self.now, requests);
        for happened in &applied.events {
            let decimals = |id: ResourceId| {
                self.follower.resources().get(id.0 as usize).map(|resource| resource.decimals)
            };
            let read = event::decode(event::encode(happened, event::Position::default()), &decimals).unwrap();
            self.follower.evolve(&read);
        }
        applied
    }

    pub fn run(&mut self, message: Message) -> ledger::outcome::Verdict {
        let request = self.request(message);
        self.apply(&request).outcomes.remove(0).verdict
    }

    /// An entry without requests.
    pub fn tick(&mut self) -> Vec<ledger::Event> {
        self.apply_all(&[]).events
    }

    /// The lifetime total and the current figures of an account, if it was ever touched.
    pub fn standing(&self, (scope, resource): Place) -> Option<(Amount, Standing)> {
        let scope = self.state.scope_at(&Path::parse(scope).unwrap()).unwrap();
        let account = scope.account(self.state.resource_id(&Name::parse(resource).unwrap()).unwrap())?;
        Some((account.used, self.state.standing(scope.id, account, self.now)))
    }

    pub fn must(&mut self, message: Message) {
        self.run(message).unwrap();
    }

    pub fn upto(&mut self, most: u64) -> u64 {
        self.rng.random_range(1..=most)
    }

    pub fn is(&mut self, one_in: u32) -> bool {
        self.rng.random_ratio(1, one_in)
    }

    pub fn pick<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.rng.random_range(0..of.len())]
    }

    pub fn any<T: Copy>(&mut self, of: impl IntoIterator<Item = T>) -> Option<T> {
        let of = Vec::from_iter(of);
        (!of.is_empty()).then(|| self.pick(&of))
    }

    pub fn reloaded(&self) -> State {
        let decimals =
            |id: ResourceId| self.state.resources().get(id.0 as usize).map(|resource| resource.decimals);
        State::from_rows(
            self.state.rows().flat_map(|row| rows::decode(&rows::encode([&row]), &decimals).unwrap()),
        )
        .unwrap()
    }
}

pub fn set(scope: &str, resource: &str, limit: u64, policy: v1::Policy) -> Message {
    let limit = Some(v1::Limit { limit: Some(v1::limit::Limit::Amount(limit.to_string())) });
    let policy = Some(v1::Policy { limit, ..policy });
    Message::SetQuota(Box::new(v1::SetQuotaRequest {
        scope: scope.into(),
        resource: resource.into(),
        policy,
        ..Default::default()
    }))
}

pub fn amounts(scope: &str, resource: &str, amount: u64) -> Vec<v1::HoldAmount> {
    vec![v1::HoldAmount { scope: scope.into(), resource: resource.into(), amount: amount.to_string() }]
}

pub fn is_within(scope: &str, top: &str) -> bool {
    scope.strip_prefix(top).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// The ledger's name of a quota, as the oracles have it.
pub fn place_of(quota: &QuotaName, resources: &[&'static str]) -> Place {
    let find = |names: &[&'static str], name: &str| *names.iter().find(|known| **known == name).unwrap();
    (find(&SCOPES, quota.scope.as_str()), find(resources, quota.resource.as_str()))
}
