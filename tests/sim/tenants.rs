//! Tenants who work with API keys on a tree of their own, mostly without the right to, and an administrator who
//! changes their grants and tokens meanwhile. `check/permission` judges what took effect.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{join, try_join_all};
use quorate::client::v1::batch_command::Command;
use quorate::client::{Client, ClientError, ClientOptions, v1};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use sha2::{Digest as _, Sha256};
use tokio::time::sleep;
use uuid::Uuid;

use crate::cluster::Members;
use crate::net::channels;
use crate::quotas::amount;
use crate::trace;

/// Each is the name of a key, and the actor of its requests.
const ADMINISTRATOR: &str = "landlord";
const TENANTS: [&str; 3] = ["tenant-1", "tenant-2", "tenant-3"];

const ROOT: &str = "estate";
const SCOPES: [&str; 4] = ["estate/a", "estate/b", "estate/a/x", "estate/b/y"];
const ROLES: [&str; 4] = ["consumer", "consumer", "manager", "admin"];
const RESOURCE: &str = "concurrent_gpus";

/// More than is ever reserved.
const LIMIT: u64 = 100_000;

/// A tenant has at most so many grants, so that much is outside them.
const MOST_GRANTS: usize = 2;

/// Pauses after each command of a tenant and of the administrator, in milliseconds.
const PAUSE_MS: std::ops::Range<u64> = 20..160;
const REST_MS: std::ops::Range<u64> = 100..500;

/// Whether it answers a tenant or their administrator.
pub fn is_by_tenant(event: &v1::Event) -> bool {
    event.actor == ADMINISTRATOR || TENANTS.contains(&event.actor.as_str())
}

/// What they know together.
#[derive(Clone, Default)]
pub struct Tenants {
    /// The number of the newest token of each key.
    tokens: Rc<RefCell<BTreeMap<&'static str, u64>>>,
    acknowledged: Rc<RefCell<Vec<(Uuid, u64)>>>,
}

impl Tenants {
    /// The commands that are known to have been carried out, with their revisions.
    pub fn acknowledged(&self) -> Vec<(Uuid, u64)> {
        self.acknowledged.borrow().clone()
    }

    /// Turns authentication on, with "anonymous" as an administrator for all other clients, and works until `is_over`.
    pub async fn run(&self, seed: u64, members: &Members, is_over: impl Fn() -> bool) -> turmoil::Result {
        let mut administrator = Caller::new(ADMINISTRATOR, seed, members, self);
        administrator.set_up().await?;
        let tenants =
            (1..).zip(TENANTS).map(|(number, name)| Caller::new(name, seed + number, members, self));
        let tenants = try_join_all(tenants.map(|tenant| tenant.work(&is_over)));
        let (administered, worked) = join(administrator.administer(&is_over), tenants).await;
        administered?;
        worked?;
        Ok(())
    }
}

struct Caller<'a> {
    name: &'static str,
    seed: u64,
    members: &'a Members,
    /// The members that its client knows.
    nodes: Vec<usize>,
    client: Client,
    random: SmallRng,
    all: &'a Tenants,
}

impl<'a> Caller<'a> {
    fn new(name: &'static str, seed: u64, members: &'a Members, all: &'a Tenants) -> Self {
        let nodes = members.borrow().clone();
        let (client, random) = (client(name, seed, &nodes), SmallRng::seed_from_u64(seed));
        Self { name, seed, members, nodes, client, random, all }
    }

    async fn set_up(&mut self) -> Result<(), ClientError> {
        let (name, token_hash) = (ADMINISTRATOR.into(), token_hash(ADMINISTRATOR, 0));
        let init = v1::InitAuthRequest { name, token_hash, keep_open: true, ..Default::default() };
        self.insist(None, Command::InitAuth(init)).await?;
        for path in [ROOT].into_iter().chain(SCOPES) {
            let scope = v1::CreateScopeRequest { path: path.into(), ..Default::default() };
            self.insist(Some(0), Command::CreateScope(scope)).await?;
        }
        self.insist(Some(0), quota(ROOT, LIMIT)).await?;
        for tenant in TENANTS {
            let key = self.new_key(tenant);
            self.insist(Some(0), key).await?;
        }
        Ok(())
    }

