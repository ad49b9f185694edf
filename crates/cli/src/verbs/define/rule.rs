//! The verbs of rules, which assign templates to scopes.

use clap::{Args, Subcommand};
use quorate_client::{Client, v1};

use crate::args::values;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::lookup;
use crate::call::lookup::Target;
use crate::call::pages::Extent;
use crate::call::preview::{Preview, show_change};
use crate::call::read::ReadArgs;
use crate::render::automation::{match_text, source_text};
use crate::render::output::{one_line, or_dash, table};
use crate::render::policy::policy_text;

/// The cap of `--auto-create` without a number.
pub(crate) const DEFAULT_CAP: &str = "1000";

const PUT_HELP: &str = "\
Of the rules that match a scope, the highest priority wins, then the nearest, then the first by name, with \
'default' last. A patched field stays as an exception over each template. A quota whose limit was set by hand, \
or that was deleted, stays so until `quorate template apply` gives it back. A change of tier can also end such a limit.";

#[derive(Debug, Subcommand)]
pub enum RuleCommand {
    /// Create or replace a rule; it also applies to existing scopes
    Put(Box<PutArgs>),
    /// Show the rules at and below a scope, or all of them
    List(ListArgs),
    /// Remove a rule; its scopes go to the next that matches, or keep their quotas
    Delete(DeleteArgs),
    /// Show which rule governs a scope and why, and where its quotas differ
    Explain(ExplainArgs),
}

#[derive(Debug, Args)]
#[command(after_help = PUT_HELP)]
pub struct PutArgs {
    /// Unique at its scope
    name: String,
    /// It looks at the scopes below this one
    #[arg(long)]
    scope: String,
    /// The template to assign
    #[arg(long, value_name = "NAME")]
    template: String,
    /// Only scopes of this kind
    #[arg(long, value_parser = values::wanted)]
    kind: Option<String>,
    /// Only these paths, relative to --scope: * is any text within a segment, ** any number of segments
    #[arg(long = "path", alias = "pattern", value_parser = values::wanted)]
    pattern: Option<String>,
    /// Only scopes whose labels match, as in Kubernetes: 'tier=pro,env in (dev,test),!legacy'
    #[arg(long, value_parser = values::wanted)]
    selector: Option<String>,
    /// The highest wins
    #[arg(long, value_name = "N", default_value_t = 0)]
    priority: u32,
    /// Let a first reserve or spend make a child of --scope, or with --path '*/*' a grandchild, up to CAP children
    /// of each scope; 1000 without a number
    #[arg(long, value_name = "CAP", num_args = 0..=1, default_missing_value = DEFAULT_CAP)]
    auto_create: Option<u32>,
    #[command(flatten)]
    preview: Preview,
}

#[derive(Debug, Args)]
pub struct ListArgs {
    /// The subtree to cover [default: all trees]
    #[arg(value_parser = values::wanted)]
    scope: Option<String>,
    #[command(flatten)]
    extent: Extent,
    #[command(flatten)]
    read: ReadArgs,
}

#[derive(Debug, Args)]
pub struct DeleteArgs {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    preview: Preview,
}

#[derive(Debug, Args)]
pub struct ExplainArgs {
    /// Such as acme/ml/alice
    scope: String,
    #[command(flatten)]
    read: ReadArgs,
}

impl RuleCommand {
    pub(crate) fn has_request_id(&self) -> bool {
        match self {
            Self::Put(arguments) => !arguments.preview.is_wanted(),
            Self::Delete(arguments) => !arguments.preview.is_wanted(),
            Self::List(_) | Self::Explain(_) => false,
        }
    }

    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        match self {
            Self::Put(arguments) => arguments.run(context).await,
            Self::List(arguments) => arguments.run(context).await,
            Self::Delete(arguments) => arguments.run(context).await,
            Self::Explain(ExplainArgs { scope, read }) => {
                let request = v1::GetAssignmentRequest { scope: scope.clone(), read: None };
                let response = read.client(context).get_assignment(request).await?;
                Ok(context.output.show(&response, |response| {
                    read.told(&explanation(&scope, response), response.revision)
                })?)
            }
        }
    }
}

