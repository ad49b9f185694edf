//! The keeper's commands that make the ledger act by itself: rules, autoscaling and alerts. They have a tree and one
//! resource of their own. `check/automation` judges what comes of them.

use quorate::client::v1;
use quorate::client::v1::batch_command::Command;
use rand::RngExt as _;
use rand::rngs::SmallRng;

use crate::quotas::amount;

/// The root, with the alerts and the rule for roses.
const GARDEN: &str = "garden";

/// Its children are made by their first reserve, up to a cap.
const SUN: &str = "garden/sun";

/// Its limit is below that of some templates.
const SHADE: &str = "garden/shade";

/// Its limit is autoscaled.
const POND: &str = "garden/pond";

/// The scopes that rules govern. They come and go, and have no children.
const BEDS: [&str; 5] = ["garden/sun/a", "garden/sun/b", "garden/sun/c", "garden/shade/a", "garden/shade/b"];

const WATER: &str = "water";
const TEMPLATES: [&str; 3] = ["herb", "fern", "rose"];

/// How long holds and silences last, in milliseconds.
const LENGTH_MS: std::ops::Range<u64> = 300..2_500;

/// Whether a scope is in this tree.
pub fn contains(path: &str) -> bool {
    path.split('/').next() == Some(GARDEN)
}

/// What makes the tree; each command needs those before it. It leads to a first cut and a first change of rule.
pub fn opening() -> Vec<Command> {
    let water = v1::Resource {
        name: WATER.into(),
        unit: "can".into(),
        kind: v1::ResourceKind::Capacity.into(),
        ..Default::default()
    };
    let full = v1::Alert {
        warning_percent: 60,
        critical_percent: 90,
        hysteresis_percent: Some(30),
        ..Default::default()
    };
    let dry =
        v1::Alert { kind: v1::AlertKind::Denials.into(), count: 2, within_ms: 1_500, ..Default::default() };
    vec![
        Command::RegisterResource(v1::RegisterResourceRequest {
            resource: Some(water),
            ..Default::default()
        }),
        create(GARDEN),
        create(SUN),
        create(SHADE),
        create(POND),
        set(GARDEN, up_to(24)),
        set(SHADE, up_to(8)),
        put_template("herb", 6),
        put_template("fern", 5),
        put_template("rose", 10),
        put_rule(SUN, "herb", v1::AssignmentRule { auto_create: 2, ..Default::default() }),
        put_rule(SHADE, "fern", v1::AssignmentRule::default()),
        rule_for_roses(),
        put_alert("full", full),
        put_alert("dry", dry),
        Command::Reserve(v1::ReserveRequest { commit: true, ..reservation(POND, 3) }),
        autoscale(1, 40),
        create(BEDS[0]),
        relabel(BEDS[0], "rose"),
    ]
}

/// Ends autoscaling, whose stabilization window could outlast the run: in the end the cluster must be idle.
pub fn closing() -> Command {
    set(POND, up_to(20))
}

