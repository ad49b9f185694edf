//! Named contexts: endpoints with their credentials, in a file that only its owner can read.

use std::collections::BTreeMap;
use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::failure::Failure;
use super::secret_file;
use crate::render::output::{Output, table};

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Named {
    pub(crate) endpoints: Vec<String>,
    pub(crate) token: Option<String>,
    pub(crate) token_file: Option<PathBuf>,
    pub(crate) ca_cert: Option<PathBuf>,
    pub(crate) client_cert: Option<PathBuf>,
    pub(crate) client_key: Option<PathBuf>,
}

impl Named {
    fn has_token(&self) -> bool {
        self.token.is_some() || self.token_file.is_some()
    }

    pub(crate) fn files(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        [&mut self.token_file, &mut self.ca_cert, &mut self.client_cert, &mut self.client_key]
            .into_iter()
            .flatten()
    }
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Contexts {
    pub(crate) current: Option<String>,
    pub(crate) contexts: BTreeMap<String, Named>,
}

fn variable(name: &str) -> Option<PathBuf> {
    std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from)
}

pub(crate) fn path() -> Option<PathBuf> {
    let directory = || variable("XDG_CONFIG_HOME").or_else(|| Some(variable("HOME")?.join(".config")));
    variable("QUORATE_CONTEXTS").or_else(|| Some(directory()?.join("quorate/contexts.toml")))
}

impl Contexts {
    pub(crate) fn only(name: &str, context: Named) -> Self {
        Self { current: Some(name.to_owned()), contexts: [(name.to_owned(), context)].into() }
    }

    pub(crate) fn load() -> Result<Self, Failure> {
        let Some(path) = path() else { return Ok(Self::default()) };
        let wrong = |problem: String| Failure::Usage(format!("{}: {problem}", path.display()));
        let mode = match std::fs::metadata(&path) {
            Ok(metadata) => metadata.permissions().mode(),
            // A service may run with a home that it cannot enter.
            Err(_) if variable("QUORATE_CONTEXTS").is_none() => return Ok(Self::default()),

            Err(error) => return Err(wrong(error.to_string())),
        };
        if mode & 0o077 != 0 {
            return Err(wrong(format!(
                "others can read or change it, and it is for tokens; run: chmod 600 {}",
                path.display()
            )));
        }
        let text = std::fs::read_to_string(&path).map_err(|error| wrong(error.to_string()))?;
        // The words of the parser are left out: they may quote a token.
        toml::from_str(&text).map_err(|error: toml::de::Error| {
            let line = 1 + text.bytes().take(error.span().map_or(0, |span| span.start)).filter(|byte| *byte == b'\n').count();
            wrong(format!(
                "line {line} is not understood; the file has current = \"NAME\", and [contexts.NAME] with endpoints (a list), \
                 token or token_file, ca_cert, client_cert and client_key"
            ))
        })
    }

    pub(crate) fn save_as(&self, path: &Path) -> Result<(), Failure> {
        let text = toml::to_string(self).map_err(io::Error::other);
        let written = text.and_then(|text| {
            path.parent().map_or(Ok(()), |directory| {
                DirBuilder::new().recursive(true).mode(0o700).create(directory)
            })?;
            secret_file::write(path, &text)
        });
        written.map_err(|error| Failure::file(path, &error))
    }

    /// Its files count from the directory of the contexts.
    pub(crate) fn get(&self, name: &str) -> Result<Named, Failure> {
        let unknown = || Failure::Usage(format!("there is no context {name:?}; see: quorate context list"));
        let mut context = self.contexts.get(name).ok_or_else(unknown)?.clone();
        let file = path().unwrap_or_default();
        context.files().for_each(|path| *path = file.parent().unwrap_or(&file).join(&*path));
        Ok(context)
    }

    pub(crate) fn current(&self) -> Result<Option<Named>, Failure> {
        self.current.as_deref().map(|name| self.get(name)).transpose()
    }

    pub(crate) fn show(&self, output: &mut Output) -> io::Result<()> {
        let is_current = |name: &String| self.current.as_ref() == Some(name);
        if output.is_json() {
            let one = |(name, context): (_, &Named)| json!({"name": name, "current": is_current(name), "endpoints": context.endpoints, "has_token": context.has_token()});
            return output
                .line(&json!({"contexts": self.contexts.iter().map(one).collect::<Vec<_>>()}).to_string());
        }
        let yes = |is: bool| if is { "yes" } else { "no" }.to_owned();
        let row = |(name, context): (&String, &Named)| {
            vec![name.clone(), yes(is_current(name)), context.endpoints.join(","), yes(context.has_token())]
        };
        output.line(&table(&["context", "current", "endpoints", "token"], self.contexts.iter().map(row)))
    }
}
