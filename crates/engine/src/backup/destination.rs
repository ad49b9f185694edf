//! The folder or bucket of scheduled backups. A backup is named by the time at which it was due, so that nodes which
//! share a destination make one between them.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{
    ClientConfigKey, ListResult, ObjectMeta, ObjectStore, ObjectStoreExt as _, RetryConfig, WriteMultipart,
};
use quorate_base::long_work::offload;
use quorate_config::BackupSettings;
use quorate_config::backup::{is_endpoint, is_label};
use quorate_describe::utc;
use quorate_ledger::LogTime;
use quorate_store::rocks::free_bytes;

use super::BackupError;
use super::verify::verify;
use crate::archive::export::read_file;
use crate::archive::lineage::Folder;

pub type DestinationError = Box<dyn Error + Send + Sync>;

const MIN_PART_BYTES: usize = 16 << 20;

/// S3 takes 10,000 parts. The rest is a margin for a size that is only estimated.
const PLANNED_PARTS: u64 = 5_000;

/// The client's default of 30 s would cut a part that is still moving.
const TRANSFER_TIMEOUT: &str = "15m";

const PARTS_IN_FLIGHT: usize = 2;

const SUFFIX: &str = "Z.backup";

pub struct Destination {
    pub(crate) store: Arc<dyn ObjectStore>,
    /// The same with the usual timeout. A round of backups or archiving begins with a listing, which so detects a dead server.
    lister: Arc<dyn ObjectStore>,
    pub(crate) settings: BackupSettings,
    prefix: Path,
    /// Empty for an archive.
    pub(super) cluster: String,
}

