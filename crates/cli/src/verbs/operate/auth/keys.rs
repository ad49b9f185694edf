//! API keys. Tokens are made here, so that only their hashes travel.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use quorate_client::{Client, ClientError, v1};
use quorate_config::auth::{recovery, token};
use quorate_describe::utc;
use serde_json::json;

use super::new_token::{NewToken, TokenFile};
use crate::args::times::{Moment, span};
use crate::call::context::{Context, now_ms};
use crate::call::failure::Failure;
use crate::call::pages::Extent;
use crate::call::preview::{Preview, show_change};
use crate::render::output::{Output, table};

#[derive(Debug, Args)]
pub struct InitArgs {
    /// Of the administrator's key
    #[arg(long, default_value = "admin")]
    name: String,
    /// Let clients without a token go on as administrators, until: quorate auth revoke anonymous admin /
    #[arg(long)]
    keep_open: bool,
    #[command(flatten)]
    file: TokenFile,
    #[command(flatten)]
    pub(super) preview: Preview,
}

#[derive(Debug, Args)]
pub struct KeyArgs {
    #[command(subcommand)]
    pub(super) command: KeyCommand,
}

#[derive(Debug, Subcommand)]
pub(super) enum KeyCommand {
    /// Create a key with a first grant, and print or save its token, once
    Create {
        /// The principal; the keys of a tenant's administrator are named NAME@SCOPE
        name: String,
        /// consumer, viewer, auditor, manager, gateway, billing, admin, or a custom one
        #[arg(long)]
        role: String,
        /// The subtree of the grant, or / for everything
        #[arg(long)]
        scope: String,
        /// After how long, like 90d, or when, like 2027-01-31 [default: never]
        #[arg(long, value_name = "WHEN", value_parser = expiry)]
        expires: Option<Moment>,
        #[command(flatten)]
        file: TokenFile,
        #[command(flatten)]
        preview: Preview,
    },
    /// Show the keys that you administer
    List {
        #[command(flatten)]
        extent: Extent,
    },
    /// Give a key a new token; the old one stops working at once, or after --overlap
    Rotate {
        /// As `auth key list` shows it
        name: String,
        /// After how long, like 90d, or when, like 2027-01-31 [default: as before]
        #[arg(long, value_name = "WHEN", value_parser = expiry)]
        expires: Option<Moment>,
        /// Keep the old token working for this long, like 1h; either token settles the holds of both
        #[arg(long, value_name = "DURATION", value_parser = span)]
        overlap: Option<u64>,
        #[command(flatten)]
        file: TokenFile,
        #[command(flatten)]
        preview: Preview,
    },
    /// Remove a key with its grants
    Revoke {
        /// As `auth key list` shows it
        name: String,
        /// Also the keys that it made, and theirs
        #[arg(long)]
        cascade: bool,
        #[command(flatten)]
        preview: Preview,
    },
}

#[derive(Debug, Args)]
pub struct RecoverArgs {
    /// Of a node, which may be running
    #[arg(long, value_name = "DIRECTORY")]
    data_dir: PathBuf,
}

fn expiry(text: &str) -> Result<Moment, String> {
    span(text)
        .map(Moment::In)
        .or_else(|_| text.parse())
        .map_err(|_| "write a duration like 90d, or a time like 2027-01-31".to_owned())
}

impl InitArgs {
    pub(super) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { name, keep_open, file, preview } = self;
        let token = NewToken::new(context, file.unused()?)?;
        let (token_hash, validate_only) = (token.hash(), preview.is_wanted());
        let message =
            v1::InitAuthRequest { name, token_hash, keep_open, validate_only, ..Default::default() };
        let mut response = context.send(message.clone(), Client::init_auth).await;
        // A retry without a token is refused once the first try has taken effect.
        if matches!(response, Err(ClientError::Unknown { .. })) {
            let identity =
                context.client.with_token(token.text())?.get_identity(v1::GetIdentityRequest {}).await;
            if identity.is_ok_and(|identity| identity.principal == message.name) {
                response =
                    Ok(v1::ApiKeyResponse { name: message.name, replayed: true, ..Default::default() });
            }
        }
        token.show(context, preview, "turned on: authentication, with the API key", response)
    }
}