impl PutArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { name, scope, template, kind, pattern, selector, priority, auto_create, preview } = self;
        let done = format!("put: rule {name} of {scope}");
        let [kind, pattern, selector] = [kind, pattern, selector].map(Option::unwrap_or_default);
        let auto_create = auto_create.unwrap_or_default();
        let rule =
            v1::AssignmentRule { scope, name, template, kind, pattern, selector, priority, auto_create };
        let message =
            v1::PutRuleRequest { rule: Some(rule), validate_only: preview.is_wanted(), ..Default::default() };
        let response = context.send(message, Client::put_rule).await?;
        show_change(context, preview, &done, &response).await
    }
}

impl DeleteArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { target, preview } = self;
        let scope = target.rule_scope(&context.client).await?;
        let done = format!("deleted: rule {} of {scope}", target.name);
        let message = v1::DeleteRuleRequest {
            scope,
            name: target.name,
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::delete_rule).await?;
        show_change(context, preview, &done, &response).await
    }
}

impl ListArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { scope, extent, read } = self;
        let response = lookup::rules(&read.client(context), &scope.unwrap_or_default(), extent).await?;
        let headers = ["scope", "rule", "template", "matches", "#priority", "#auto-create", "state"];
        context.output.show(&response, |response| {
            read.told(&table(&headers, response.rules.iter().map(rule_row)), response.revision)
        })?;
        context.output.note_cut(extent.cut(&response));
        Ok(())
    }
}

fn rule_row(status: &v1::RuleStatus) -> Vec<String> {
    let rule = status.rule.clone().unwrap_or_default();
    let (matches, cap) = (match_text(&rule), or_dash((rule.auto_create > 0).then_some(rule.auto_create)));
    let state = if status.scanning { "applying" } else { "applied" };
    vec![rule.scope, rule.name, rule.template, matches, rule.priority.to_string(), cap, state.to_owned()]
}

fn explanation(scope: &str, assignment: &v1::GetAssignmentResponse) -> String {
    let v1::GetAssignmentResponse { template, candidates, quotas, pending, .. } = assignment;
    let winner = candidates.iter().find(|candidate| candidate.wins).and_then(|winner| winner.rule.as_ref());
    let verdict = match winner {
        Some(rule) => format!("template {template}, by rule {} of {}", rule.name, rule.scope),
        None if template.is_empty() => "no rule matches".to_owned(),
        None => format!("template {template}, by a rule above what you may see"),
    };
    let pending = if *pending { "; not applied yet" } else { "" };
    let mut parts = vec![one_line(&format!("{scope}: {verdict}{pending}"))];
    if !candidates.is_empty() {
        let headers = ["scope", "rule", "template", "#priority", "result", "reason"];
        parts.push(table(&headers, candidates.iter().map(candidate_row)));
    }
    if !quotas.is_empty() {
        parts.push(table(&["resource", "source", "template", "here"], quotas.iter().map(quota_row)));
    }
    parts.join("\n\n")
}

fn candidate_row(candidate: &v1::RuleCandidate) -> Vec<String> {
    let rule = candidate.rule.clone().unwrap_or_default();
    let result = match (candidate.wins, candidate.matches) {
        (true, _) => "wins",
        (false, true) => "loses",
        (false, false) => "no match",
    };
    vec![
        rule.scope,
        rule.name,
        rule.template,
        rule.priority.to_string(),
        result.to_owned(),
        candidate.reason.clone(),
    ]
}

fn quota_row(quota: &v1::QuotaAssignment) -> Vec<String> {
    let [wanted, actual] =
        [&quota.wanted, &quota.actual].map(|policy| or_dash(policy.as_ref().map(policy_text)));
    let source = match quota.exceptions.join(", ") {
        none if none.is_empty() => source_text(quota.source()).to_owned(),
        fields => format!("{}, except {fields}", source_text(quota.source())),
    };
    vec![quota.resource.clone(), source, wanted, actual]
}
