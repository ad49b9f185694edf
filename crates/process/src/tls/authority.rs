//! A certificate authority for one cluster, and the certificates of its nodes.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256,
};
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use super::material::{parse, pem_blocks, validity_ms};
use super::{node_name, verify};

const DAY: Duration = Duration::from_secs(24 * 3_600);
const AUTHORITY_LIFETIME: Duration = DAY.saturating_mul(3_650);
const AUTHORITY_OF: &str = "Quorate CA of ";

/// A certificate and its private key, in PEM.
pub struct Issued {
    pub certificate: String,
    pub key: String,
}

fn parameters(
    common_name: String,
    names: Vec<String>,
    now_ms: u64,
    lifetime: Duration,
) -> Result<CertificateParams, rcgen::Error> {
    let mut parameters = CertificateParams::new(names)?;
    parameters.distinguished_name.push(DnType::CommonName, common_name);
    let now = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_millis(now_ms);
    // Clocks differ.
    (parameters.not_before, parameters.not_after) = (now - DAY, now + lifetime);
    Ok(parameters)
}

/// P-256, because Envoy accepts no other curve.
fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
}

pub fn new_authority(cluster: &str, now_ms: u64) -> Result<Issued, rcgen::Error> {
    let mut parameters =
        parameters(format!("{AUTHORITY_OF}{cluster}"), Vec::new(), now_ms, AUTHORITY_LIFETIME)?;
    parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let key = new_key()?;
    Ok(Issued { certificate: parameters.self_signed(&key)?.pem(), key: key.serialize_pem() })
}

/// The cluster that [`new_authority`] has made a certificate for.
pub fn cluster_of(certificate: &str) -> Option<String> {
    let subject = super::material::subject_of(&CertificateDer::from_pem_slice(certificate.as_bytes()).ok()?)?;
    subject.strip_prefix(AUTHORITY_OF).map(str::to_owned)
}

/// For a node that clients reach under `hosts`. Without `days` it lasts as long as the authority. Fails if peers would refuse the result.
pub fn issue(
    authority: &Issued,
    (cluster, node_id): (&str, u64),
    hosts: &[String],
    now_ms: u64,
    days: Option<u32>,
) -> Result<Issued, Box<dyn Error>> {
    let ca_key =
        KeyPair::from_pem(&authority.key).map_err(|_| "ca.key is not an unencrypted PKCS #8 key in PEM")?;
    let bundle = decode(&authority.certificate)?;
    let signer = signer(&bundle, &ca_key, now_ms)?;
    let issuer = Issuer::from_ca_cert_der(signer, ca_key)?;
    let names = [node_name(cluster, node_id)].into_iter().chain(hosts.iter().cloned()).collect();
    let [_, end_ms] = validity_ms(signer).ok_or("ca.pem has no expiry")?;
    let lifetime = days.map_or(Duration::from_millis(end_ms.saturating_sub(now_ms)), |days| DAY * days);
    let mut parameters = parameters(format!("Quorate node {node_id}"), names, now_ms, lifetime)?;
    parameters.is_ca = IsCa::ExplicitNoCa;
    parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    parameters.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    parameters.use_authority_key_identifier_extension = true;
    let key = new_key()?;
    let mut certificate = parameters.signed_by(&key, &issuer)?.pem();
    if !verify::is_root(signer) {
        // Clients may trust the root alone.
        let blocks = pem_blocks(&authority.certificate).zip(&bundle);
        certificate.extend(blocks.filter(|(_, der)| !verify::is_root(der)).map(|(pem, _)| pem));
    }
    let mut roots = RootCertStore::empty();
    roots.add(signer.clone())?;
    verify::for_peers(&decode(&certificate)?, Arc::new(roots), &node_name(cluster, node_id), now_ms)
        .map_err(|defect| format!("the new certificate {defect}"))?;
    Ok(Issued { certificate, key: key.serialize_pem() })
}

fn decode(pem: &str) -> Result<Vec<CertificateDer<'static>>, &'static str> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>().map_err(|_| "ca.pem is not PEM")
}

/// The newest certificate of `key` in a bundle, if it may sign. rustls checks none of this of a trust anchor, but
/// OpenSSL and browsers do.
fn signer<'a>(
    bundle: &'a [CertificateDer<'static>],
    key: &KeyPair,
    now_ms: u64,
) -> Result<&'a CertificateDer<'static>, String> {
    let (der, parsed) = bundle
        .iter()
        .filter_map(|der| Some((der, parse(der)?)))
        .filter(|(_, parsed)| *parsed.public_key().subject_public_key.data == *key.public_key_raw())
        .max_by_key(|(_, parsed)| parsed.validity().not_after)
        .ok_or("ca.key goes with no certificate in ca.pem")?;
    // X.509 version 1 has no extensions.
    let is_ca = parsed.is_ca() || parsed.extensions().is_empty();
    if !is_ca || matches!(parsed.key_usage(), Ok(Some(usage)) if !usage.value.key_cert_sign()) {
        return Err("ca.pem is not a CA: it needs CA:TRUE and the key usage keyCertSign".to_owned());
    }
    verify::in_date(der, now_ms).map_err(|defect| format!("ca.pem {defect}"))?;
    Ok(der)
}