impl KeyCommand {
    pub(super) fn has_request_id(&self) -> bool {
        match self {
            Self::Create { preview, .. } | Self::Rotate { preview, .. } | Self::Revoke { preview, .. } => {
                !preview.is_wanted()
            }
            Self::List { .. } => false,
        }
    }

    pub(super) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        match self {
            Self::Create { name, role, scope, expires, file, preview } => {
                let token = NewToken::new(context, file.unused()?)?;
                let (token_hash, validate_only, expires_at_ms) =
                    (token.hash(), preview.is_wanted(), context.log_time_of(expires).await?);
                let message = v1::CreateApiKeyRequest {
                    name,
                    token_hash,
                    role,
                    scope,
                    expires_at_ms,
                    validate_only,
                    ..Default::default()
                };
                let response = context.send(message, Client::create_api_key).await;
                token.show(context, preview, "created: API key", response)
            }
            Self::Rotate { name, expires, overlap, file, preview } => {
                let token = NewToken::new(context, file.of_key(&context.client, &name).await?)?;
                let (token_hash, validate_only, expires_at_ms) =
                    (token.hash(), preview.is_wanted(), context.log_time_of(expires).await?);
                let message = v1::RotateApiKeyRequest {
                    overlap_ms: overlap.unwrap_or(0),
                    name,
                    token_hash,
                    expires_at_ms,
                    validate_only,
                    ..Default::default()
                };
                let response = context.send(message, Client::rotate_api_key).await;
                token.show(context, preview, "rotated: API key", response)
            }
            Self::Revoke { name, cascade, preview } => {
                let done = format!(
                    "revoked: API key {name}{}",
                    if cascade { " and the keys that it made" } else { "" }
                );
                let message = v1::RevokeApiKeyRequest {
                    name,
                    cascade,
                    validate_only: preview.is_wanted(),
                    ..Default::default()
                };
                let response = context.send(message, Client::revoke_api_key).await?;
                show_change(context, preview, &done, &response).await
            }
            Self::List { extent } => list(context, extent).await,
        }
    }
}

async fn list(context: &mut Context<'_>, extent: Extent) -> Result<(), Failure> {
    let client = &context.client;
    let page = |page_size, page_token| {
        client.list_api_keys(v1::ListApiKeysRequest { page_size, page_token, read: None })
    };
    let response = extent.collect(page).await?;
    let row = |key: &v1::ApiKey| {
        let expires = match key.expires_at_ms {
            0 => "never".to_owned(),
            ms if ms <= now_ms() => format!("{} (expired)", utc(ms)),
            ms => utc(ms),
        };
        vec![
            key.name.clone(),
            match key.previous_expires_at_ms {
                0 => key.credential.clone(),
                end => format!("{} (and the old token until {})", key.credential, utc(end)),
            },
            utc(key.created_at_ms),
            expires,
            super::grants::summary(&key.grants),
            if key.created_by.is_empty() { "-".to_owned() } else { key.created_by.clone() },
        ]
    };
    context.output.show(&response, |response| {
        table(
            &["key", "credential", "created", "expires", "grants", "made by"],
            response.keys.iter().map(row),
        )
    })?;
    context.output.note_cut(extent.cut(&response));
    Ok(())
}

impl RecoverArgs {
    pub(crate) fn run(&self, output: &mut Output) -> Result<(), Failure> {
        if !self.data_dir.join("FORMAT").is_file() {
            return Err(Failure::Usage(format!(
                "{} is not a data directory; give the data_dir of a node",
                self.data_dir.display()
            )));
        }
        let (token, now) = (token::generate(), now_ms());
        recovery::write(&self.data_dir, &token, now)
            .map_err(|error| Failure::file(&self.data_dir, &error))?;
        let until = now + recovery::LIFETIME_MS;
        Ok(output.line(&match output.is_json() {
            true => json!({"token": token, "expires_at_ms": until}).to_string(),
            false => format!(
                "until {} this node alone takes this token; with it and --endpoints of this node, run: quorate auth key rotate NAME\ntoken: {token}",
                utc(until)
            ),
        })?)
    }
}
