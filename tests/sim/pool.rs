//! The keeper's shared pool: three teams with guarantees, whose requests wait, borrow and reclaim.

use quorate::client::v1::batch_command::Command;
use quorate::client::v1::*;
use rand::RngExt as _;
use rand::rngs::SmallRng;

use crate::quotas::amount;

/// The root of the tree. Holds have one line of a whole amount, and are never forced or resized.
pub const POOL: &str = "pool";
pub const TEAMS: [&str; 3] = ["pool/a", "pool/b", "pool/c"];
pub const LIMIT: u64 = 10;
/// Of each team.
pub const GUARANTEE: u64 = 3;
pub const NOTICE_MS: u64 = 400;

const LANES: &str = "lanes";

pub fn opening() -> Vec<Command> {
    let scope = |path: &str, policy| {
        let policy = Some(Policy { limit: Some(amount(LIMIT)), ..policy });
        PlannedScope {
            path: path.into(),
            quotas: vec![ResourcePolicy { resource: LANES.into(), policy }],
            ..Default::default()
        }
    };
    let mut scopes = vec![scope(POOL, Policy { notice_ms: Some(NOTICE_MS), ..Default::default() })];
    scopes.extend(
        TEAMS.map(|team| scope(team, Policy { guarantee: GUARANTEE.to_string(), ..Default::default() })),
    );
    let lanes = Resource {
        name: LANES.into(),
        unit: "lane".into(),
        kind: ResourceKind::Capacity.into(),
        decimals: 0,
    };
    let plan = Some(Plan { resources: vec![lanes], scopes, ..Default::default() });
    let settings = Some(ClusterSettings { backfill_window_ms: Some(300), ..Default::default() });
    vec![
        Command::ApplyPlan(ApplyPlanRequest { plan, ..Default::default() }),
        Command::UpdateClusterSettings(UpdateClusterSettingsRequest { settings, ..Default::default() }),
    ]
}

/// `jobs` are its holds and waiters so far.
pub fn next(random: &mut SmallRng, jobs: &[u64]) -> Command {
    let (job, ttl_ms) = (jobs.iter().rev().nth(random.random_range(0..6)), random.random_range(500..2_500));
    match (random.random_range(0..10), job) {
        (0, Some(&hold_id)) => Command::Release(ReleaseRequest { hold_id, ..Default::default() }),
        (1, Some(&hold_id)) => Command::Renew(RenewRequest { hold_id, ttl_ms, ..Default::default() }),
        (8, Some(&hold_id)) => {
            let (priority, run_ms) = if random.random() { (Some(2), None) } else { (None, Some(ttl_ms)) };
            Command::UpdateHold(UpdateHoldRequest { hold_id, priority, run_ms, ..Default::default() })
        }
        (kind, _) => {
            // Only a reclaim ends most committed holds, so they are preemptible and need no confirmation.
            let (preemptible, commit, confirm_release) = (kind != 2, kind == 3, kind == 4);
            let line = Line {
                scope: TEAMS[random.random_range(0..TEAMS.len())].into(),
                resource: LANES.into(),
                amount: random.random_range(1..=2 * GUARANTEE).to_string(),
                ..Default::default()
            };
            Command::Reserve(ReserveRequest {
                alternatives: Vec::from_iter(
                    (kind == 6)
                        .then(|| Alternative { lines: vec![Line { amount: "1".into(), ..line.clone() }] }),
                ),
                run_ms: random.random_ratio(1, 5).then(|| random.random_range(500..2_500)),
                lines: vec![line],
                commit,
                ttl_ms: (!commit).then_some(ttl_ms),
                wait_ms: random.random_ratio(5, 6).then(|| random.random_range(200..2_000)),
                priority: if commit { -1 } else { random.random_range(0..2) },
                preemptible,
                confirm_release,
                lasting: kind == 5,
                ..Default::default()
            })
        }
    }
}
