//! One seeded run: a small ledger, and log entries at times that jump by a millisecond to decades.

use quorate_codec::{batch, idempotency};
use quorate_ledger::access::{Identity, PrincipalName, SYSTEM};
use quorate_ledger::command::{
    self, AccessChange, Action, Assignment, HoldRef, NewKey, Settlement, UpgradeCluster,
};
use quorate_ledger::tree::ChildPolicy;
use quorate_ledger::value::version::{NEWEST, OLDEST, OLDEST_SERVED};
use quorate_ledger::value::{Setting, Settings};
use quorate_ledger::{Command, LogTime, Name, Path, Request, RequestId, State};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::commands::KINDS;
use super::values::{DAY, Draw, HOUR, PATHS, Profile, RESOURCES, YEAR};
use crate::{recording, versions};

const JUMPS: [u64; 10] = [1, 1, 999, 60_000, HOUR, HOUR + 1, DAY, 31 * DAY, YEAR, 40 * YEAR];

pub struct Run {
    rng: SmallRng,
    profile: Profile,
    jumps: &'static [u64],
    /// Gives today's commands to a ledger of an older version, as no release did.
    is_crafted: bool,
    pub now: LogTime,
    pub books: crate::books::Books,
}

impl Run {
    pub fn new(seed: u64, is_crafted: bool) -> Self {
        let mut rng = SmallRng::seed_from_u64(seed);
        let paths = PATHS[..rng.random_range(1..=PATHS.len())].to_vec();
        let mut resources = RESOURCES[..[1, 2, 3, 3, 3, 4, 4, 5, 6][rng.random_range(..9usize)]].to_vec();
        if resources.len() > 1 && rng.random_ratio(1, 3) {
            resources.remove(rng.random_range(..resources.len()));
        }
        let weight = |&(kind, weight, _): &(&str, u32, _)| match kind {
            // Fixed, so that nested commands always end.
            "Reserve" | "SetQuota" | "Batch" | "Forced" | "Keyed" => weight,
            _ => weight * [0, 1, 1, 4][rng.random_range(..4usize)],
        };
        let weights = KINDS.iter().map(weight).collect();
        let (extreme_percent, term_percent) = (rng.random_range(0..=100), rng.random_range(0..=40));
        let profile = Profile { paths, resources, weights, extreme_percent, term_percent };
        Self {
            jumps: &JUMPS[..rng.random_range(3..=JUMPS.len())],
            rng,
            profile,
            is_crafted,
            books: Default::default(),
            now: 1_800_000_000_000,
        }
    }

    /// The requests of the next entry, which is at `now`; none for a tick.
    pub fn next_entry(&mut self, state: &State) -> Vec<Request> {
        let cluster_version = if self.is_crafted { NEWEST } else { state.version() };
        let mut draw = Draw {
            rng: &mut self.rng,
            profile: &self.profile,
            state,
            books: &self.books,
            now: self.now,
            cluster_version,
        };
        let deadline = state.next_deadline().filter(|time| *time < self.now + 40 * YEAR);
        draw.now = match deadline {
            Some(time) if draw.chance(10) => (time + draw.pick(&[0, 1, 2])).saturating_sub(1).max(self.now),
            _ => self.now + draw.maybe(40, |draw| draw.pick(self.jumps)).unwrap_or(0),
        };
        self.now = draw.now;
        let commands = if state.revision() == 0 {
            first_commands(&mut draw, self.is_crafted)
        } else {
            draw.some(Draw::command)
        };
        let request = |command| {
            let principal = if draw.chance(30) { "oidc:tenant" } else { SYSTEM };
            let actor = Identity::named(if state.has_auth() { principal } else { "" }).sign("");
            let id = RequestId::made_at(draw.now, draw.rng.random());
            Request {
                id,
                fingerprint: draw.rng.random(),
                actor,
                reason: "".into(),
                command: draw.books.attach(command),
            }
        };
        // Through the codec, which refuses some more, as on the way into the log.
        let logged =
            |request| batch::decode(&batch::encode(&self.now.into(), &[request])).ok()?.requests.pop();
        let is_within_recording = |command: &Command| match (&command.action, recording::version()) {
            (Action::UpgradeCluster(upgrade), Some(version)) => upgrade.version() <= version,
            _ => true,
        };
        commands.into_iter().filter(is_within_recording).map(request).filter_map(logged).collect()
    }
}

