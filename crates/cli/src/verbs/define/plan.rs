//! The verbs of plans: what there should be, as one document.
//!
//! Knows nothing of YAML or JSON.

use clap::Args;
use quorate_client::v1;

use crate::args::values;
use crate::call::context::Context;
use crate::call::failure::{DIFFERS, Failure};
use crate::call::read::ReadArgs;
use crate::plan::apply::{show_apply, show_diff, without_defaults};
use crate::plan::document;
use crate::plan::document::PlanFiles;

const PLAN_HELP: &str = "\
A plan names resources, templates, scopes with their quotas, prices, grants and rules; what it does not name stays as it is:

  scopes:
    - path: acme
      kind: organization
      template: startup
      quotas:
        - resource: memory_gb
          policy:
            limit: 64
            soft: 48
            grace: 4h
            enforcement: warn

The fields are those of the message Plan in proto/quorate/v1/policy.proto. A limit is an amount,
'unlimited' or 'inherit'. An amount is in the unit of the resource or has its own (3Gi, 750m); a
duration is like 90s or 1h30m. `quorate export` writes such a document of what is there.

A template is applied once in each of its versions: a quota that was changed by hand since then
stays as it is, and neither apply nor diff says so. `quorate template drift` shows such quotas, and
`quorate template apply SCOPE TEMPLATE` sets them again.

Up to 8192 items and changes are applied atomically. A larger plan is checked as a whole, and what
differs is then applied in ordered parts; --timeout holds for each. That is not atomic. After an
interruption, repeat the command: it applies what is left.";

#[derive(Debug, Args)]
#[command(after_help = PLAN_HELP)]
pub struct ApplyArgs {
    #[command(flatten)]
    files: PlanFiles,
    /// Also delete the scopes and quotas that the plan does not name, at and below its topmost scopes
    #[arg(long)]
    prune: bool,
}

const DIFF_HELP: &str = "\
Nothing is changed. What is shown is what `quorate apply` would do: no difference from a template
whose present version has been applied. `quorate template drift` shows that.

More than 8192 changes are summarised; --output json lists them all.

Exit codes: 0 no difference, 5 there is one; 3 and 4 when applying it would be refused.";

#[derive(Debug, Args)]
#[command(after_help = DIFF_HELP)]
pub struct DiffArgs {
    #[command(flatten)]
    files: PlanFiles,
    /// Also show what `apply --prune` would delete
    #[arg(long)]
    prune: bool,
}

const EXPORT_HELP: &str = "\
An export of any size shows one revision. Beyond 8192 items it is compact unless --full is given.";

#[derive(Debug, Args)]
#[command(after_help = EXPORT_HELP)]
pub struct ExportArgs {
    /// This scope and what is below, with all resources and templates [default: everything]
    #[arg(value_parser = values::wanted)]
    scope: Option<String>,
    /// Only the scopes at most this many levels below: 0 is the scope itself, or the roots
    #[arg(long, value_name = "N")]
    depth: Option<u32>,
    /// Omit the quotas that are as the template of their scope says
    #[arg(long, conflicts_with = "full")]
    compact: bool,
    /// List every quota, so that applying the export also undoes later changes to quotas of templates
    #[arg(long)]
    full: bool,
    #[command(flatten)]
    read: ReadArgs,
}

impl ApplyArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let loaded = Box::pin(self.files.load(&context.client, self.prune)).await?;
        show_apply(context, loaded, self.prune).await
    }
}

impl DiffArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let loaded = Box::pin(self.files.load(&context.client, self.prune)).await?;
        if show_diff(context, loaded, self.prune).await? { Err(Failure::Answered(DIFFERS)) } else { Ok(()) }
    }
}

impl ExportArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let message = v1::ExportPlanRequest {
            scope: self.scope.unwrap_or_default(),
            depth: self.depth,
            compact: (self.compact || self.full).then_some(self.compact),
            ..Default::default()
        };
        let response = self.read.client(context).export_whole_plan(message).await?;
        let plan = without_defaults(response.plan.unwrap_or_default());
        let text = if context.output.is_json() { document::json(&plan)? } else { document::yaml(&plan)? };
        context.output.raw(text.as_bytes())?;
        Ok(())
    }
}
