//! Checks certificates as the other end of a connection would. Each error reads after the name of the file.

use std::sync::Arc;
use std::time::Duration;

use quorate_describe::utc;
use rustls::client::danger::ServerCertVerifier as _;
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, RootCertStore};

use super::material::{parse, provider, validity_ms};

/// Whether peers that trust `roots` accept the chain, both from a server and from a client.
pub(super) fn for_peers(
    chain: &[CertificateDer<'_>],
    roots: Arc<RootCertStore>,
    name: &str,
    now_ms: u64,
) -> Result<(), String> {
    let (leaf, intermediates) = (&chain[0], &chain[1..]);
    let now = UnixTime::since_unix_epoch(Duration::from_millis(now_ms));
    let name = ServerName::try_from(name).map_err(|_| format!("needs {name}, which is not a DNS name"))?;
    let server = WebPkiServerVerifier::builder_with_provider(Arc::clone(&roots), provider()).build();
    let client = WebPkiClientVerifier::builder_with_provider(roots, provider()).build();
    let (Ok(server), Ok(client)) = (server, client) else { return Err("has no trusted CA".to_owned()) };
    in_date(leaf, now_ms)?;
    server
        .verify_server_cert(leaf, intermediates, &name, &[], now)
        .map_err(|error| explain(&error, chain, "serverAuth"))?;
    client
        .verify_client_cert(leaf, intermediates, now)
        .map_err(|error| explain(&error, chain, "clientAuth"))?;
    Ok(())
}

/// The checks that need no trust store: that of a client is unknown.
pub(super) fn for_clients(chain: &[CertificateDer<'_>], now_ms: u64) -> Result<(), String> {
    in_date(&chain[0], now_ms)?;
    let current: Vec<_> = chain.iter().filter(|der| in_date(der, now_ms).is_ok()).cloned().collect();
    if intermediate_of(&chain[0], chain).is_some() && intermediate_of(&chain[0], &current).is_none() {
        return Err(STALE_INTERMEDIATE.to_owned());
    }
    let may_serve = parse(&chain[0]).and_then(|leaf| {
        leaf.extended_key_usage().ok()?.map(|usage| usage.value.server_auth || usage.value.any)
    });
    if may_serve == Some(false) { Err(lacks("serverAuth")) } else { Ok(()) }
}

pub(super) fn names(leaf: &CertificateDer<'_>, host: &str) -> bool {
    match (ParsedCertificate::try_from(leaf), ServerName::try_from(host.trim_matches(['[', ']']))) {
        (Ok(leaf), Ok(name)) => verify_server_name(&leaf, &name).is_ok(),
        _ => false,
    }
}

pub(super) fn in_date(der: &CertificateDer<'_>, now_ms: u64) -> Result<(), String> {
    match validity_ms(der) {
        Some([start_ms, _]) if now_ms < start_ms => Err(format!("is not valid before {}", utc(start_ms))),
        Some([_, end_ms]) if now_ms >= end_ms => Err(format!("expired at {}: replace the file", utc(end_ms))),
        _ => Ok(()),
    }
}

/// The issuer of `leaf` within `chain`, unless that is a root.
pub(super) fn intermediate_of<'a, 'der>(
    leaf: &CertificateDer<'_>,
    chain: &'a [CertificateDer<'der>],
) -> Option<&'a CertificateDer<'der>> {
    let leaf = parse(leaf)?;
    let is_issuer = |der| parse(der).is_some_and(|it| it.subject().as_raw() == leaf.issuer().as_raw());
    chain.iter().find(|&der| is_issuer(der) && !is_root(der))
}

pub(super) fn is_root(der: &CertificateDer<'_>) -> bool {
    parse(der).is_some_and(|it| it.subject() == it.issuer())
}

const STALE_INTERMEDIATE: &str = "has an intermediate certificate that is expired or not yet valid";

fn lacks(usage: &str) -> String {
    format!("lacks the extended key usage {usage}")
}

/// Leaves out the current time, which rustls would quote, so that one defect keeps one text.
fn explain(error: &rustls::Error, chain: &[CertificateDer<'_>], usage: &str) -> String {
    let rustls::Error::InvalidCertificate(error) = error else { return format!("is refused: {error}") };
    let issuer = chain.last().and_then(parse).map(|last| last.issuer().to_string()).unwrap_or_default();
    match error {
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => lacks(usage),
        CertificateError::ExpiredContext { .. } | CertificateError::NotValidYetContext { .. } => {
            STALE_INTERMEDIATE.to_owned()
        }
        CertificateError::UnknownIssuer => format!(
            "is issued by {issuer:?}, which is not in tls.ca: an intermediate certificate is missing, or it is of \
             another CA"
        ),
        CertificateError::BadSignature => format!("is signed by another CA than the {issuer:?} in tls.ca"),
        other => format!("is refused: {other}"),
    }
}