/// Any cluster version, a few scopes, and a root that admits everything.
fn first_commands(draw: &mut Draw<'_>, is_crafted: bool) -> Vec<Command> {
    let version = draw.rng.random_range(OLDEST..=NEWEST).max(draw.rng.random_range(OLDEST..=NEWEST));
    let version = if is_crafted {
        draw.rng.random_range(OLDEST..OLDEST_SERVED)
    } else {
        recording::version().unwrap_or(version)
    };
    if !is_crafted {
        draw.cluster_version = version;
    }
    let upgrade = UpgradeCluster::to(version).map(|to| if draw.chance(70) { to.of_new_ledger() } else { to });
    let mut actions: Vec<_> = upgrade.into_iter().map(Action::UpgradeCluster).collect();
    let path = |text| Path::parse(text).expect("a path");
    let principal = |text| PrincipalName::parse("", text).expect("a principal");
    for scope in draw.profile.paths.iter().take(4) {
        let nesting = (*scope == "t" && draw.chance(50)).then_some(ChildPolicy::Unchecked);
        let create = command::CreateScope::new(path(scope), None, draw.labels(), None, nesting);
        actions.push(Action::CreateScope(create.expect("a scope")));
    }
    for resource in &draw.profile.resources {
        actions.push(Action::SetQuota(Box::new(command::SetQuota {
            scope: path("t"),
            resource: Name::parse(resource).expect("a name"),
            policy: command::NewPolicy {
                limit: command::NewLimit::Unlimited,
                allow_transfer: true,
                ..Default::default()
            },
            fields: None,
            effective_at: None,
            if_version: None,
        })));
    }
    if draw.chance(30) {
        actions.push(Action::Access(
            AccessChange::Init {
                key: NewKey { name: principal("root"), hash: [1; 32], expires_at: None },
                keep_open: true,
            }
            .into(),
        ));
        let scope = Some(draw.path());
        for role in ["manager", "consumer", "gateway"] {
            let grant = Assignment {
                principal: principal("oidc:tenant"),
                role: Name::parse(role).expect("a name"),
                scope: scope.clone(),
            };
            actions.push(Action::Access(AccessChange::Grant(grant).into()));
        }
    }
    if draw.chance(30) {
        actions.extend(Settings::new([(Setting::AccrualBatch, 1)]).map(Action::UpdateClusterSettings));
    }
    if draw.cluster_version >= 14 && draw.chance(40) {
        // Random commands seldom give a budget a limit that is then exceeded.
        let scope = path(draw.pick(&draw.profile.paths));
        for resource in RESOURCES[..2].iter().map(|name| Name::parse(name).expect("a name")) {
            let policy = command::NewPolicy {
                limit: command::NewLimit::Amount(draw.pick(&[0, 3]).into()),
                ..Default::default()
            };
            let set = command::SetQuota {
                scope: scope.clone(),
                resource: resource.clone(),
                policy,
                fields: None,
                effective_at: None,
                if_version: None,
            };
            actions.push(Action::SetQuota(set.into()));
            let credit = command::CreditName { scope: scope.clone(), resource, name: "first".into() };
            actions.extend(draw.add_credit(credit).map(Box::new).map(Action::AddCredit));
        }
    }
    if draw.cluster_version >= 14 && draw.chance(40) {
        actions.extend(pool(draw));
    }
    let mut commands: Vec<_> = actions.into_iter().map(Command::from).collect();
    if draw.chance(15) {
        commands.extend(refunded_and_moved(draw).expect("well-formed commands"));
    }
    commands.retain(|command| versions::since(command) <= draw.cluster_version);
    commands
}

/// Two teams that share a limit, which random commands seldom set up.
fn pool(draw: &mut Draw<'_>) -> [Action; 3] {
    let (resource, half) = (draw.name(&["vcpus"]), draw.pick(&[2, 5, 500, 500_000_000_000_000_000i64]));
    ["t", "t/a", "t/b"].map(|scope| {
        let mut policy =
            command::NewPolicy { limit: command::NewLimit::Amount((2 * half).into()), ..Default::default() };
        if scope != "t" {
            policy.pacing.sharing = draw.sharing(&resource, half.into());
        }
        let (scope, resource) = (Path::parse(scope).expect("a path"), resource.clone());
        Action::SetQuota(
            command::SetQuota { scope, resource, policy, fields: None, effective_at: None, if_version: None }
                .into(),
        )
    })
}

/// A hold below a scope that has no account of its resource, which random commands all but never reach.
fn refunded_and_moved(draw: &mut Draw<'_>) -> Option<Vec<Command>> {
    let path = |text| Path::parse(text).ok();
    let create = |text| command::CreateScope::new(path(text)?, None, Default::default(), None, None).ok();
    let line = |text, resource| {
        Some(command::Line {
            scope: path(text)?,
            resource,
            amount: 5.into(),
            minimum: None,
            if_sequence: None,
        })
    };
    let mut lines = vec![line("t/old", draw.resource())?];
    let spent = vec![command::HoldAmount {
        scope: path("t/old")?,
        resource: lines[0].resource.clone(),
        amount: 5.into(),
    }];
    lines.extend(line("t", draw.resource()).filter(|_| draw.chance(70)));
    let reserve =
        command::Reserve::with(lines, command::Mode::Strict, false, draw.maybe(50, Draw::duration), None)
            .ok()?;
    let commit = Settlement::Commit(command::Commit::new(spent.clone(), false, false).ok()?);
    Some(vec![
        Action::CreateScope(create("t/old")?).into(),
        Action::CreateScope(create("t/new")?).into(),
        idempotency::keyed("0", Action::Reserve(reserve).into()).ok()?,
        Action::Settle(HoldRef::Key(idempotency::key("key", "0").ok()?), commit).into(),
        Action::Refund(command::Refund::new(spent, Default::default(), None).ok()?).into(),
        Action::MoveScope(command::MoveScope::new(path("t/old")?, path("t/new/old")?, false).ok()?).into(),
        Action::DeleteScope(command::DeleteScope { path: path("t/new")?, recursive: true }).into(),
    ])
}
