//! The input of the verbs that need no node: a file, or one lineage of an archive.

use std::fs::File;
use std::io;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

use clap::Args;
use quorate_config::BackupSettings;
use quorate_config::archive::ArchiveSettings;
use quorate_engine::archive::SnapshotName;
use quorate_engine::archive::export::{Selection, read_object};
use quorate_engine::archive::lineage::Lineages;
use quorate_engine::backup::BackupError;
use quorate_engine::backup::ownership::{LedgerId, locate};
use quorate_engine::backup::roll_forward::Target;

use super::failure::Failure;
use crate::render::progress::Counting;

const READ_BYTES: usize = 1 << 20;
const S3: &str = "s3://";

pub(crate) fn buffered(source: impl Read + 'static) -> Box<dyn BufRead> {
    Box::new(BufReader::with_capacity(READ_BYTES, Counting::new(source)))
}

pub(crate) fn open(file: &str) -> Result<Box<dyn BufRead>, Failure> {
    open_within(file, &[])
}

/// A file, standard input, or a backup in a bucket.
pub(crate) fn open_within(file: &str, configured: &[&BackupSettings]) -> Result<Box<dyn BufRead>, Failure> {
    let unreadable = |error| Failure::Usage(format!("{file}: {error}"));
    Ok(match file {
        "-" => buffered(io::stdin()),
        _ if file.starts_with(S3) => {
            buffered(read_object(&settings_of(file, configured)?).map_err(unreadable)?)
        }
        _ => buffered(File::open(file).map_err(unreadable)?),
    })
}

/// A configured destination above it gives the endpoint and the region of a bucket.
pub(crate) fn settings_of(source: &str, configured: &[&BackupSettings]) -> Result<BackupSettings, Failure> {
    let mut settings = match configured.iter().find(|own| Path::new(source).starts_with(&own.destination)) {
        Some(&own) => own.clone(),
        None => ArchiveSettings::at(source).map_err(Failure::Usage)?.store,
    };
    source.clone_into(&mut settings.destination);
    Ok(settings)
}

/// The settings of a folder or of `s3://BUCKET/PREFIX`; `None` for a file.
pub(crate) fn archive_at(
    source: &str,
    configured: &[&BackupSettings],
) -> Result<Option<BackupSettings>, Failure> {
    let is_archive = source.starts_with(S3) && !source.ends_with(".backup") || Path::new(source).is_dir();
    is_archive.then(|| settings_of(source, configured)).transpose()
}

/// In the folder of `ledger`, if the archive has one.
pub(crate) async fn lineages(
    settings: &BackupSettings,
    ledger: Option<LedgerId>,
) -> Result<Lineages, BackupError> {
    let failed =
        |error| BackupError::Failed(format!("read the archive at {}: {error}", settings.destination));
    Box::pin(async { Lineages::of(&locate(settings, ledger).await?).await }).await.map_err(failed)
}

#[derive(Debug, Args)]
pub(crate) struct LineageArg {
    /// The history to follow in an archive that has several; 0 is the original one
    #[arg(long, value_name = "ID")]
    pub lineage: Option<u64>,
}

/// An export, and how it was chosen from an archive.
pub(crate) struct Events {
    pub export: Box<dyn BufRead>,
    pub lineage: Option<u64>,
    pub snapshot: Option<SnapshotName>,
}

impl LineageArg {
    pub(crate) fn refuse(&self) -> Result<(), Failure> {
        self.lineage.map_or(Ok(()), |_| Err(Failure::Usage("--lineage is for reading an archive".to_owned())))
    }

    /// An archive is read from its newest snapshot before `since`. Without one it is read whole, and its oldest snapshot
    /// stands in for expired events.
    pub(crate) async fn events(
        &self,
        source: &str,
        since: u64,
        must_be_whole: bool,
    ) -> Result<Events, Failure> {
        let Some(settings) = archive_at(source, &[])? else {
            self.refuse()?;
            return Ok(Events { export: open(source)?, lineage: None, snapshot: None });
        };
        let all = lineages(&settings, None).await?;
        let tip =
            self.lineage.map_or_else(|| all.current(), |id| all.get(id)).map_err(BackupError::Refused)?;
        let history = Box::pin(tip.history.after_expired_gaps())
            .await
            .map_err(|error| BackupError::Failed(error.to_string()))?;
        if must_be_whole {
            history.verify_end().map_err(|error| BackupError::Refused(error.to_string()))?;
        }
        let listing = &history.listing;
        let recent = listing.continued_snapshots().rfind(|name| name.time < since);
        let snapshot =
            recent.or_else(|| listing.continued_snapshots().next().filter(|_| listing.first() > Some(1)));
        let from = recent.map_or(0, |name| name.revision + 1);
        let selection = Selection {
            from,
            target: Target::End,
            snapshot,
            checks_expiry: must_be_whole && recent.is_none(),
        };
        Ok(Events { export: buffered(history.export(selection)?), lineage: Some(tip.lineage.id), snapshot })
    }
}
