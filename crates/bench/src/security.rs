//! The files and settings that give spawned nodes TLS and authentication.

use std::fs::File;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use quorate_client::Credentials;

use super::BenchError;

/// The name of a spawned cluster, to which its certificates are bound.
pub const CLUSTER_NAME: &str = "bench";

/// Made for one run.
#[derive(Debug, Clone)]
pub struct Security {
    /// The CA's certificate and the administrator's token.
    pub credentials: Credentials,
    pub token_hash: String,
    /// The certificate and the private key of each node, as PEM.
    pub nodes: Vec<(String, String)>,
}

impl Security {
    /// Sections of every node's configuration.
    pub(super) fn sections(&self) -> String {
        format!(
            "\n[tls]\ncertificate = \"node.pem\"\nkey = \"node.key\"\nca = \"ca.pem\"\n\n\
             [auth]\nfirst_token_hash = \"{}\"\n",
            self.token_hash
        )
    }

    /// Writes the files that the sections name, and the token, without which kept data could not be read.
    pub(super) fn install(&self, at: usize, folder: &Path) -> Result<(), BenchError> {
        let (certificate, key) = &self.nodes[at];
        for (name, bytes) in [
            ("node.pem", certificate.as_bytes()),
            ("node.key", key.as_bytes()),
            ("ca.pem", self.credentials.ca_certificate.as_deref().unwrap_or_default()),
            ("token", self.credentials.token.as_deref().unwrap_or_default().as_bytes()),
        ] {
            let path = folder.join(name);
            let file = File::options().write(true).create_new(true).mode(0o600).open(&path);
            file.and_then(|mut file| file.write_all(bytes)).map_err(BenchError::machine("write", path))?;
        }
        Ok(())
    }
}
