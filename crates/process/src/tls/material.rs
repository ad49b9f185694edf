//! From PEM files to what rustls needs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_describe::utc;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::FromDer;

use super::{TlsMode, TlsSettings, node_in, node_name, verify};

const NOTICE_MS: u64 = 30 * 24 * 3_600_000;

/// The content of each file, by its key in `[tls]`.
#[derive(Clone, PartialEq)]
pub(super) struct Files(BTreeMap<&'static str, Vec<u8>>);

impl Files {
    pub(super) fn read(settings: &TlsSettings) -> Result<Self, String> {
        let paths = [
            ("certificate", Some(&settings.certificate)),
            ("key", Some(&settings.key)),
            ("ca", settings.ca.as_ref()),
            ("public_certificate", settings.public_certificate.as_ref()),
            ("public_key", settings.public_key.as_ref()),
            ("client_ca", settings.client_ca.as_ref()),
        ];
        let read = paths.into_iter().filter_map(|(key, path)| Some((key, path?))).map(|(key, path)| {
            let bytes = std::fs::read(path)
                .map_err(|error| format!("read tls.{key} ({}): {error}", path.display()))?;
            Ok((key, bytes))
        });
        read.collect::<Result<_, String>>().map(Self)
    }

    /// These files, with the authorities of `other` added to `ca`.
    pub(super) fn also_trusting(&self, other: &Self) -> Self {
        let mut files = self.clone();
        if let Some((own, more)) = files.0.get_mut("ca").zip(other.0.get("ca")) {
            let both = String::from_utf8_lossy(&[own.as_slice(), more].concat()).into_owned();
            *own = pem_blocks(&both).collect::<BTreeSet<_>>().into_iter().collect::<String>().into_bytes();
        }
        files
    }

    fn certificates(&self, key: &str) -> Result<Vec<CertificateDer<'static>>, String> {
        let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&self.0[key]).collect();
        let all = all.ok().filter(|all| !all.is_empty() && all.iter().all(|der| parse(der).is_some()));
        all.ok_or_else(|| format!("tls.{key} is not a certificate in PEM"))
    }

    /// The error of the parser is left out: it may quote the key.
    fn private_key(&self, key: &str) -> Result<PrivateKeyDer<'static>, String> {
        PrivateKeyDer::from_pem_slice(&self.0[key])
            .map_err(|_| format!("tls.{key} is not an unencrypted private key in PEM"))
    }

    fn roots(&self, key: &str) -> Result<Arc<RootCertStore>, String> {
        let mut roots = RootCertStore::empty();
        for certificate in self.certificates(key)? {
            roots.add(certificate).map_err(|error| format!("tls.{key}: {error}"))?;
        }
        Ok(Arc::new(roots))
    }

    fn verifier(&self, key: &str, is_required: bool) -> Result<Arc<dyn ClientCertVerifier>, String> {
        if !self.0.contains_key(key) {
            return Ok(WebPkiClientVerifier::no_client_auth());
        }
        let builder = WebPkiClientVerifier::builder_with_provider(self.roots(key)?, provider());
        let builder = if is_required { builder } else { builder.allow_unauthenticated() };
        builder.build().map_err(|error| format!("tls.{key}: {error}"))
    }

    fn server(
        &self,
        [certificate, key]: [&str; 2],
        verifier: Arc<dyn ClientCertVerifier>,
        protocol: &[u8],
    ) -> Result<Arc<ServerConfig>, String> {
        let mut config = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .expect("ring has them")
            .with_client_cert_verifier(verifier)
            .with_single_cert(self.certificates(certificate)?, self.private_key(key)?)
            .map_err(|error| format!("tls.{key} does not go with tls.{certificate}: {error}"))?;
        config.alpn_protocols = vec![protocol.to_vec()];
        // A resumed session would outlive the client certificate that began it.
        (config.session_storage, config.send_tls13_tickets) = (Arc::new(NoServerSessionStorage {}), 0);
        Ok(Arc::new(config))
    }
}

