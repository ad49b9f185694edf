//! Grants and roles.

use clap::{Args, Subcommand};
use quorate_client::{Client, v1};

use crate::args::values;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::pages::Extent;
use crate::call::preview::{Preview, show_change};
use crate::render::output::table;

#[derive(Debug, Args)]
pub struct GrantArgs {
    /// The name of an API key, oidc:SUBJECT, group:NAME, oidc/ISSUER:SUBJECT, group/ISSUER:NAME, cert:COMMON-NAME or anonymous
    principal: String,
    /// consumer, viewer, auditor, manager, gateway, billing, admin, or a custom one
    role: String,
    /// The subtree, or / for everything
    scope: String,
    #[command(flatten)]
    pub(super) preview: Preview,
}

#[derive(Debug, Args)]
#[command(mut_arg("limit", |limit| limit.help("Show the grants of at most this many principals [default: all]")))]
pub struct ListArgs {
    /// Only those of this principal
    #[arg(value_parser = values::wanted)]
    principal: Option<String>,
    /// Only those at and below this scope
    #[arg(long, value_parser = values::wanted)]
    scope: Option<String>,
    #[command(flatten)]
    extent: Extent,
}

#[derive(Debug, Args)]
pub struct RoleArgs {
    #[command(subcommand)]
    pub(super) command: RoleCommand,
}

#[derive(Debug, Subcommand)]
pub(super) enum RoleCommand {
    /// Create a custom role, or replace its permissions
    Put {
        /// Such as scheduler
        name: String,
        /// Such as check,reserve,settle,book; `auth role list` shows all under admin
        #[arg(required = true, value_name = "PERMISSION", value_delimiter = ',')]
        permissions: Vec<String>,
        #[command(flatten)]
        preview: Preview,
    },
    /// Show the roles with their permissions
    List,
    /// Remove a custom role that nobody has
    Delete {
        /// As `auth role list` shows it
        name: String,
        #[command(flatten)]
        preview: Preview,
    },
}

pub(super) fn summary(grants: &[v1::RoleGrant]) -> String {
    grants.iter().map(|grant| format!("{} on {}", grant.role, grant.scope)).collect::<Vec<_>>().join(", ")
}

impl GrantArgs {
    pub(super) async fn grant(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { principal, role, scope, preview } = self;
        let done = format!("granted: {role} on {scope} to {principal}");
        let message = v1::GrantRoleRequest {
            principal,
            role,
            scope,
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::grant_role).await?;
        show_change(context, preview, &done, &response).await
    }

    pub(super) async fn revoke(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { principal, role, scope, preview } = self;
        let done = format!("revoked: {role} on {scope} from {principal}");
        let message = v1::RevokeRoleRequest {
            principal,
            role,
            scope,
            validate_only: preview.is_wanted(),
            ..Default::default()
        };
        let response = context.send(message, Client::revoke_role).await?;
        show_change(context, preview, &done, &response).await
    }
}

impl ListArgs {
    pub(super) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let (principal, scope) = (self.principal.unwrap_or_default(), self.scope.unwrap_or_default());
        let (client, filters) =
            (&context.client, &v1::ListGrantsRequest { principal, scope, ..Default::default() });
        let page = |page_size, page_token| {
            client.list_grants(v1::ListGrantsRequest { page_size, page_token, ..filters.clone() })
        };
        let response = self.extent.collect(page).await?;
        let row =
            |grant: &v1::RoleGrant| vec![grant.principal.clone(), grant.role.clone(), grant.scope.clone()];
        context.output.show(&response, |response| {
            table(&["principal", "role", "scope"], response.grants.iter().map(row))
        })?;
        context.output.note_cut(self.extent.cut(&response));
        Ok(())
    }
}

impl RoleCommand {
    pub(super) fn has_request_id(&self) -> bool {
        matches!(self, Self::Put { preview, .. } | Self::Delete { preview, .. } if !preview.is_wanted())
    }

    pub(super) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        match self {
            Self::Put { name, permissions, preview } => {
                let done = format!("put: role {name}");
                let message = v1::PutRoleRequest {
                    name,
                    permissions,
                    validate_only: preview.is_wanted(),
                    ..Default::default()
                };
                let response = context.send(message, Client::put_role).await?;
                show_change(context, preview, &done, &response).await
            }
            Self::Delete { name, preview } => {
                let done = format!("deleted: role {name}");
                let message =
                    v1::DeleteRoleRequest { name, validate_only: preview.is_wanted(), ..Default::default() };
                let response = context.send(message, Client::delete_role).await?;
                show_change(context, preview, &done, &response).await
            }
            Self::List => {
                let response = context.client.list_roles(v1::ListRolesRequest::default()).await?;
                let row = |role: &v1::RoleDefinition| {
                    vec![
                        role.name.clone(),
                        if role.shipped { "shipped" } else { "custom" }.to_owned(),
                        role.permissions.join(", "),
                    ]
                };
                Ok(context.output.show(&response, |response| {
                    table(&["role", "kind", "permissions"], response.roles.iter().map(row))
                })?)
            }
        }
    }
}
