//! `reconcile`: the drift between holds and an inventory, and its repair.

use clap::Args;
use quorate_client::v1;
use quorate_client::v1::{HoldDriftKind, RepairOutcome};

use crate::call::context::Context;
use crate::call::failure::{CONFLICT, DIFFERS, Failure};
use crate::plan::document::DocumentArgs;
use crate::render::output::{notes, one_line, table, text_or_dash};

const HELP: &str = "\
Read the revision first (quorate scope get SCOPE --output json), then list what exists:

  revision: 1042
  items:
    - key: vm-1
      lines: [{scope: acme/ml, resource: memory_gb, amount: 16GB}]

Holds made, changed or released after that revision are left alone, and so are those of other principals.
Exit code 5: there is drift, and --apply was not given. 4: a repair was refused or nothing was compared.";

#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct ReconcileArgs {
    /// The root of the subtree; with a key prefix, / is every tree
    scope: String,
    #[command(flatten)]
    inventory: DocumentArgs,
    /// Compare only holds whose key begins with this [default: key_prefix of the file]
    #[arg(long, value_name = "TEXT", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    key_prefix: Option<String>,
    /// Also compare the holds of this principal, or with '*' all holds; may be given several times
    #[arg(long = "principal", value_name = "NAME")]
    principals: Vec<String>,
    /// Repair the drift
    #[arg(long)]
    apply: bool,
    /// Repair even if that releases more than half of the holds, or of a resource
    #[arg(long, requires = "apply")]
    allow_mass_release: bool,
}

impl ReconcileArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let (inventory, source) = self.inventory.read::<v1::Inventory>()?;
        let has_items = !inventory.items.is_empty();
        let request = v1::ReconcileRequest {
            scope: self.scope,
            revision: inventory.revision,
            items: inventory.items,
            key_prefix: self.key_prefix.unwrap_or(inventory.key_prefix),
            apply: self.apply,
            allow_mass_release: self.allow_mass_release,
            epoch_id: inventory.epoch_id,
            subkeys: inventory.subkeys,
            owner_labels: inventory.owner_labels,
            skip_invalid: inventory.skip_invalid,
            principals: [inventory.principals, self.principals].concat(),
        };
        if let Some(cluster) =
            request.key_prefix.strip_prefix("kube/").and_then(|rest| rest.strip_suffix('/'))
        {
            context.output.note(&format!(
                "this leaves out queued Jobs and pods; see: quorate kube cleanup --cluster {cluster}"
            ));
        }
        let response =
            Box::pin(context.client.reconcile(request)).await.map_err(|error| source.locate(&[], error))?;
        let is_of_others = has_items && is_of_others(&response);
        context.output.show(&response, |response| text(response, self.apply, is_of_others))?;
        if response.rejected > 0 || is_of_others {
            Err(Failure::Answered(CONFLICT))
        } else if !self.apply && has_drift(&response) {
            Err(Failure::Answered(DIFFERS))
        } else {
            Ok(())
        }
    }
}

/// Whether only other principals have holds there. For an inventory with items, that means that `--principal` is missing or wrong.
fn is_of_others(response: &v1::ReconcileResponse) -> bool {
    response.matching == 0
        && !has_drift(response)
        && response.skipped.is_some_and(|it| it.other_principal > 0)
}

fn has_drift(response: &v1::ReconcileResponse) -> bool {
    response.leaked > 0 || response.missing > 0 || response.differing > 0 || response.rejected > 0
}

fn text(response: &v1::ReconcileResponse, is_applied: bool, is_of_others: bool) -> String {
    let v1::ReconcileResponse { revision, leaked, missing, differing, matching, .. } = *response;
    let mut lines = Vec::new();
    if has_drift(response) {
        let headers = ["key", "drift", "holds", "scope", "resource", "#ledger", "#inventory", "repair"];
        let rows: Vec<_> = response.drift.iter().flat_map(rows).collect();
        lines.push(table(
            &headers[..headers.len() - usize::from(!is_applied && response.rejected == 0)],
            rows,
        ));
        if response.drift_omitted > 0 {
            lines.push(format!("and {} more keys", response.drift_omitted));
        }
        lines.push(format!("\n{leaked} leaked, {missing} missing, {differing} differing, {matching} matching at revision {revision}"));
    } else if is_of_others {
        lines.push(format!("nothing was compared at revision {revision}"));
    } else {
        lines.push(format!("no drift: {matching} matching at revision {revision}"));
    }
    let skipped = response.skipped.unwrap_or_default();
    lines.extend(counts(
        "left alone",
        &[
            (skipped.newer, "changed after the inventory"),
            (skipped.expiring, "with a time to live"),
            (skipped.partly_outside, "partly outside the subtree"),
            (skipped.budgets, "of budgets only"),
            (skipped.unkeyed, "without a key"),
            (skipped.other_prefix, "with another key prefix"),
            (skipped.waiting, "waiting or preempted"),
            (skipped.other_owner, "of another owner"),
            (skipped.other_principal, "of other principals (--principal includes them)"),
        ],
    ));
    lines.extend(counts(
        "repairs",
        &[(response.repaired, "done"), (response.superseded, "superseded"), (response.rejected, "rejected")],
    ));
    if !is_applied && has_drift(response) {
        lines.push(match response.mass_release.as_str() {
            "" => "to repair it, add --apply".to_owned(),
            most => format!("{}: if that is right, add --apply --allow-mass-release", one_line(most)),
        });
    }
    lines.join("\n") + &notes(&response.notes)
}

/// A line with the counts that are not 0.
fn counts(label: &str, counts: &[(u32, &str)]) -> Option<String> {
    let parts: Vec<_> = counts
        .iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, what)| format!("{count} {what}"))
        .collect();
    (!parts.is_empty()).then(|| format!("{label}: {}", parts.join(", ")))
}

fn rows(drift: &v1::HoldDrift) -> Vec<Vec<String>> {
    let kind = match drift.kind() {
        HoldDriftKind::Unspecified => "-",
        HoldDriftKind::Leaked => "leaked",
        HoldDriftKind::Missing => "missing",
        HoldDriftKind::Differing if drift.lines.is_empty() => "cost deferred",
        HoldDriftKind::Differing => "differing",
        HoldDriftKind::Invalid => "invalid",
    };
    let repair = match drift.outcome() {
        RepairOutcome::Unspecified => None,
        RepairOutcome::Superseded => Some("superseded".to_owned()),
        RepairOutcome::Repaired => Some("done".to_owned()),
        RepairOutcome::Rejected => Some(format!("rejected: {}", drift.message)),
    };
    let holds = text_or_dash(&drift.hold_ids.iter().map(u64::to_string).collect::<Vec<_>>().join(","));
    let row = |line: &v1::LineDrift| -> Vec<String> {
        let cells: [&str; 7] =
            [&drift.key, kind, &holds, &line.scope, &line.resource, &line.ledger, &line.inventory];
        cells.into_iter().map(str::to_owned).chain(repair.clone()).collect()
    };
    if drift.lines.is_empty() {
        let [scope, resource, ledger, inventory] = ["-"; 4].map(str::to_owned);
        return vec![row(&v1::LineDrift { scope, resource, ledger, inventory })];
    }
    drift.lines.iter().map(row).collect()
}