#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange, but aws-lc is a second C library to build"
)]
pub fn provider() -> Arc<rustls::crypto::CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

pub(super) fn parse<'a>(der: &'a CertificateDer<'_>) -> Option<X509Certificate<'a>> {
    X509Certificate::from_der(der).ok().map(|(_, certificate)| certificate)
}

/// Each certificate of a bundle, as PEM that ends with a line break.
pub(super) fn pem_blocks(bundle: &str) -> impl Iterator<Item = String> {
    let blocks = bundle.split_inclusive("-----END CERTIFICATE-----");
    blocks.filter_map(|block| Some(format!("{}\n", &block[block.find("-----BEGIN CERTIFICATE-----")?..])))
}

/// The start and the end of a certificate's validity.
pub(super) fn validity_ms(der: &CertificateDer<'_>) -> Option<[u64; 2]> {
    let validity = parse(der)?.validity().clone();
    Some(
        [validity.not_before, validity.not_after]
            .map(|time| u64::try_from(time.timestamp()).unwrap_or(0) * 1_000),
    )
}

/// The common name of a certificate's subject.
pub(super) fn subject_of(der: &CertificateDer<'_>) -> Option<Arc<str>> {
    parse(der)?.subject().iter_common_name().next()?.as_str().ok().map(Arc::from)
}

/// The node of a cluster that a certificate is bound to.
pub(super) fn node_of(der: &CertificateDer<'_>, cluster: &str) -> Option<u64> {
    let certificate = parse(der)?;
    certificate.subject_alternative_name().ok()??.value.general_names.iter().find_map(|name| match name {
        GeneralName::DNSName(name) => node_in(name, cluster),
        _ => None,
    })
}

/// When a certificate is valid.
pub(super) struct Lifetime {
    key: &'static str,
    start_ms: u64,
    pub(super) end_ms: u64,
}

impl Lifetime {
    fn of(key: &'static str, der: &CertificateDer<'_>) -> Option<Self> {
        let [start_ms, end_ms] = validity_ms(der)?;
        Some(Self { key, start_ms, end_ms })
    }

    /// A short-lived certificate is renewed late by design, so it gets less notice.
    pub(super) fn problem(&self, now_ms: u64) -> Option<String> {
        let notice = NOTICE_MS.min(self.end_ms.saturating_sub(self.start_ms) / 4);
        let verb = if now_ms >= self.end_ms { "expired" } else { "expires" };
        (now_ms + notice >= self.end_ms)
            .then(|| format!("tls.{} {verb} at {}: replace the file", self.key, utc(self.end_ms)))
    }
}

pub(super) struct Material {
    pub(super) files: Files,
    node_name: String,
    /// The key of the certificate that clients are shown, if any.
    shown: Option<&'static str>,
    pub(super) grpc: Arc<ServerConfig>,
    pub(super) http: Arc<ServerConfig>,
    /// To accept and to dial; `None` when nodes speak plaintext.
    pub(super) peers: Option<(Arc<ServerConfig>, Arc<ClientConfig>)>,
    pub(super) lifetimes: Vec<Lifetime>,
}

