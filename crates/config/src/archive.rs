//! The sections `[archive]` and `[proofs]`: what becomes of old events and of their hashes.

use std::path::Path;

use serde::Deserialize;

use super::{BackupSettings, EventSettings};

const WEEK_MS: u64 = 7 * 24 * 3_600_000;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "toml::Table")]
pub struct ArchiveSettings {
    /// The keys of `[backup]`, without `keep` and `omit_archived`.
    pub store: BackupSettings,
    /// Of log time; 0 for no snapshots.
    pub snapshot_interval_ms: u64,
    /// The age at which a lifecycle rule may delete files; 0 for never.
    pub expire_after_ms: u64,
}

impl TryFrom<toml::Table> for ArchiveSettings {
    type Error = String;

    fn try_from(mut table: toml::Table) -> Result<Self, String> {
        if table.contains_key("keep") {
            return Err("an archive has no `keep`: no node deletes a segment".to_owned());
        }
        if table.contains_key("omit_archived") {
            return Err("`omit_archived` belongs in [backup]".to_owned());
        }
        table.entry("interval_ms").or_insert(600_000.into());
        let mut take = |key: &str| {
            let ms = table
                .remove(key)
                .map(|value| value.try_into::<u64>().ok().filter(|ms| *ms == 0 || *ms >= 1_000));
            ms.map(|ms| {
                ms.ok_or_else(|| format!("`{key}` must be 0, or a number of milliseconds from 1000 on"))
            })
            .transpose()
        };
        let expire_after_ms = take("expire_after_ms")?.unwrap_or(0);
        let longest = if expire_after_ms > 0 { expire_after_ms / 2 } else { u64::MAX };
        let snapshot_interval_ms = take("snapshot_interval_ms")?.unwrap_or(WEEK_MS.min(longest));
        if snapshot_interval_ms > longest {
            return Err("`snapshot_interval_ms` must be at most half of `expire_after_ms`, or all snapshots may expire".to_owned());
        }
        let own_keys = |error: toml::de::Error| {
            error
                .to_string()
                .replace("`keep`", "`snapshot_interval_ms`, `expire_after_ms`")
                .replace(", `omit_archived`", "")
        };
        Ok(Self { store: table.try_into().map_err(own_keys)?, snapshot_interval_ms, expire_after_ms })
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

    pub(super) fn expiry_problem(&self, events: &EventSettings) -> Option<(String, String)> {
        let problem = "needs a shorter events.max_age_ms, or the nodes archive expired events again";
        (self.expire_after_ms > 0 && !(1..self.expire_after_ms).contains(&events.max_age_ms))
            .then(|| ("archive.expire_after_ms".to_owned(), problem.to_owned()))
    }

    pub(super) fn problems(&self, data_dir: &Path) -> Vec<(String, String)> {
        self.store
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
