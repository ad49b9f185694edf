//! The verbs of scopes: the tree.
//!
//! Knows nothing of quotas.

use clap::{Args, Subcommand, ValueEnum};
use quorate_client::{Client, ClientError, v1};
use tonic::Code;

use super::default_rule::DefaultRuleArgs;
use crate::args::values;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::pages::Extent;
use crate::call::preview::{Preview, Told, was_unchanged};
use crate::call::read::ReadArgs;
use crate::render::event::child_policy_text;
use crate::render::hold::warnings;
use crate::render::output::{name_warnings, table, text_or_dash};

#[derive(Debug, Subcommand)]
pub enum ScopeCommand {
    /// Create a scope below an existing one, or the root of a new tree
    Create(CreateScopeArgs),
    /// Change a scope's labels, its children's default template, or a root's schema and child policy
    Update(UpdateScopeArgs),
    /// Move a scope with everything below it, within its tree; or rename a root
    Move(MoveScopeArgs),
    /// Give a scope or a root another name; its holds and history follow
    Rename(RenameScopeArgs),
    /// Delete a scope that has no live holds
    #[command(
        after_help = "A locked scope is refused if auto-create would bring it back without the lock. Keep such a scope."
    )]
    Delete(DeleteScopeArgs),
    /// Show one scope
    Get {
        /// Such as acme/ml/alice
        path: String,
        #[command(flatten)]
        read: ReadArgs,
    },
    /// Show the scopes at and below a path, or all of them
    List(ListScopesArgs),
}

/// What holds for a whole tree.
#[derive(Debug, Args)]
pub(crate) struct TreeArgs {
    /// Only at a root: the kinds of its levels from the root down, such as organization/team/user;
    /// 'free': any kind at any depth
    #[arg(long, value_name = "KIND/KIND/…", default_value = "", hide_default_value = true)]
    schema: String,
    /// Only at a root: how the limit of a child relates to that of the nearest limited scope above
    #[arg(long, value_enum)]
    child_policy: Option<ChildPolicy>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum ChildPolicy {
    /// No child's limit is over its parent's; the default of a new tree
    EachWithinParent,
    /// All children together are not over their parent
    SumWithinParent,
    /// Limits are not compared
    Unchecked,
}

#[derive(Debug, Args)]
pub struct CreateScopeArgs {
    /// Such as acme/ml/alice or acme/pat@example.org: up to 16 segments of printable text, 255 bytes each
    path: String,
    /// What this level is called, such as organization, team or user [default: what the schema of
    /// the tree says, or scope]
    #[arg(long, default_value = "", hide_default_value = true)]
    kind: String,
    /// To find it by; may be given several times
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = values::label)]
    labels: Vec<(String, String)>,
    /// First create the missing scopes above it, without --kind and --label
    #[arg(long, short, conflicts_with_all = ["preview", "schema", "child_policy"])]
    parents: bool,
    #[command(flatten)]
    tree: TreeArgs,
    #[command(flatten)]
    preview: Preview,
}

#[derive(Debug, Args)]
pub struct UpdateScopeArgs {
    /// Such as acme/ml
    path: String,
    /// Set a label, or remove one with KEY-; may be given several times. The other labels stay
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = label_change)]
    labels: Vec<(String, Option<String>)>,
    /// Remove the labels that --label does not name
    #[arg(long, requires = "labels")]
    replace: bool,
    /// Keep the labels that --label does not name, which is the default
    #[arg(long, conflicts_with = "replace")]
    patch: bool,
    /// Take all its labels away
    #[arg(long, conflicts_with = "labels")]
    no_labels: bool,
    #[command(flatten)]
    default_rule: DefaultRuleArgs,
    #[command(flatten)]
    tree: TreeArgs,
    #[command(flatten)]
    preview: Preview,
}

#[derive(Debug, Args)]
pub struct MoveScopeArgs {
    /// Where it is now, such as acme/ml/alice
    from: String,
    /// Its new path, in the same tree, such as acme/web/alice; for a root, its new name
    to: String,
    /// Move although it exceeds a limit above; that is recorded
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    preview: Preview,
}

#[derive(Debug, Args)]
pub struct RenameScopeArgs {
    /// Such as acme, or acme/ml
    path: String,
    /// Its new last segment, such as research
    #[arg(value_parser = segment)]
    name: String,
    #[command(flatten)]
    preview: Preview,
}

fn segment(text: &str) -> Result<String, &'static str> {
    match text.strip_suffix('/').unwrap_or(text) {
        "" => Err("it is empty"),
        name if name.contains('/') => Err("a name has no '/'; for another place, use: quorate scope move"),
        name => Ok(name.to_owned()),
    }
}

#[derive(Debug, Args)]
pub struct DeleteScopeArgs {
    /// Such as acme/ml
    path: String,
    /// Also the scopes below
    #[arg(long)]
    recursive: bool,
    /// Only if auto-create would make it again with the same available amounts
    #[arg(long, conflicts_with = "recursive")]
    if_idle: bool,
    #[command(flatten)]
    preview: Preview,
}