    async fn administer(mut self, is_over: &impl Fn() -> bool) -> Result<(), ClientError> {
        let first = ("consumer", SCOPES[0]);
        let mut grants = BTreeMap::from(TENANTS.map(|tenant| (tenant, BTreeSet::from([first]))));
        while !is_over() {
            let tenant = self.pick(&TENANTS);
            let held = grants.get_mut(tenant).expect("each has an entry");
            let name = tenant.to_owned();
            match self.random.random_range(0..12) {
                0 => {
                    let revoke = v1::RevokeApiKeyRequest { name, ..Default::default() };
                    self.insist(Some(0), Command::RevokeApiKey(revoke)).await?;
                    self.pause(REST_MS).await;
                    let key = self.new_key(tenant);
                    self.insist(Some(0), key).await?;
                    *held = BTreeSet::from([first]);
                }
                1 => {
                    let token_hash = self.next_token(tenant);
                    let rotate = v1::RotateApiKeyRequest { name, token_hash, ..Default::default() };
                    self.insist(Some(0), Command::RotateApiKey(rotate)).await?;
                }
                _ if held.len() < MOST_GRANTS => {
                    let (role, scope) = (self.pick(&ROLES), self.pick(&SCOPES));
                    held.insert((role, scope));
                    let (principal, role, scope) = (name, role.into(), scope.into());
                    let grant = v1::GrantRoleRequest { principal, role, scope, ..Default::default() };
                    self.insist(Some(0), Command::GrantRole(grant)).await?;
                }
                _ => {
                    let (role, scope) = self.pick(&Vec::from_iter(held.iter().copied()));
                    held.remove(&(role, scope));
                    let (principal, role, scope) = (name, role.into(), scope.into());
                    let revoke = v1::RevokeRoleRequest { principal, role, scope, ..Default::default() };
                    self.insist(Some(0), Command::RevokeRole(revoke)).await?;
                }
            }
            self.pause(REST_MS).await;
        }
        Ok(())
    }

    async fn work(mut self, is_over: &impl Fn() -> bool) -> Result<(), ClientError> {
        while !is_over() {
            let command = match self.random.random_range(0..8) {
                0 => quota(self.pick(&SCOPES), LIMIT),
                // The id of a hold is the revision that made it: this may be anybody's, or none.
                1 | 2 => {
                    let recent = Vec::from_iter(self.all.acknowledged.borrow().iter().rev().take(8).copied());
                    Command::Release(v1::ReleaseRequest {
                        hold_id: self.pick(&recent).1,
                        ..Default::default()
                    })
                }
                _ => {
                    let scopes = [self.pick(&SCOPES), self.pick(&SCOPES)];
                    let count = if scopes[0] == scopes[1] { 1 } else { self.random.random_range(1..=2) };
                    let line = |scope: &&str| v1::Line {
                        scope: (*scope).into(),
                        resource: RESOURCE.into(),
                        amount: "1".into(),
                        ..Default::default()
                    };
                    let lines = scopes[..count].iter().map(line).collect();
                    let mode =
                        if self.random.random_ratio(1, 8) { v1::Mode::Force } else { v1::Mode::default() };
                    Command::Reserve(v1::ReserveRequest { lines, mode: mode.into(), ..Default::default() })
                }
            };
            let newest = self.all.tokens.borrow()[self.name];
            let token = newest - u64::from(self.random.random_ratio(1, 20));
            let id = self.request_id();
            self.send(Some(token), id, command).await?;
            self.pause(PAUSE_MS).await;
        }
        Ok(())
    }

    fn new_key(&self, tenant: &'static str) -> Command {
        Command::CreateApiKey(v1::CreateApiKeyRequest {
            name: tenant.into(),
            token_hash: self.next_token(tenant),
            role: "consumer".into(),
            scope: SCOPES[0].into(),
            ..Default::default()
        })
    }

    /// The tenant uses it at once, before it is valid. Returns its hash.
    fn next_token(&self, tenant: &'static str) -> String {
        let mut tokens = self.all.tokens.borrow_mut();
        token_hash(tenant, *tokens.entry(tenant).and_modify(|number| *number += 1).or_insert(1))
    }