impl Destination {
    /// Makes a folder that is not there. Credentials come from the `AWS_` variables of the environment.
    pub fn open(settings: &BackupSettings, cluster: &str) -> Result<Self, DestinationError> {
        let cluster = cluster.to_owned();
        let Some((bucket, prefix)) = settings.bucket() else {
            std::fs::create_dir_all(&settings.destination)?;
            let folder = LocalFileSystem::new_with_prefix(&settings.destination)?.with_fsync(true);
            let (store, settings) = (Arc::new(folder), settings.clone());
            return Ok(Self { lister: store.clone(), store, settings, prefix: Path::default(), cluster });
        };
        #[expect(
            deprecated,
            reason = "ring has no post-quantum key exchange, but aws-lc is a second C library to build"
        )]
        let provider = rustls::crypto::ring::default_provider();
        // It fails only if one is installed already, which serves as well.
        drop(provider.install_default());
        // The schedule retries too, and reports meanwhile.
        let retry =
            RetryConfig { max_retries: 3, retry_timeout: Duration::from_secs(60), ..Default::default() };
        // Files are deleted one at a time, and some stores lack DeleteObjects.
        let mut s3 = AmazonS3Builder::from_env()
            .with_bucket_name(bucket)
            .with_retry(retry)
            .with_disable_bulk_delete(true);
        if let Some(endpoint) = &settings.s3_endpoint {
            s3 = with_endpoint(s3, endpoint);
        }
        let endpoint = s3
            .get_config_value(&AmazonS3ConfigKey::S3Endpoint)
            .or_else(|| s3.get_config_value(&AmazonS3ConfigKey::Endpoint));
        s3 = s3.with_allow_http(endpoint.is_some_and(|endpoint| endpoint.starts_with("http://")));
        if settings.s3_checksum {
            s3 = s3.with_checksum_algorithm(Checksum::SHA256);
        }
        if let Some(region) = &settings.s3_region {
            s3 = s3.with_region(region);
        }
        check_environment(&s3)?;
        let (lister, timeout) =
            (Arc::new(s3.clone().build()?), AmazonS3ConfigKey::Client(ClientConfigKey::Timeout));
        if s3.get_config_value(&timeout) == AmazonS3Builder::new().get_config_value(&timeout) {
            s3 = s3.with_config(timeout, TRANSFER_TIMEOUT);
        }
        let (store, prefix) = (Arc::new(s3.build()?), Path::parse(prefix)?);
        Ok(Self { store, lister, settings: settings.clone(), prefix, cluster })
    }

    pub(crate) async fn list_in(&self, folder: Folder) -> Result<ListResult, DestinationError> {
        Ok(self.lister.list_with_delimiter(Some(&self.path(folder))).await?)
    }

    /// Readers check this, so that they make no folder.
    pub(crate) fn is_absent(settings: &BackupSettings) -> bool {
        settings.bucket().is_none() && matches!(std::fs::exists(&settings.destination), Ok(false))
    }

    /// The folder of a lineage, so that a restored cluster neither replaces nor prunes the original's backups.
    pub fn of_lineage(self, id: u64) -> Self {
        Self { prefix: self.path(Folder(id)), ..self }
    }

    pub(crate) fn path(&self, relative: impl ToString) -> Path {
        self.prefix.parts().chain(Path::from(relative.to_string()).parts()).collect()
    }

    /// `main-20261226T120000Z.backup`: names sort by time.
    pub fn name(&self, due: LogTime) -> String {
        let time = utc(due).replace(['-', ':'], "");
        format!("{}-{}{SUFFIX}", self.cluster, time.split('.').next().unwrap_or_default())
    }

    /// The backups of this cluster by name. Other files are not ours to count or delete.
    async fn list(&self) -> Result<BTreeMap<String, ObjectMeta>, DestinationError> {
        let named = self.list_in(Folder(0)).await?.objects.into_iter().filter_map(|object| {
            let name = object.location.filename().filter(|name| is_backup_of(&self.cluster, name))?;
            Some((name.to_owned(), object))
        });
        Ok(named.collect())
    }

    pub async fn has(&self, name: &str) -> Result<bool, DestinationError> {
        Ok(self.list().await?.contains_key(name))
    }

    /// The backup appears only when it is complete.
    pub async fn put(
        &self,
        name: &str,
        size_hint: u64,
        mut chunks: impl Stream<Item = Result<Bytes, DestinationError>> + Unpin,
    ) -> Result<(), DestinationError> {
        let path = self.path(name);
        let mut upload = WriteMultipart::new_with_chunk_size(
            self.store.put_multipart(&path).await?,
            part_bytes(size_hint),
        );
        let copied = async {
            while let Some(chunk) = chunks.next().await {
                upload.wait_for_capacity(PARTS_IN_FLIGHT).await?;
                upload.put(chunk?);
            }
            Ok::<(), DestinationError>(())
        };
        if let Err(error) = copied.await {
            return Err(match upload.abort().await {
                Ok(()) => error,
                Err(left) => format!("{error}; its parts were not removed: {left}").into(),
            });
        }
        upload.finish().await?;
        Ok(())
    }

    /// All but the newest `keep` up to `newest`. Later ones were named by a wrong clock: counting them would have every
    /// new backup deleted.
    pub async fn outdated(&self, newest: &str, keep: usize) -> Result<Vec<ObjectMeta>, DestinationError> {
        let backups = self.list().await?.into_iter().rev().filter(|(name, _)| name.as_str() <= newest);
        Ok(backups.skip(keep).map(|(_, backup)| backup).collect())
    }

    /// The free bytes of a folder's volume; `None` for a bucket.
    pub fn free_bytes(&self) -> Result<Option<u64>, DestinationError> {
        let is_folder = self.settings.bucket().is_none();
        Ok(is_folder.then(|| free_bytes(self.settings.destination.as_ref())).transpose()?)
    }

    /// Reads the whole backup. A failure to read it is an error.
    pub async fn verifies(&self, file: &ObjectMeta) -> Result<bool, DestinationError> {
        let backup = read_file(&self.settings, file.location.clone())?;
        match offload(move || verify(backup, &[])).await {
            Ok(_) => Ok(true),
            Err(BackupError::Damaged(_)) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    pub async fn delete(&self, file: &ObjectMeta) -> Result<(), DestinationError> {
        match self.store.delete(&file.location).await {
            // Another node may prune at the same time.
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

/// All parts have one size, as some servers require.
fn part_bytes(size_hint: u64) -> usize {
    usize::try_from(size_hint / PLANNED_PARTS).unwrap_or(usize::MAX).max(MIN_PART_BYTES)
}

/// The configuration wins over both variables, which may be meant for other programs.
fn with_endpoint(mut s3: AmazonS3Builder, endpoint: &str) -> AmazonS3Builder {
    for (key, variable) in [
        (AmazonS3ConfigKey::Endpoint, "AWS_ENDPOINT_URL"),
        (AmazonS3ConfigKey::S3Endpoint, "AWS_ENDPOINT_URL_S3"),
    ] {
        if s3.get_config_value(&key).is_some_and(|other| other != endpoint) {
            tracing::warn!("{variable} is ignored, because s3_endpoint is set");
        }
        s3 = s3.with_config(key, endpoint);
    }
    s3
}

/// The S3 client panics on a value that does not fit into a URL or a header, such as a secret with a line break.
fn check_environment(s3: &AmazonS3Builder) -> Result<(), String> {
    let is_token = |text: &str| text.bytes().all(|byte| byte.is_ascii_graphic());
    let check = |key, variable: &str, is_valid: fn(&str) -> bool| match s3.get_config_value(&key) {
        Some(value) if !is_valid(&value) => {
            Err(format!("{variable} is malformed; does it end with a line break?"))
        }
        _ => Ok(()),
    };
    check(AmazonS3ConfigKey::AccessKeyId, "AWS_ACCESS_KEY_ID", is_token)?;
    check(AmazonS3ConfigKey::Token, "AWS_SESSION_TOKEN", is_token)?;
    check(AmazonS3ConfigKey::Region, "AWS_REGION", is_label)?;
    check(AmazonS3ConfigKey::Endpoint, "AWS_ENDPOINT_URL", is_endpoint)?;
    check(AmazonS3ConfigKey::S3Endpoint, "AWS_ENDPOINT_URL_S3", is_endpoint)
}

pub(super) fn is_backup_of(cluster: &str, name: &str) -> bool {
    parse_name(name).is_some_and(|(of, _)| of == cluster)
}

/// The cluster and the time in the name of a scheduled backup. The time is as in `2026-12-26T12:00:00Z`.
pub(super) fn parse_name(name: &str) -> Option<(&str, String)> {
    let (cluster, time) = name.strip_suffix(SUFFIX)?.rsplit_once('-')?;
    let (day, second) = time.split_once('T')?;
    if (day.len(), second.len()) != (8, 6)
        || !day.bytes().chain(second.bytes()).all(|byte| byte.is_ascii_digit())
    {
        return None;
    }
    let date = [&day[..4], &day[4..6], &day[6..]].join("-");
    Some((cluster, format!("{date}T{}Z", [&second[..2], &second[2..4], &second[4..]].join(":"))))
}

#[cfg(test)]
mod tests {
    use futures_util::stream;

    use super::*;

    const HOUR: u64 = 3_600_000;

    #[test]
    fn a_backup_of_twice_its_estimate_fits_into_the_parts_of_s3() {
        assert_eq!(part_bytes(0), MIN_PART_BYTES);
        for size in [100_u64 << 30, 161 << 30, 2 << 40] {
            assert!((2 * size).div_ceil(part_bytes(size) as u64) <= 10_001, "{size}");
        }
    }

    #[tokio::test]
    async fn only_complete_backups_appear_and_only_old_ones_of_this_cluster_go() {
        let folder = tempfile::tempdir().expect("a folder");
        let settings = toml::from_str(&format!("destination = {:?}", folder.path())).expect("a section");
        let destination = Destination::open(&settings, "main").expect("it opens");
        let others = ["main-eu-19700101T000000Z.backup", "main-20990101T000000Z.backup", "main-old.backup"];
        others.iter().for_each(|name| std::fs::write(folder.path().join(name), "x").expect("written"));
        for hour in 1..=3 {
            let chunks = stream::iter([Ok(Bytes::from("whole"))]);
            destination.put(&destination.name(hour * HOUR), 0, chunks).await.expect("stored");
        }
        let cut = stream::iter([Ok(Bytes::from("half")), Err("the node broke".into())]);
        assert!(destination.put(&destination.name(4 * HOUR), 0, cut).await.is_err());
        for backup in destination.outdated(&destination.name(3 * HOUR), 2).await.expect("listed") {
            destination.delete(&backup).await.expect("pruned");
        }
        let entries = std::fs::read_dir(folder.path()).expect("listed");
        let mut names: Vec<_> = entries.map(|entry| entry.expect("an entry").file_name()).collect();
        names.sort();
        let kept =
            ["main-19700101T020000Z.backup", "main-19700101T030000Z.backup", others[1], others[0], others[2]];
        assert_eq!(names, kept);
    }
}
