//! Who the caller is, and what it may do.

use clap::Args;
use quorate_client::v1;

use crate::call::context::Context;
use crate::call::failure::{Failure, REFUSED};
use crate::render::output::{fields, table};
use crate::render::time::utc_and_distance;

#[derive(Debug, Args)]
pub struct CanIArgs {
    /// Such as reserve or quotas; `auth role list` shows all under admin
    permission: String,
    /// Where
    #[arg(default_value = "/")]
    scope: String,
}

impl CanIArgs {
    pub(super) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { permission, scope } = self;
        let response =
            context.client.check_permission(v1::CheckPermissionRequest { permission, scope }).await?;
        context.output.show(&response, |response| if response.allowed { "yes" } else { "no" }.to_owned())?;
        if response.allowed { Ok(()) } else { Err(Failure::Answered(REFUSED)) }
    }
}

pub(super) async fn whoami(context: &mut Context<'_>) -> Result<(), Failure> {
    let (response, now) = (context.client.get_identity(v1::GetIdentityRequest {}).await?, context.now_ms());
    Ok(context.output.show(&response, |response| {
        if !response.auth_enabled {
            return "authentication is off, so everybody may do everything; see: quorate auth init"
                .to_owned();
        }
        // An API key has no token groups.
        let groups = if response.token_groups.is_empty() { &response.groups } else { &response.token_groups };
        let mut rows = vec![
            ("principal", response.principal.clone()),
            ("groups", groups.join(", ")),
            ("warning", response.warnings.join("; ")),
            (
                "expires",
                if response.expires_at_ms > 0 {
                    utc_and_distance(response.expires_at_ms, now)
                } else {
                    String::new()
                },
            ),
            (
                "grants",
                if response.grants.is_empty() {
                    "none".to_owned()
                } else {
                    super::grants::summary(&response.grants)
                },
            ),
        ];
        rows.retain(|(_, value)| !value.is_empty());
        let row = |at: &v1::ScopePermissions| vec![at.scope.clone(), at.permissions.join(", ")];
        match response.permissions.is_empty() {
            true => fields(&rows),
            false => format!(
                "{}\n{}",
                fields(&rows),
                table(&["scope", "permissions"], response.permissions.iter().map(row))
            ),
        }
    })?)
}
