//! The sections `[[channels]]`: where notifications of alerts go.
//!
//! Only their shape is checked here. A node reads and checks secrets when it starts, so that the offline verbs need none.

use std::fmt;
use std::path::{Path, PathBuf};

use rustls::pki_types::DnsName;
use serde::Deserialize;

use super::backup::is_label;
use super::check::host_and_port;
use super::is_loopback;

const MAX_CHANNELS: usize = 256;

/// A value that is never printed.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub(crate) struct Secret(String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<secret>")
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ChannelKind {
    Webhook,
    Slack,
    Email,
    PagerDuty,
}

impl ChannelKind {
    pub fn name(self) -> &'static str {
        match self {
            Self::Webhook => "webhook",
            Self::Slack => "slack",
            Self::Email => "email",
            Self::PagerDuty => "pagerduty",
        }
    }

    /// Its required and its optional keys, besides those of every kind.
    fn keys(self) -> (&'static [&'static str], &'static [&'static str]) {
        match self {
            Self::Webhook => (&["url", "secret"], &["group"]),
            Self::Slack => (&["url"], &["group"]),
            Self::Email => (
                &["server", "from", "to"],
                &["tls", "hello_name", "username", "password", "group", "to_label", "to_domains"],
            ),
            Self::PagerDuty => (&["routing_key"], &["url"]),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SmtpTls {
    #[default]
    StartTls,
    Implicit,
    Off,
}

/// One channel; docs/reference/channels.md describes the keys.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChannelSettings {
    pub name: String,
    pub kind: ChannelKind,
    pub scopes: Option<Vec<String>>,
    pub ca: Option<PathBuf>,
    #[serde(default = "default_timeout_ms")]
    pub timeout_ms: u64,
    #[serde(default = "default_retry_ms")]
    pub retry_ms: u64,
    pub group: Option<bool>,
    url: Option<Secret>,
    url_file: Option<PathBuf>,
    secret: Option<Secret>,
    secret_file: Option<PathBuf>,
    routing_key: Option<Secret>,
    routing_key_file: Option<PathBuf>,
    server: Option<String>,
    pub tls: Option<SmtpTls>,
    pub hello_name: Option<String>,
    pub username: Option<String>,
    password: Option<Secret>,
    password_file: Option<PathBuf>,
    #[serde(default)]
    pub from: String,
    #[serde(default)]
    pub to: Vec<String>,
    pub to_label: Option<String>,
    #[serde(default)]
    pub to_domains: Vec<String>,
}

fn default_timeout_ms() -> u64 {
    10_000
}

fn default_retry_ms() -> u64 {
    1_000
}

impl ChannelSettings {
    /// Makes paths relative to the directory of the configuration.
    pub(super) fn resolve(&mut self, directory: &Path) {
        let Self { ca, url_file, secret_file, routing_key_file, password_file, .. } = self;
        for path in [ca, url_file, secret_file, routing_key_file, password_file].into_iter().flatten() {
            *path = directory.join(&*path);
        }
    }

    fn secrets(&self) -> [(&'static str, &Option<Secret>, &Option<PathBuf>); 4] {
        [
            ("url", &self.url, &self.url_file),
            ("secret", &self.secret, &self.secret_file),
            ("routing_key", &self.routing_key, &self.routing_key_file),
            ("password", &self.password, &self.password_file),
        ]
    }

    /// The value of `KEY`, or the content of `KEY_file`.
    pub fn reveal(&self, key: &str) -> Result<Option<String>, String> {
        let value = match self.secrets().into_iter().find(|(name, ..)| *name == key) {
            Some((_, Some(secret), _)) => secret.0.clone(),
            Some((_, _, Some(path))) => {
                // Without the path, which may be the secret under the wrong key.
                let text = super::source::read(path).map_err(|error| format!("read {key}_file: {error}"))?;
                text.trim_end_matches(['\r', '\n']).to_owned()
            }
            _ => return Ok(None),
        };
        if value.trim().is_empty() { Err(format!("{key} is empty")) } else { Ok(Some(value)) }
    }

    /// The host and port of the SMTP server.
    pub fn server(&self) -> Option<(&str, u16)> {
        let (host, port) = host_and_port(self.server.as_deref()?)?;
        (port != 0).then_some((host.trim_matches(['[', ']']), port))
    }

    fn check_labelled_recipients(&self, check: &mut impl FnMut(bool, &str, &str)) {
        check(
            self.to_label.is_some() == self.to_domains.is_empty(),
            "to_label",
            "and to_domains go together; give both, or neither",
        );
        check(
            self.to_domains.iter().any(|domain| DnsName::try_from(domain.as_str()).is_err()),
            "to_domains",
            "must list whole domains, such as example.com",
        );
        check(
            self.to_label.is_some() && self.group == Some(true),
            "group",
            "cannot be combined with to_label, because a group would show one user's alerts to another",
        );
    }

    fn check(&self, mut check: impl FnMut(bool, &str, &str)) {
        check(
            !is_label(&self.name) || self.name.len() > 63,
            "name",
            "must be 1 to 63 letters, digits, '-', '.' and '_'",
        );
        check(
            self.scopes.as_ref().is_some_and(Vec::is_empty),
            "scopes",
            "is empty; name a scope, or leave it out",
        );
        check(!(100..=120_000).contains(&self.timeout_ms), "timeout_ms", "must be from 100 to 120000");
        check(!(10..=60_000).contains(&self.retry_ms), "retry_ms", "must be from 10 to 60000");
        check(
            self.hello_name.as_deref().is_some_and(|name| DnsName::try_from(name).is_err()),
            "hello_name",
            "must be a host name, such as q1.example.com",
        );
        self.check_labelled_recipients(&mut check);
        let mut given = vec![
            ("group", self.group.is_some()),
            ("server", self.server.is_some()),
            ("tls", self.tls.is_some()),
            ("hello_name", self.hello_name.is_some()),
            ("username", self.username.is_some()),
            ("from", !self.from.is_empty()),
            ("to", !self.to.is_empty()),
            ("to_label", self.to_label.is_some()),
            ("to_domains", !self.to_domains.is_empty()),
        ];
        for (key, value, file) in self.secrets() {
            check(value.is_some() && file.is_some(), key, &format!("and {key}_file are both set; keep one"));
            given.push((key, value.is_some() || file.is_some()));
        }
        let has_password = given.contains(&("password", true));
        check(
            self.username.is_some() != has_password,
            "username",
            "and password go together; give both, or neither",
        );
        let (kind, (required, optional)) = (self.kind.name(), self.kind.keys());
        for (key, is_given) in given {
            if required.contains(&key) {
                check(!is_given, key, &format!("is missing; the kind {kind} needs it"));
            } else if !optional.contains(&key) {
                check(is_given, key, &format!("does not apply to the kind {kind}"));
            }
        }
        if let Some(server) = &self.server {
            check(self.server().is_none(), "server", "must be host:port, such as smtp.example.com:587");
            check(
                self.tls == Some(SmtpTls::Off) && !is_loopback(server),
                "tls",
                "may be \"off\" on loopback only",
            );
        }
    }
}

/// Keys with what is wrong about them.
pub(super) fn problems(channels: &[ChannelSettings]) -> Vec<(String, String)> {
    if channels.len() > MAX_CHANNELS {
        return vec![("channels".to_owned(), format!("has more than {MAX_CHANNELS} entries"))];
    }
    let mut problems = Vec::new();
    for (at, channel) in channels.iter().enumerate() {
        let mut check = |is_wrong: bool, key: &str, problem: &str| {
            problems.extend(is_wrong.then(|| (format!("channels[{at}].{key}"), problem.to_owned())));
        };
        check(
            channels[..at].iter().any(|other| other.name == channel.name),
            "name",
            "is that of another channel",
        );
        channel.check(check);
    }
    problems
}

/// Explains a parse error. In a file with channels it quotes neither the line nor the value: they may be secret.
pub(super) fn explain(text: &str, error: &toml::de::Error) -> String {
    if !text.to_lowercase().contains("channel") {
        return super::source::explain(error);
    }
    let mut unquoted = error.clone();
    unquoted.set_input(None);
    let problem = match error.message().rsplit_once(", expected ") {
        Some((found, expected)) if !found.starts_with("unknown field") => format!("expected {expected}"),
        _ => super::source::explain(&unquoted),
    };
    match error.span().and_then(|span| text.get(..span.start)) {
        Some(before) => format!("line {}: {problem}", before.split('\n').count()),
        None => problem,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(keys: &str) -> Result<ChannelSettings, String> {
        let text = format!("name = 'channel'; {keys}").replace("; ", "\n");
        toml::from_str(&text).map_err(|error| explain(&text, &error))
    }

    #[test]
    fn each_mistake_is_named_by_its_key() {
        for (keys, expected) in [
            ("kind = 'slack'; url_file = 'f'", ""),
            ("kind = 'email'; server = 'm:25'; from = 'f'; to = ['t']; to_label = 'email'", "to_label"),
            (
                "kind = 'email'; server = 'm:25'; from = 'f'; to = ['t']; to_label = 'email'; group = true; \
                 to_domains = ['@example.com']",
                "to_domains group",
            ),
            ("kind = 'webhook'; url = 'u'; url_file = 'f'", "url secret"),
            ("kind = 'pagerduty'; routing_key = 'k'; group = true; retry_ms = 0", "retry_ms group"),
            (
                "kind = 'email'; server = 'mail.example:25'; tls = 'off'; password = 'p'",
                "username from to tls",
            ),
        ] {
            let found = problems(&[parsed(keys).unwrap()]);
            let found: Vec<_> = found.iter().map(|(key, _)| key.trim_start_matches("channels[0].")).collect();
            assert_eq!(found.join(" "), expected);
        }
        let twice = vec![parsed("kind = 'slack'; url = 'u'").unwrap(); 2];
        assert_eq!(problems(&twice)[0].0, "channels[1].name");
    }

    #[test]
    fn a_secret_is_not_printed_even_from_a_line_that_does_not_parse() {
        assert!(!format!("{:?}", parsed("kind = 'slack'; url = '31415'").unwrap()).contains("31415"));
        for line in ["pasword = '31415'", "password = 31415", "password = '31415", "to = '31415'"] {
            let error = parsed(&format!("kind = 'email'; {line}")).unwrap_err();
            assert!(error.starts_with("line 3") && !error.contains("31415"), "{error}");
        }
    }
}
