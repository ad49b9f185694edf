//! The resident memory of a user who has called every model, with its scope and quotas.
//!
//! A control node decides the same calls for a single user, so that keys, request ids and closed holds cancel out.

use std::path::Path;

use super::gateway::{Gateway, MODELS};
use super::{GatewayOptions, Tenant, patient};
use crate::lifecycle::footprint::{at_rest, restart};
use crate::site::Site;
use crate::spawn::Cluster;
use crate::{BenchError, Figure, Observer, Plan, Report};

/// With fewer users, the few megabytes by which any two nodes differ dominate the result.
const ENOUGH_USERS: usize = 10_000;

/// Adds its figures to the report.
pub(crate) async fn measure(
    plan: &Plan,
    options: GatewayOptions,
    program: Option<&Path>,
    below: Option<&Path>,
    observer: &dyn Observer,
    report: &mut Report,
) -> Result<(), BenchError> {
    let plan = Plan { client: patient(plan), ..plan.clone() };
    let mut nodes = Vec::new();
    for users in [options.users, 1] {
        let mut node = Cluster::configure(1, program, below, false, false, "", None)?.start(None).await?;
        let site = Site::find(&node.endpoints(), Some(&node), &plan.client, node.credentials.clone()).await?;
        let tenant = Tenant::new(&plan, &site)?;
        let gateway =
            Gateway::set_up(tenant, GatewayOptions { users, ..options }, plan.skew, observer).await?;
        gateway.prime(options.users, MODELS, observer).await?;
        restart(&mut node, site.client_of_leader(&plan.client)?).await?;
        nodes.push(node);
    }
    let [active, control] = at_rest(&nodes, observer).await?.map(|usage| usage.memory as f64);
    let megabyte = f64::from(1 << 20);
    report.figures.extend([
        Figure { name: "a restarted node with the users", value: active / megabyte, unit: "MB" },
        Figure { name: "a restarted node with one user", value: control / megabyte, unit: "MB" },
        Figure {
            name: "memory per active user",
            value: (active - control) / options.users as f64,
            unit: "B",
        },
    ]);
    if options.users < ENOUGH_USERS {
        report.notes.push(format!("the memory per active user is unreliable below --users {ENOUGH_USERS}"));
    }
    Ok(())
}
