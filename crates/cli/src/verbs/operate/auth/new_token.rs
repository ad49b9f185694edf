//! A new token, from its creation until it is shown or saved.

use std::fs;
use std::path::PathBuf;

use clap::Args;
use quorate_client::{Client, ClientError, v1};
use quorate_config::auth::token;

use crate::args::values;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::preview::{Preview, Told};
use crate::call::secret_file;
use crate::render::output::notes;

#[derive(Debug, Args)]
pub(super) struct TokenFile {
    /// Write the token to this file, which only you can read, instead of printing it. Use it with --token-file
    #[arg(long, value_name = "FILE", value_parser = values::file_to_write)]
    save_token: Option<PathBuf>,
}

impl TokenFile {
    /// Refuses a file with content, which may be the only copy of another token.
    pub(super) fn unused(self) -> Result<Self, Failure> {
        match &self.save_token {
            Some(path) if fs::metadata(path).is_ok_and(|it| it.len() > 0) => Err(Failure::Usage(format!(
                "{} already exists; remove it, or name another file",
                path.display()
            ))),
            _ => Ok(self),
        }
    }

    /// As [`Self::unused`], but the file may have a token of this key, or one that no longer works.
    pub(super) async fn of_key(self, client: &Client, name: &str) -> Result<Self, Failure> {
        let path = self.save_token.as_deref().filter(|path| path.is_file());
        let content = path.and_then(|path| fs::read_to_string(path).ok()).unwrap_or_default();
        if !content.starts_with("qrt_") {
            return self.unused();
        }
        match client.with_token(content.trim())?.get_identity(v1::GetIdentityRequest {}).await {
            Ok(identity) if identity.principal != name => Err(Failure::Usage(format!(
                "the file of --save-token has the token of {}; name another file",
                identity.principal
            ))),
            Ok(_) | Err(ClientError::Rejected { .. }) => Ok(self),
            Err(error) => Err(error.into()),
        }
    }
}

pub(super) struct NewToken {
    text: String,
    file: Option<PathBuf>,
}

impl NewToken {
    pub(super) fn new(
        context: &Context<'_>,
        TokenFile { save_token: file }: TokenFile,
    ) -> Result<Self, Failure> {
        if context.is_id_settled || context.key.is_some() {
            let problem = "each run makes a new token, so it cannot be repeated under --key or --request-id";
            return Err(Failure::Usage(problem.to_owned()));
        }
        // Saving would put a file in the place of a link, a device or a pipe.
        if let Some(path) = &file
            && fs::symlink_metadata(path).is_ok_and(|it| !it.is_file())
        {
            return Err(Failure::Usage(format!("{} is not a regular file; name another", path.display())));
        }
        Ok(Self { text: token::generate(), file })
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    pub(super) fn hash(&self) -> String {
        token::hash_text(&self.text)
    }

    /// A token that cannot be saved is printed, because this is its only copy.
    pub(super) fn show(
        self,
        context: &mut Context<'_>,
        preview: Preview,
        done: &str,
        response: Result<v1::ApiKeyResponse, ClientError>,
    ) -> Result<(), Failure> {
        let mut response = match response {
            Err(ClientError::Unknown { last, .. }) => {
                return Err(Failure::UnknownToken { token: self.text, last });
            }
            response => response?,
        };
        let done = format!("{done} {}", response.name);
        if preview.is_wanted() {
            return Ok(context
                .output
                .show(&response, |response| preview.sentence(&done, &response.into()))?);
        }
        let saved = self.file.as_deref().map(|path| {
            let written = secret_file::write(path, &format!("{}\n", self.text));
            written.map(|()| path).map_err(|error| Failure::file(path, &error))
        });
        if !matches!(saved, Some(Ok(_))) {
            response.token.clone_from(&self.text);
        }
        context.output.show(&response, |response| {
            let sentence = preview.sentence(&done, &Told { notes: &[], ..Told::from(response) });
            let notes = notes(&response.notes);
            match &saved {
                Some(Ok(path)) => format!("{sentence}; its token is in {}{notes}", path.display()),
                // Scripts take the token from the last line.
                _ => format!("{sentence}; its token is shown only now{notes}\ntoken: {}", response.token),
            }
        })?;
        saved.transpose().map(drop)
    }
}
