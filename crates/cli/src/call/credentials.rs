//! Where a verb gets its endpoints, token and certificates: flags, the environment, or a named context.

use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};

use clap::Args;
use quorate_client::Credentials;

use super::contexts::{Contexts, Named};
use super::failure::Failure;
use crate::args::global::Global;

#[derive(Clone, Default, PartialEq, Eq, Args)]
#[command(next_help_heading = "Credentials")]
pub(crate) struct CredentialArgs {
    /// Of an API key or an OIDC provider; other users can read flags, so prefer the variable or a context
    #[arg(long, global = true, env = "QUORATE_TOKEN", hide_env_values = true, value_name = "TOKEN")]
    token: Option<String>,
    /// Take the token from this file, which is read again when it changes
    #[arg(long, global = true, env = "QUORATE_TOKEN_FILE", value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    token_file: Option<OsString>,
    /// Take endpoints and credentials from this context [default: the current one, for its own endpoints]
    #[arg(long, global = true, env = "QUORATE_CONTEXT", value_name = "NAME")]
    context: Option<String>,
    /// Use TLS, and trust the authorities in this PEM file
    #[arg(long, global = true, env = "QUORATE_CA_CERT", value_name = "FILE")]
    ca_cert: Option<PathBuf>,
    /// Use TLS, with this client certificate
    #[arg(long, global = true, env = "QUORATE_CLIENT_CERT", value_name = "FILE")]
    client_cert: Option<PathBuf>,
    /// Its private key
    #[arg(long, global = true, env = "QUORATE_CLIENT_KEY", value_name = "FILE")]
    client_key: Option<PathBuf>,
}

impl fmt::Debug for CredentialArgs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CredentialArgs").finish_non_exhaustive()
    }
}

fn has_flag(global: &Global, flag: &str) -> bool {
    // The words after `--` may be those of another program.
    let mut ours = global.invocation.iter().take_while(|word| *word != "--");
    ours.any(|word| word.split('=').next() == Some(flag))
}

/// Whether they are not the default.
pub(crate) fn has_endpoints(global: &Global) -> bool {
    has_flag(global, "--endpoints")
        || global.endpoints.join(",") != crate::args::global::DEFAULT_ENDPOINTS
        || std::env::var_os("QUORATE_ENDPOINTS").is_some()
}

/// So that no message repeats it.
pub(crate) fn hide_token(invocation: &mut [String]) {
    let mut is_next = false;
    for word in invocation {
        if std::mem::replace(&mut is_next, word == "--token") {
            "TOKEN".clone_into(word);
        } else if word.starts_with("--token=") {
            "--token=TOKEN".clone_into(word);
        }
    }
}

fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    std::fs::read(path).map_err(|error| Failure::Usage(format!("read {}: {error}", path.display())))
}

impl CredentialArgs {
    /// What was given, over what a context has.
    pub(crate) fn over(self, global: &Global, context: Named) -> Result<Named, Failure> {
        let given = has_endpoints(global) || context.endpoints.is_empty();
        let token = self.token.filter(|token| !token.is_empty());
        let file = self.token_file.filter(|path| !path.is_empty()).map(PathBuf::from);
        let (token, token_file) = match (token, file) {
            (None, None) => (context.token, context.token_file),
            // A flag wins over a variable. Wrappers set QUORATE_TOKEN from QUORATE_TOKEN_FILE, and leave both.
            (Some(token), Some(file)) => {
                match (has_flag(global, "--token"), has_flag(global, "--token-file")) {
                    (_, false) => (Some(token), None),
                    (false, true) => (None, Some(file)),
                    _ => {
                        let problem =
                            "give --token (QUORATE_TOKEN) or --token-file (QUORATE_TOKEN_FILE), not both";
                        return Err(Failure::Usage(problem.to_owned()));
                    }
                }
            }
            one => one,
        };
        Ok(Named {
            endpoints: if given { global.endpoints.clone() } else { context.endpoints },
            token,
            token_file,
            ca_cert: self.ca_cert.or(context.ca_cert),
            client_cert: self.client_cert.or(context.client_cert),
            client_key: self.client_key.or(context.client_key),
        })
    }

    pub(crate) fn resolve(self, global: &Global) -> Result<(Vec<String>, Credentials), Failure> {
        let contexts = Contexts::load()?;
        let context = match self.context.as_deref().filter(|name| !name.is_empty()) {
            Some(name) => Some(contexts.get(name)?),
            // Its token must not go to another cluster unasked.
            None => contexts.current()?.filter(|current| {
                !has_endpoints(global) || global.endpoints.iter().all(|given| current.has_endpoint(given))
            }),
        };
        let named = self.over(global, context.unwrap_or_default())?;
        let credentials = named.credentials()?;
        Ok((named.endpoints, credentials))
    }
}

impl Named {
    fn has_endpoint(&self, endpoint: &str) -> bool {
        // Without its scheme it is the same only if TLS is used anyway.
        let is_it = |own: &String| {
            own == endpoint || self.ca_cert.is_some() && own.strip_prefix("https://") == Some(endpoint)
        };
        self.endpoints.iter().any(is_it)
    }

    pub(crate) fn credentials(&self) -> Result<Credentials, Failure> {
        let client_certificate = match (&self.client_cert, &self.client_key) {
            (Some(certificate), Some(key)) => Some((read(certificate)?, read(key)?)),
            (None, None) => None,
            _ => {
                return Err(Failure::Usage(
                    "--client-cert and --client-key go together; give both".to_owned(),
                ));
            }
        };
        let mut credentials = Credentials::default();
        credentials.token = self.token.clone();
        credentials.token_file = self.token_file.clone();
        credentials.ca_certificate = self.ca_cert.as_deref().map(read).transpose()?;
        credentials.client_certificate = client_certificate;
        Ok(credentials)
    }
}

pub(crate) fn discovery_is_on() -> Result<bool, Failure> {
    match std::env::var_os("QUORATE_DISCOVERY")
        .unwrap_or_default()
        .to_string_lossy()
        .to_ascii_lowercase()
        .as_str()
    {
        "" | "on" => Ok(true),
        "off" => Ok(false),
        other => Err(Failure::Usage(format!("QUORATE_DISCOVERY is {other:?}: write on or off"))),
    }
}
