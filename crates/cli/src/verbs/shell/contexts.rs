//! The verbs of named contexts.

use clap::Subcommand;
use quorate_client::{Client, ClientOptions};

use crate::args::global::Global;
use crate::call::contexts::{Contexts, path};
use crate::call::credentials::CredentialArgs;
use crate::call::failure::Failure;
use crate::render::output::Output;

#[derive(Debug, Clone, Subcommand)]
#[command(after_help = "The file is $QUORATE_CONTEXTS, or else ~/.config/quorate/contexts.toml.")]
pub enum ContextCommand {
    /// Save --endpoints, --token or --token-file, --ca-cert, --client-cert and --client-key under a name; the first becomes current
    Set {
        /// Such as prod
        name: String,
    },
    /// Make a context the current one
    Use {
        /// As `context list` shows it
        name: String,
    },
    /// Show the contexts, without their tokens
    List,
    /// Remove a context
    Delete {
        /// As `context list` shows it
        name: String,
    },
}

impl ContextCommand {
    pub(crate) fn run(
        &self,
        global: &Global,
        given: CredentialArgs,
        output: &mut Output,
    ) -> Result<(), Failure> {
        let is_new =
            matches!(self, Self::Set { .. } | Self::List) && path().is_some_and(|path| !path.exists());
        let mut all = if is_new { Contexts::default() } else { Contexts::load()? };
        let done = match self.clone() {
            Self::List => return Ok(all.show(output)?),
            Self::Set { name } if name.is_empty() => {
                return Err(Failure::Usage("the name of the context is empty".to_owned()));
            }
            Self::Set { name } => {
                let mut context = given.over(global, all.get(&name).unwrap_or_default())?;
                for file in context.files() {
                    *file = std::path::absolute(&*file).map_err(|error| Failure::file(file, &error))?;
                }
                // What could not be used is not saved.
                Client::with_credentials(
                    &context.endpoints,
                    ClientOptions::default(),
                    &context.credentials()?,
                )?;
                all.current.get_or_insert_with(|| name.clone());
                all.contexts.insert(name.clone(), context);
                format!("set: context {name}")
            }
            Self::Use { name } => {
                all.get(&name)?;
                format!("current: context {}", all.current.insert(name))
            }
            Self::Delete { name } => {
                all.get(&name)?;
                all.contexts.remove(&name);
                all.current.take_if(|current| *current == name);
                format!("deleted: context {name}")
            }
        };
        let no_home =
            || Failure::Usage("there is no home directory; name a file in QUORATE_CONTEXTS".to_owned());
        all.save_as(&path().ok_or_else(no_home)?)?;
        Ok(if output.is_json() { all.show(output) } else { output.line(&done) }?)
    }
}