    /// Repeats a command until it is carried out. A run in which that never happens fails by its length.
    async fn insist(&mut self, token: Option<u64>, command: Command) -> Result<(), ClientError> {
        let id = self.request_id();
        while !self.send(token, id, command.clone()).await? {
            self.pause(PAUSE_MS).await;
        }
        Ok(())
    }

    /// Returns whether it is known to have been carried out.
    async fn send(&mut self, number: Option<u64>, id: Uuid, command: Command) -> Result<bool, ClientError> {
        if *self.members.borrow() != self.nodes {
            self.nodes.clone_from(&self.members.borrow());
            self.client = client(self.name, self.seed, &self.nodes);
        }
        let client = match number {
            Some(number) => self.client.with_token(&token(self.name, number))?,
            None => self.client.clone(),
        };
        let answer = match command {
            Command::Reserve(message) => client.reserve(id, message).await.map(|it| it.revision),
            Command::Release(message) => client.release(id, message).await.map(|it| it.revision),
            Command::CreateScope(message) => client.create_scope(id, message).await.map(|it| it.revision),
            Command::SetQuota(message) => client.set_quota(id, *message).await.map(|it| it.revision),
            Command::InitAuth(message) => client.init_auth(id, message).await.map(|it| it.revision),
            Command::CreateApiKey(message) => client.create_api_key(id, message).await.map(|it| it.revision),
            Command::RotateApiKey(message) => client.rotate_api_key(id, message).await.map(|it| it.revision),
            Command::RevokeApiKey(message) => client.revoke_api_key(id, message).await.map(|it| it.revision),
            Command::GrantRole(message) => client.grant_role(id, message).await.map(|it| it.revision),
            Command::RevokeRole(message) => client.revoke_role(id, message).await.map(|it| it.revision),
            other => unreachable!("no tenant asks for {other:?}"),
        };
        match &answer {
            Ok(revision) => {
                trace::line(format_args!("{} {id}: done at {revision}", self.name));
                self.all.acknowledged.borrow_mut().push((id, *revision));
            }
            Err(error) => trace::line(format_args!("{} {id}: {error}", self.name)),
        }
        Ok(answer.is_ok())
    }

    fn request_id(&mut self) -> Uuid {
        let time = turmoil::since_epoch().expect("clients run on simulated hosts");
        let time_ms = u64::try_from(time.as_millis()).expect("not that far in the future");
        uuid::Builder::from_unix_timestamp_millis(time_ms, &self.random.random()).into_uuid()
    }

    fn pick<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.random.random_range(0..of.len())]
    }

    async fn pause(&mut self, ms: std::ops::Range<u64>) {
        sleep(Duration::from_millis(self.random.random_range(ms))).await;
    }
}

/// Each caller begins at another node, so that tokens are also accepted by nodes that lag.
fn client(name: &str, seed: u64, nodes: &[usize]) -> Client {
    let options = ClientOptions {
        actor: Some(name.to_owned()),
        reason: None,
        timeout: Duration::from_secs(3),
        // A failed sign-in is answered after up to a second.
        try_timeout: Duration::from_millis(1_200),
        seed: Some(seed),
    };
    let mut channels = channels(nodes);
    channels.rotate_left(usize::try_from(seed).expect("a small number") % nodes.len());
    Client::from_channels(channels, options).expect("the options are right")
}

fn quota(scope: &str, limit: u64) -> Command {
    Command::SetQuota(Box::new(v1::SetQuotaRequest {
        scope: scope.into(),
        resource: RESOURCE.into(),
        policy: Some(v1::Policy { limit: Some(amount(limit)), ..Default::default() }),
        ..Default::default()
    }))
}

fn token(key: &str, number: u64) -> String {
    format!("qrt_{}", sha256(&format!("{key} {number}")))
}

fn token_hash(key: &str, number: u64) -> String {
    sha256(&token(key, number))
}

fn sha256(text: &str) -> String {
    Sha256::digest(text).iter().map(|byte| format!("{byte:02x}")).collect()
}