/// The next command.
pub fn next(random: &mut SmallRng) -> Command {
    let mut pick = |from: &[&'static str]| from[random.random_range(0..from.len())];
    let (bed, other, template) = (pick(&BEDS), pick(&BEDS), pick(&TEMPLATES));
    let (units, length_ms) = (random.random_range(1..6u64), random.random_range(LENGTH_MS));
    let hold = |scope: &str, units: u64, mode: v1::Mode| {
        Command::Reserve(v1::ReserveRequest {
            ttl_ms: Some(length_ms),
            mode: mode.into(),
            ..reservation(scope, units)
        })
    };
    match random.random_range(0..36) {
        0 => create(bed),
        1..5 => relabel(bed, if random.random() { "rose" } else { "weed" }),
        5..9 => Command::MoveScope(v1::MoveScopeRequest {
            path: bed.into(),
            to: other.into(),
            ..Default::default()
        }),
        9..12 => Command::DeleteScope(v1::DeleteScopeRequest { path: bed.into(), ..Default::default() }),
        12 => set(bed, up_to(2 + units)),
        13 => Command::DeleteQuota(v1::DeleteQuotaRequest {
            scope: bed.into(),
            resource: WATER.into(),
            ..Default::default()
        }),
        14 => Command::ApplyTemplate(v1::ApplyTemplateRequest {
            scope: bed.into(),
            template: template.into(),
            ..Default::default()
        }),
        15 => put_template(template, 4 + units),
        16 if random.random_ratio(1, 3) => Command::DeleteRule(v1::DeleteRuleRequest {
            scope: GARDEN.into(),
            name: "rose".into(),
            ..Default::default()
        }),
        16 => rule_for_roses(),
        17 => autoscale(2 * units - 1, if random.random() { 14 } else { 40 }),
        18 if random.random() => Command::SilenceAlert(v1::SilenceAlertRequest {
            scope: GARDEN.into(),
            name: "full".into(),
            for_ms: length_ms,
            ..Default::default()
        }),
        18..25 => hold(POND, 2 * units, v1::Mode::Partial),
        _ => hold(bed, units, v1::Mode::Strict),
    }
}

fn create(path: &str) -> Command {
    Command::CreateScope(v1::CreateScopeRequest { path: path.into(), ..Default::default() })
}

fn relabel(path: &str, plant: &str) -> Command {
    let labels = Some(v1::Labels { labels: [("plant".to_owned(), plant.to_owned())].into() });
    Command::UpdateScope(v1::UpdateScopeRequest { path: path.into(), labels, ..Default::default() })
}

fn reservation(scope: &str, units: u64) -> v1::ReserveRequest {
    let line = v1::Line {
        scope: scope.into(),
        resource: WATER.into(),
        amount: units.to_string(),
        ..Default::default()
    };
    v1::ReserveRequest { lines: vec![line], ..Default::default() }
}

fn up_to(limit: u64) -> v1::Policy {
    v1::Policy { limit: Some(amount(limit)), ..Default::default() }
}

fn set(scope: &str, policy: v1::Policy) -> Command {
    Command::SetQuota(Box::new(v1::SetQuotaRequest {
        scope: scope.into(),
        resource: WATER.into(),
        policy: Some(policy),
        ..Default::default()
    }))
}

/// The step is so large that mostly use, a bound or the parent decides how far the limit moves.
fn autoscale(min: u64, max: u64) -> Command {
    let autoscale = v1::Autoscale {
        min: min.to_string(),
        max: max.to_string(),
        up_percent: 80,
        down_percent: 40,
        for_ms: 200,
        step: "15".into(),
        cooldown_ms: 500,
        shadow: false,
    };
    set(POND, v1::Policy { autoscale: Some(Box::new(autoscale)), ..up_to(12) })
}

fn put_template(name: &str, limit: u64) -> Command {
    let quotas = vec![v1::ResourcePolicy { resource: WATER.into(), policy: Some(up_to(limit)) }];
    Command::PutTemplate(v1::PutTemplateRequest { name: name.into(), quotas, ..Default::default() })
}

/// A rule is named after its template.
fn put_rule(scope: &str, template: &str, rule: v1::AssignmentRule) -> Command {
    let rule =
        v1::AssignmentRule { scope: scope.into(), name: template.into(), template: template.into(), ..rule };
    Command::PutRule(Box::new(v1::PutRuleRequest { rule: Some(rule), ..Default::default() }))
}

fn rule_for_roses() -> Command {
    put_rule(
        GARDEN,
        "rose",
        v1::AssignmentRule { selector: "plant=rose".into(), priority: 1, ..Default::default() },
    )
}

fn put_alert(name: &str, alert: v1::Alert) -> Command {
    let alert = v1::Alert { scope: GARDEN.into(), name: name.into(), ..alert };
    Command::PutAlert(Box::new(v1::PutAlertRequest { alert: Some(alert), ..Default::default() }))
}
