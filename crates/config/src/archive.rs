//! The sections `[archive]` and `[proofs]`: what becomes of old events and of their hashes.

use std::path::Path;

use serde::Deserialize;

use super::BackupSettings;

/// The keys of `[backup]`, without `keep`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "toml::Table")]
pub struct ArchiveSettings(pub BackupSettings);

impl TryFrom<toml::Table> for ArchiveSettings {
    type Error = String;

    fn try_from(mut table: toml::Table) -> Result<Self, String> {
        if table.contains_key("keep") {
            return Err("an archive has no `keep`: no node deletes a segment".to_owned());
        }
        table.entry("interval_ms").or_insert(600_000.into());
        table.try_into().map(Self).map_err(|error: toml::de::Error| error.to_string().replace(" `keep`,", ""))
    }
}

impl ArchiveSettings {
    /// For reading: a bucket's endpoint and region come from the environment.
    pub fn at(destination: &str) -> Result<Self, String> {
        let settings =
            Self::try_from(toml::Table::from_iter([("destination".to_owned(), destination.into())]))?;
        settings
            .problems(Path::new(""))
            .pop()
            .map_or(Ok(settings), |(_, problem)| Err(format!("the archive {problem}")))
    }

    pub(super) fn problems(&self, data_dir: &Path) -> Vec<(String, String)> {
        self.0
            .problems(data_dir)
            .into_iter()
            .map(|(key, problem)| (key.replacen("backup", "archive", 1), problem))
            .collect()
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProofSettings {
    /// Whether the Merkle tree drops the leaves of removed events. By default only those of archived events.
    pub prune: Option<bool>,
}
