//! The `authorization` of a call: a fixed token, or the current one of a file.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use tonic::metadata::AsciiMetadataValue;

use super::ClientError;
use super::credentials::invalid;

const MALFORMED: &str = "it is empty, or has characters that no token has";

/// No node takes longer headers.
const MAX_FILE_BYTES: u64 = 64 << 10;

#[derive(Debug, Clone)]
pub(super) enum Bearer {
    Fixed(AsciiMetadataValue),
    File(Arc<TokenFile>),
}

#[derive(Debug)]
pub(super) struct TokenFile {
    path: PathBuf,
    /// Used while the file is missing or empty, as it is in the middle of a rewrite.
    last: Mutex<AsciiMetadataValue>,
}

impl Bearer {
    pub(super) fn fixed(token: &str) -> Result<Self, ClientError> {
        header(token).map(Self::Fixed).ok_or_else(|| invalid("token", MALFORMED))
    }

    pub(super) fn from_file(path: &Path) -> Result<Self, ClientError> {
        // The path is not quoted: it may be a token in the wrong place.
        let unusable = |error: io::Error| invalid("token file", error);
        let first = read(path).map_err(unusable)?;
        // A pipe can be read only once.
        if !path.is_file() {
            return Ok(Self::Fixed(first));
        }
        let path = std::path::absolute(path).map_err(unusable)?;
        Ok(Self::File(Arc::new(TokenFile { path, last: Mutex::new(first) })))
    }

    /// Reads the file each time: its modification time can miss a change.
    pub(super) fn current(&self) -> AsciiMetadataValue {
        match self {
            Self::Fixed(value) => value.clone(),
            Self::File(file) => {
                let fresh = read(&file.path);
                let mut last = file.last.lock().unwrap_or_else(PoisonError::into_inner);
                if let Ok(value) = fresh {
                    *last = value;
                }
                last.clone()
            }
        }
    }
}

fn read(path: &Path) -> io::Result<AsciiMetadataValue> {
    let mut file = File::open(path)?.take(MAX_FILE_BYTES);
    let text = io::read_to_string(&mut file)?;
    if file.limit() == 0 {
        return Err(io::Error::other("it is longer than any token"));
    }
    header(text.trim_start_matches('\u{feff}')).ok_or_else(|| io::Error::other(MALFORMED))
}

fn header(token: &str) -> Option<AsciiMetadataValue> {
    let token = Some(token.trim())
        .filter(|token| !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic()))?;
    let mut value = AsciiMetadataValue::try_from(format!("Bearer {token}")).ok()?;
    value.set_sensitive(true);
    Some(value)
}

pub(super) fn authorized<Q>(message: Q, bearer: Option<&Bearer>) -> tonic::Request<Q> {
    let mut request = tonic::Request::new(message);
    if let Some(bearer) = bearer {
        request.metadata_mut().insert("authorization", bearer.current());
    }
    request
}
