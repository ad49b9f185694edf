//! The verbs of authentication and permissions.
//!
//! | file | subject |
//! |---|---|
//! | `keys` | turning authentication on; API keys; a lost key |
//! | `grants` | grants and roles |
//! | `identity` | who the caller is, and what it may do |

mod grants;
mod identity;
mod keys;
mod new_token;

use clap::Subcommand;

use crate::call::context::Context;
use crate::call::failure::Failure;

#[derive(Debug, Subcommand)]
pub enum AuthCommand {
    /// Turn authentication on permanently, and print the first administrator's token
    Init(keys::InitArgs),
    /// Create, list, rotate and revoke API keys
    Key(keys::KeyArgs),
    /// Give a principal a role on a subtree
    Grant(grants::GrantArgs),
    /// Revoke a grant
    Revoke(grants::GrantArgs),
    /// Show the grants that you administer
    Grants(grants::ListArgs),
    /// Create, list and delete roles
    Role(grants::RoleArgs),
    /// Show who you are, and what you may do where
    Whoami,
    /// Say whether you have a permission; exit code 6 if not
    CanI(identity::CanIArgs),
    /// On a node's host: print a token that this node takes as an administrator's for 15 minutes
    Recover(keys::RecoverArgs),
}

impl AuthCommand {
    pub(crate) fn has_request_id(&self) -> bool {
        match self {
            Self::Init(arguments) => !arguments.preview.is_wanted(),
            Self::Key(arguments) => arguments.command.has_request_id(),
            Self::Grant(arguments) | Self::Revoke(arguments) => !arguments.preview.is_wanted(),
            Self::Role(arguments) => arguments.command.has_request_id(),
            Self::Grants(_) | Self::Whoami | Self::CanI(_) | Self::Recover(_) => false,
        }
    }

    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        match self {
            Self::Init(arguments) => arguments.run(context).await,
            Self::Key(arguments) => arguments.command.run(context).await,
            Self::Grant(arguments) => arguments.grant(context).await,
            Self::Revoke(arguments) => arguments.revoke(context).await,
            Self::Grants(arguments) => arguments.run(context).await,
            Self::Role(arguments) => arguments.command.run(context).await,
            Self::Whoami => identity::whoami(context).await,
            Self::CanI(arguments) => arguments.run(context).await,
            Self::Recover(arguments) => arguments.run(context.output),
        }
    }
}