#[derive(Debug, Args)]
pub struct ListScopesArgs {
    /// The subtree to cover [default: all trees]
    #[arg(value_parser = values::wanted)]
    path: Option<String>,
    /// Only those with this label; may be given several times
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = values::label)]
    labels: Vec<(String, String)>,
    #[command(flatten)]
    extent: Extent,
    #[command(flatten)]
    read: ReadArgs,
}

impl From<ChildPolicy> for v1::ChildPolicy {
    fn from(given: ChildPolicy) -> Self {
        match given {
            ChildPolicy::EachWithinParent => Self::EachWithinParent,
            ChildPolicy::SumWithinParent => Self::SumWithinParent,
            ChildPolicy::Unchecked => Self::Unchecked,
        }
    }
}

impl TreeArgs {
    /// UNSPECIFIED when nothing was said.
    fn child_policy(&self) -> v1::ChildPolicy {
        self.child_policy.map(v1::ChildPolicy::from).unwrap_or_default()
    }
}

impl ScopeCommand {
    pub(crate) fn has_request_id(&self) -> bool {
        match self {
            Self::Get { .. } | Self::List(_) => false,
            Self::Create(CreateScopeArgs { preview, .. })
            | Self::Update(UpdateScopeArgs { preview, .. })
            | Self::Move(MoveScopeArgs { preview, .. })
            | Self::Rename(RenameScopeArgs { preview, .. })
            | Self::Delete(DeleteScopeArgs { preview, .. }) => !preview.is_wanted(),
        }
    }

    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        match self {
            Self::Create(arguments) => arguments.run(context).await,
            Self::Update(arguments) => arguments.run(context).await,
            Self::Move(arguments) => arguments.run(context, "moved").await,
            Self::Rename(arguments) => arguments.into_move().run(context, "renamed").await,
            Self::Delete(arguments) => arguments.run(context).await,
            Self::Get { path, read } => {
                let response = read.client(context).get_scope(&path).await?;
                context.output.show(&response, |response| {
                    read.told(&scopes(response.scope.as_slice()), response.revision)
                })?;
                Ok(())
            }
            Self::List(arguments) => arguments.run(context).await,
        }
    }
}

impl CreateScopeArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { path, kind, labels, parents, tree, preview } = self;
        let done = format!("created: scope {path}");
        let message = v1::CreateScopeRequest {
            path,
            kind,
            labels: values::labels(labels).map_err(Failure::Usage)?,
            child_policy: tree.child_policy().into(),
            schema: tree.schema,
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        if parents {
            create_parents(context, &message.path).await?;
        }
        let response = context.send(message, Client::create_scope).await?;
        show(context, preview, &done, &response).await
    }
}

