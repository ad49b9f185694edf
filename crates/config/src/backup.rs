//! The section `[backup]`: where scheduled backups go, how often, and how many are kept.

use std::ops::RangeInclusive;
use std::path::Path;

use serde::Deserialize;

/// From a second to a year.
const INTERVAL_MS: RangeInclusive<u64> = 1_000..=366 * 24 * 3_600_000;

/// A schedule of backups.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BackupSettings {
    /// A folder, or `s3://BUCKET/PREFIX`.
    pub destination: String,
    /// Milliseconds between two backups.
    #[serde(default = "default_interval_ms")]
    pub interval_ms: u64,
    /// So many of the newest are kept.
    #[serde(default = "default_keep")]
    pub keep: usize,
    /// The URL of an S3-compatible server; by default that of AWS.
    pub s3_endpoint: Option<String>,
    /// By default `AWS_REGION`, or us-east-1.
    pub s3_region: Option<String>,
    /// Whether uploads carry SHA-256 checksums, as Object Lock requires.
    #[serde(default)]
    pub s3_checksum: bool,
    /// Whether backups leave out the events that the archive has.
    #[serde(default)]
    pub omit_archived: bool,
}

fn default_interval_ms() -> u64 {
    3_600_000
}

fn default_keep() -> usize {
    24
}

impl BackupSettings {
    /// The bucket and the prefix of the keys; `None` for a folder.
    pub fn bucket(&self) -> Option<(&str, &str)> {
        let rest = self.destination.strip_prefix("s3://")?;
        Some(rest.split_once('/').unwrap_or((rest, "")))
    }

    /// Keys with what is wrong about them.
    pub(super) fn problems(&self, data_dir: &Path) -> Vec<(String, String)> {
        let Self { destination, interval_ms, keep, s3_endpoint, s3_region, s3_checksum, omit_archived: _ } =
            self;
        let mut problems = Vec::new();
        let mut add = |key: &str, problem: String| problems.push((format!("backup.{key}"), problem));
        let is_folder = self.bucket().is_none();
        if destination.is_empty()
            || (is_folder && (destination.contains("://") || destination.starts_with("s3:")))
        {
            add("destination", format!("is {destination:?}; use a folder, or s3://BUCKET/PREFIX"));
        } else if is_folder && data_dir != Path::new("") && Path::new(destination).starts_with(data_dir) {
            add("destination", "lies within data_dir and would be lost with it; use another disk".to_owned());
        }
        if !INTERVAL_MS.contains(interval_ms) {
            let (least, most) = (INTERVAL_MS.start(), INTERVAL_MS.end());
            add(
                "interval_ms",
                format!("is {interval_ms}; use a number of milliseconds from {least} to {most}"),
            );
        }
        if *keep == 0 {
            add("keep", "is 0; keep at least one backup".to_owned());
        }
        for (key, is_set) in [
            ("s3_endpoint", s3_endpoint.is_some()),
            ("s3_region", s3_region.is_some()),
            ("s3_checksum", *s3_checksum),
        ] {
            if is_folder && is_set {
                add(key, "is set, but the destination is not like s3://BUCKET/PREFIX".to_owned());
            }
        }
        if let Some((bucket, prefix)) = self.bucket() {
            let is_bad = |part: &str| matches!(part, "" | "." | "..") || part.contains(char::is_control);
            let prefix = prefix.strip_suffix('/').unwrap_or(prefix);
            if !is_label(bucket) || (!prefix.is_empty() && prefix.split('/').any(is_bad)) {
                add(
                    "destination",
                    format!("is {destination:?}; use a bucket's name, and a prefix without empty parts"),
                );
            }
        }
        if let Some(endpoint) = s3_endpoint.as_ref().filter(|url| !is_endpoint(url)) {
            add("s3_endpoint", format!("is {endpoint:?}; use a URL like https://HOST or http://HOST:PORT"));
        }
        if let Some(region) = s3_region.as_ref().filter(|region| !is_label(region)) {
            add("s3_region", format!("is {region:?}; use a name like eu-central-1"));
        }
        problems
    }
}

/// Whether it can stand in a host name and in a header. The S3 client panics on what cannot.
pub fn is_label(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
}

/// Whether both URL parsers of the S3 client take it.
pub fn is_endpoint(url: &str) -> bool {
    let is_base = |url: reqwest::Url| {
        matches!(url.scheme(), "http" | "https") && url.query().is_none() && url.fragment().is_none()
    };
    url.parse::<tonic::transport::Uri>().is_ok_and(|uri| uri.scheme().is_some())
        && url.parse().is_ok_and(is_base)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn faulted(section: &str) -> Vec<String> {
        let settings: BackupSettings = toml::from_str(&section.replace("; ", "\n")).expect("a section");
        settings.problems(Path::new("/data")).into_iter().map(|(key, _)| key).collect()
    }

    #[test]
    fn each_bad_value_is_named_by_its_key() {
        for good in
            ["destination = '/database'", "destination = 's3://b'; s3_endpoint = 'https://s3.example'"]
        {
            assert_eq!(faulted(good), [""; 0]);
        }
        for bad in
            ["", "s3:/b", "s3://", "s3:///x", "s3://my vault/x", "s3://b//x", "gs://bucket", "/data/backups"]
        {
            assert_eq!(faulted(&format!("destination = '{bad}'")), ["backup.destination"], "{bad}");
        }
        assert_eq!(
            faulted("destination = 'b'; interval_ms = 60; keep = 0; s3_region = 'x'"),
            ["backup.interval_ms", "backup.keep", "backup.s3_region"]
        );
        for bad in ["host:9000", "http://host:9000 ", "http://host:90000", "http://"] {
            assert_eq!(
                faulted(&format!("destination = 's3://b/p'; s3_endpoint = '{bad}'")),
                ["backup.s3_endpoint"]
            );
        }
    }
}
