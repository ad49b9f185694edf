//! `cluster upgrade`, which lists what changes for this ledger and then raises the cluster version.

use clap::Args;
use quorate_client::v1;

use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::render::output::one_line;

#[derive(Debug, Args)]
pub struct UpgradeArgs {
    /// Raise it to this version instead of the newest
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    to: Option<u32>,
    /// Only list what the upgrade changes for this ledger
    #[arg(long)]
    preview: bool,
}

impl UpgradeArgs {
    pub(super) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let version = self.to.unwrap_or(0);
        let request = v1::ListUpgradeChangesRequest { version, ..Default::default() };
        let listed = context.client.list_upgrade_changes(request).await?;
        if self.preview {
            return Ok(context.output.show(&listed, preview)?);
        }
        if !listed.changes.is_empty() {
            context.output.note(&changes(&listed));
        }
        let response = context.client.upgrade_cluster(version).await?;
        context.output.show(&response, upgraded)?;
        Ok(())
    }
}

fn changes(listed: &v1::ListUpgradeChangesResponse) -> String {
    let lines =
        listed.changes.iter().map(|it| format!("\n  {}: {}", one_line(&it.subject), one_line(&it.text)));
    format!("what version {} changes in this ledger:{}", listed.version, lines.collect::<String>())
}

fn preview(listed: &v1::ListUpgradeChangesResponse) -> String {
    let version = listed.version;
    if listed.previous_version == version {
        format!("nothing to change: the cluster is at version {version}")
    } else if listed.changes.is_empty() {
        format!("version {version} changes no price, quota, alert or grant of this ledger")
    } else {
        changes(listed)
    }
}

fn upgraded(response: &v1::UpgradeClusterResponse) -> String {
    let &v1::UpgradeClusterResponse { previous_version, version, revision, reopened_from_ms } = response;
    let raised = (previous_version != version)
        .then(|| format!("upgraded: cluster version {previous_version} to {version} at revision {revision}"));
    let reopened = (reopened_from_ms > 0).then(|| {
        format!(
            "reopened: request ids from {} on are accepted again",
            quorate_describe::utc(reopened_from_ms)
        )
    });
    match raised.into_iter().chain(reopened).collect::<Vec<_>>() {
        lines if lines.is_empty() => format!("nothing to change: the cluster is at version {version}"),
        lines => lines.join("\n"),
    }
}