impl Material {
    pub(super) fn new(
        files: Files,
        settings: &TlsSettings,
        cluster: &str,
        node_id: u64,
    ) -> Result<Self, String> {
        const OWN: [&str; 2] = ["certificate", "key"];
        let public = if settings.public_key.is_some() { ["public_certificate", "public_key"] } else { OWN };
        let clients = files.verifier("client_ca", settings.require_client_certificate)?;
        let grpc = files.server(public, Arc::clone(&clients), b"h2")?;
        let http = files.server(public, clients, b"http/1.1")?;
        let peers = || {
            let chain = files.certificates("certificate")?;
            if node_of(&chain[0], cluster) != Some(node_id) {
                let name = node_name(cluster, node_id);
                return Err(format!(
                    "tls.certificate is not that of this node: it needs the DNS name {name}"
                ));
            }
            let mut dial = ClientConfig::builder_with_provider(provider())
                .with_safe_default_protocol_versions()
                .expect("ring has them")
                .with_root_certificates(files.roots("ca")?)
                .with_client_auth_cert(chain, files.private_key("key")?)
                .map_err(|error| format!("tls.key does not go with tls.certificate: {error}"))?;
            dial.alpn_protocols = vec![b"h2".to_vec()];
            Ok((files.server(OWN, files.verifier("ca", true)?, b"h2")?, Arc::new(dial)))
        };
        let peers = (settings.peers != TlsMode::Off).then(peers).transpose()?;
        let mut lifetimes = Vec::new();
        for key in ["certificate", "public_certificate", "ca", "client_ca"]
            .into_iter()
            .filter(|key| files.0.contains_key(key))
        {
            let all = files.certificates(key)?;
            let all = all.iter().filter_map(|der| Lifetime::of(key, der));
            // A chain ends with its first expiry; of several authorities the newest goes on.
            lifetimes.extend(if key.ends_with("ca") {
                all.max_by_key(|it| it.end_ms)
            } else {
                all.min_by_key(|it| it.end_ms)
            });
        }
        let shown = (settings.clients != TlsMode::Off).then_some(public[0]);
        Ok(Self { files, node_name: node_name(cluster, node_id), shown, grpc, http, peers, lifetimes })
    }

    fn check_for_peers(&self, now_ms: u64) -> Result<(), String> {
        if self.peers.is_none() {
            return Ok(());
        }
        let (chain, roots) = (self.files.certificates("certificate")?, self.files.roots("ca")?);
        verify::for_peers(&chain, roots, &self.node_name, now_ms)
            .map_err(|defect| format!("tls.certificate {defect}"))
    }

    fn check_for_clients(&self, now_ms: u64) -> Result<(), String> {
        let Some(key) = self.shown else { return Ok(()) };
        verify::for_clients(&self.files.certificates(key)?, now_ms)
            .map_err(|defect| format!("tls.{key} {defect}"))
    }

    /// Why peers or clients would refuse it.
    pub(super) fn defects(&self, now_ms: u64) -> Vec<String> {
        let checks = [self.check_for_peers(now_ms), self.check_for_clients(now_ms)];
        let expired = self.lifetimes.iter().filter(|it| it.key.ends_with("ca") && it.end_ms <= now_ms);
        let mut defects: Vec<_> = checks.into_iter().filter_map(Result::err).collect();
        defects.extend(expired.filter_map(|authority| authority.problem(now_ms)));
        defects.dedup();
        defects
    }

    /// Fails if `old` was valid for the host at which clients reach the node, and this is not.
    pub(super) fn check_keeps_host(&self, old: &Self, client_address: &str) -> Result<(), String> {
        let (Some(key), Some((host, _))) = (self.shown, client_address.rsplit_once(':')) else {
            return Ok(());
        };
        let names_host = |it: &Self| it.files.certificates(key).map(|chain| verify::names(&chain[0], host));
        if names_host(old)? && !names_host(self)? {
            return Err(format!("tls.{key} lacks the host {host}, at which clients reach this node"));
        }
        Ok(())
    }

    /// Fails on a defect that `old` lacks. One that both have must not block the renewal of another file.
    pub(super) fn check_against(&self, old: &Self, is_alone: bool, now_ms: u64) -> Result<(), String> {
        let mut known = old.defects(now_ms);
        if is_alone && self.check_for_clients(now_ms).is_ok() {
            known.extend(self.check_for_peers(now_ms).err());
        }
        if let Some(defect) = self.defects(now_ms).into_iter().find(|defect| !known.contains(defect)) {
            return Err(defect);
        }
        let Some(key) = self.shown else { return Ok(()) };
        let (before, chain) = (old.files.certificates(key)?, self.files.certificates(key)?);
        match [&before, &chain].map(|within| verify::intermediate_of(&chain[0], within)) {
            [Some(_), None] => {
                Err(format!("tls.{key} lacks the intermediate certificate that it had before"))
            }
            _ => Ok(()),
        }
    }
}