/// Each parent is a command of its own, so that a repeat under a key or a request id stays the same command.
async fn create_parents(context: &mut Context<'_>, path: &str) -> Result<(), Failure> {
    let (client, path) = (&context.client, path.trim_end_matches('/'));
    let mut missing = Vec::new();
    for (end, _) in path.rmatch_indices('/') {
        match client.get_scope(&path[..end]).await {
            Err(ClientError::Rejected { status, .. }) if status.code() == Code::NotFound => {
                missing.push(&path[..end]);
            }
            // The command itself reports a malformed path or a missing permission.
            Ok(_) | Err(ClientError::Rejected { .. }) => break,
            Err(error) => return Err(error.into()),
        }
    }
    for parent in missing.into_iter().rev() {
        let message = v1::CreateScopeRequest { path: parent.to_owned(), ..Default::default() };
        match client.with_new_id(|id| client.create_scope(id, message.clone())).await {
            Ok(_) => context.output.note(&format!("created the parent scope {parent}")),
            // A parent above the caller's subtree is hidden, and exists.
            Err(ClientError::Rejected { status, .. })
                if matches!(status.code(), Code::AlreadyExists | Code::PermissionDenied) => {}
            // Its request id is not that of the command, so it must not be offered for a repeat.
            Err(ClientError::Unknown { last, .. }) => {
                return Err(Failure::File(format!(
                    "scope {parent} may not have been created ({last}); repeat the command"
                )));
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

/// No value takes the label away, as in kubectl.
fn label_change(text: &str) -> Result<(String, Option<String>), String> {
    match text.strip_suffix('-').filter(|key| !key.contains('=')) {
        Some(key) => Ok((key.to_owned(), None)),
        None => values::label(text).map(|(key, value)| (key, Some(value))),
    }
}

impl UpdateScopeArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { path, labels, replace, patch: _, no_labels, default_rule, tree, preview } = self;
        let changes_scope =
            !labels.is_empty() || no_labels || !tree.schema.is_empty() || tree.child_policy.is_some();
        if !changes_scope && !default_rule.is_given() {
            let problem = "nothing is to be changed: give --label, --no-labels, --schema, --child-policy, \
                           --default-template or --no-default-template";
            return Err(Failure::Usage(problem.to_owned()));
        }
        let done = format!("updated: scope {path}");
        let remove_labels: Vec<_> =
            labels.iter().filter(|it| it.1.is_none()).map(|it| it.0.clone()).collect();
        if replace && let Some(key) = remove_labels.first() {
            return Err(Failure::Usage(format!(
                "--replace removes every label that is not set, so leave out --label {key}-"
            )));
        }
        let patch = !replace && !labels.is_empty();
        let labels: Vec<_> = labels.into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
        let labels = match labels.is_empty() && !no_labels {
            true => None,
            false => Some(v1::Labels { labels: values::labels(labels).map_err(Failure::Usage)? }),
        };
        let message = v1::UpdateScopeRequest {
            path,
            labels,
            patch,
            remove_labels,
            child_policy: tree.child_policy().into(),
            schema: tree.schema,
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        if default_rule.is_given() {
            let (scope, update) = (message.path.clone(), changes_scope.then_some(message));
            return Box::pin(default_rule.run(context, scope, update, preview)).await;
        }
        let response = context.send(message, Client::update_scope).await?;
        show(context, preview, &done, &response).await
    }
}

impl RenameScopeArgs {
    fn into_move(self) -> MoveScopeArgs {
        let Self { path, name, preview } = self;
        let to = match path.trim_end_matches('/').rsplit_once('/') {
            Some((parent, _)) => format!("{parent}/{name}"),
            None => name,
        };
        MoveScopeArgs { from: path, to, force: false, preview }
    }
}

impl MoveScopeArgs {
    async fn run(self, context: &mut Context<'_>, verb: &str) -> Result<(), Failure> {
        let Self { from, to, force, preview } = self;
        let done = format!("{verb}: scope {from} to {to}");
        let message = v1::MoveScopeRequest {
            path: from,
            to,
            force,
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::move_scope).await?;
        show(context, preview, &done, &response).await
    }
}

impl DeleteScopeArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { path, recursive, if_idle, preview } = self;
        let done = format!("deleted: scope {path}");
        let message = v1::DeleteScopeRequest {
            path,
            recursive,
            if_idle,
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::delete_scope).await?;
        show(context, preview, &done, &response).await
    }
}

async fn show(
    context: &mut Context<'_>,
    preview: Preview,
    done: &str,
    response: &v1::ScopeChangeResponse,
) -> Result<(), Failure> {
    let unchanged = was_unchanged(context, preview, response.revision).await;
    context.output.show(response, |response| {
        let told = Told { unchanged, ..response.into() };
        let over = warnings(&response.warnings, response.warnings_omitted);
        format!(
            "{}{over}{}",
            preview.sentence(done, &told).trim_end(),
            name_warnings(&response.name_warnings)
        )
    })?;
    Ok(())
}

impl ListScopesArgs {
    async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { path, labels, extent, read } = self;
        let labels = values::labels(labels).map_err(Failure::Usage)?;
        let filter = &v1::ListScopesRequest { path: path.unwrap_or_default(), labels, ..Default::default() };
        let client = &read.client(context);
        let page = |page_size, page_token| {
            client.list_scopes(v1::ListScopesRequest { page_size, page_token, ..filter.clone() })
        };
        let response = extent.collect(page).await?;
        context.output.show(&response, |response| read.told(&scopes(&response.scopes), response.revision))?;
        context.output.note_cut(extent.cut(&response));
        Ok(())
    }
}

fn scopes(scopes: &[v1::Scope]) -> String {
    let headers = ["scope", "kind", "#children", "template", "labels", "tree"];
    table(&headers, scopes.iter().map(scope_row))
}

fn scope_row(scope: &v1::Scope) -> Vec<String> {
    let template = scope.template.as_ref().map(|applied| format!("{} {}", applied.name, applied.version));
    let labels: Vec<String> = scope.labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let tree = [Some(scope.schema.as_str()), child_policy_text(scope.child_policy())];
    let tree: Vec<&str> = tree.into_iter().flatten().filter(|text| !text.is_empty()).collect();
    vec![
        scope.path.clone(),
        scope.kind.clone(),
        scope.children.to_string(),
        text_or_dash(&template.unwrap_or_default()),
        text_or_dash(&labels.join(" ")),
        text_or_dash(&tree.join(", ")),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scope() -> v1::Scope {
        v1::Scope {
            path: "acme".into(),
            kind: "organization".into(),
            children: 2,
            labels: [("region".to_owned(), "eu".to_owned()), ("team".to_owned(), "ml".to_owned())].into(),
            schema: "organization/team/user".into(),
            child_policy: v1::ChildPolicy::SumWithinParent.into(),
            template: Some(v1::AppliedTemplate { name: "startup".into(), version: 3 }),
        }
    }

    #[test]
    fn a_scope_shows_its_template_its_labels_and_the_rules_of_its_tree() {
        assert_eq!(
            scope_row(&scope()),
            [
                "acme",
                "organization",
                "2",
                "startup 3",
                "region=eu team=ml",
                "organization/team/user, sum-within-parent"
            ]
        );
        let plain = v1::Scope { path: "acme/ml".into(), kind: "team".into(), ..Default::default() };
        assert_eq!(scope_row(&plain), ["acme/ml", "team", "0", "-", "-", "-"]);
    }
}
