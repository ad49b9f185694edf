//! `scope update --default-template`: the rule "default", which matches every child.

use clap::Args;
use quorate_base::reason;
use quorate_client::v1::batch_command::Command;
use quorate_client::v1::batch_result::Result as Answer;
use quorate_client::{Client, ClientError, v1};
use tonic::{Code, Status};

use super::rule::DEFAULT_CAP;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::lookup;
use crate::call::pages::Extent;
use crate::call::preview::{Preview, Told, was_unchanged};

const NAME: &str = "default";

#[derive(Debug, Args)]
pub(crate) struct DefaultRuleArgs {
    /// Give every child this template: creates or changes the rule 'default' of this scope
    #[arg(long = "default-template", value_name = "NAME")]
    template: Option<String>,
    /// With --default-template: let a first reserve or spend make the child, up to CAP children; 1000 without a number,
    /// and 0 for never [default: it stays]
    #[arg(long, value_name = "CAP", num_args = 0..=1, default_missing_value = DEFAULT_CAP)]
    #[arg(requires = "template")]
    auto_create: Option<u32>,
    /// Remove the rule 'default'
    #[arg(long, conflicts_with_all = ["template", "auto_create"])]
    no_default_template: bool,
}

impl DefaultRuleArgs {
    pub(crate) fn is_given(&self) -> bool {
        self.template.is_some() || self.no_default_template
    }

    /// Changes the rule, atomically with `update`.
    pub(crate) async fn run(
        self,
        context: &mut Context<'_>,
        scope: String,
        update: Option<v1::UpdateScopeRequest>,
        preview: Preview,
    ) -> Result<(), Failure> {
        let done = match &self.template {
            Some(template) => format!("updated: scope {scope} with the default template {template}"),
            None => format!("updated: scope {scope} without a default template"),
        };
        let is_alone = update.is_none();
        let change = self.send(context, scope, update, preview.is_wanted()).await?;
        let unchanged = is_alone && was_unchanged(context, preview, change.revision).await;
        // Scripts get the same JSON from `scope update`, whatever its flags.
        let v1::ChangeResponse { revision, replayed, would_write, would_write_omitted, notes, .. } = change;
        let response = v1::ScopeChangeResponse {
            notes,
            revision,
            replayed,
            would_write,
            would_write_omitted,
            ..Default::default()
        };
        Ok(context
            .output
            .show(&response, |response| preview.sentence(&done, &Told { unchanged, ..response.into() }))?)
    }

    async fn send(
        self,
        context: &Context<'_>,
        scope: String,
        update: Option<v1::UpdateScopeRequest>,
        validate_only: bool,
    ) -> Result<v1::ChangeResponse, ClientError> {
        let mut put = None;
        if let Some(template) = self.template {
            let mut rule = present_rule(&context.client, &scope).await?;
            (rule.scope, rule.name, rule.template) = (scope.clone(), NAME.to_owned(), template);
            rule.auto_create = self.auto_create.unwrap_or(rule.auto_create);
            put = Some(v1::PutRuleRequest { rule: Some(rule), ..Default::default() });
        }
        let delete = v1::DeleteRuleRequest { scope, name: NAME.to_owned(), ..Default::default() };
        match (update, put) {
            (None, Some(put)) => {
                context.send(v1::PutRuleRequest { validate_only, ..put }, Client::put_rule).await
            }
            (None, None) => {
                context.send(v1::DeleteRuleRequest { validate_only, ..delete }, Client::delete_rule).await
            }
            (Some(update), put) => {
                let update = Command::UpdateScope(v1::UpdateScopeRequest { validate_only: false, ..update });
                let both = [update, put.map(Box::new).map_or(Command::DeleteRule(delete), Command::PutRule)];
                let commands = both.map(|command| v1::BatchCommand { tag: 0, command: Some(command) }).into();
                let batch = v1::BatchRequest { atomic: true, commands, validate_only, ..Default::default() };
                outcome(context.send(batch, Client::batch).await?)
            }
        }
    }
}

/// The default rule of a scope, or the start of a new one.
async fn present_rule(client: &Client, scope: &str) -> Result<v1::AssignmentRule, ClientError> {
    let rules = lookup::rules(client, scope, Extent::ALL).await?.rules;
    // The node normalises the path. Within its subtree, the depth tells it from the others.
    let depth = |path: &str| path.trim_end_matches('/').matches('/').count();
    let mut rules = rules.into_iter().filter_map(|status| status.rule);
    let present = rules.find(|rule| rule.name == NAME && depth(&rule.scope) == depth(scope));
    Ok(present.unwrap_or_else(|| v1::AssignmentRule { pattern: "*".to_owned(), ..Default::default() }))
}

/// An atomic batch as one command: it fails as the part that failed.
fn outcome(response: v1::BatchResponse) -> Result<v1::ChangeResponse, ClientError> {
    let v1::BatchResponse { results, revision, replayed, would_write, would_write_omitted } = response;
    let notes = results
        .iter()
        .flat_map(|result| match &result.result {
            Some(v1::batch_result::Result::Scope(done)) => done.notes.clone(),
            _ => Vec::new(),
        })
        .collect();
    let failures = results.into_iter().filter(|result| result.code != Code::Ok as i32);
    let Some(failed) = failures.min_by_key(|result| result.reason == reason::NOT_APPLIED) else {
        return Ok(v1::ChangeResponse {
            revision,
            replayed,
            would_write,
            would_write_omitted,
            notes,
            returned: None,
        });
    };
    let rejection = match failed.result {
        Some(Answer::Rejection(rejection)) => Some(rejection),
        _ => None,
    };
    Err(ClientError::Rejected { status: Status::new(Code::from_i32(failed.code), failed.message), rejection })
}
