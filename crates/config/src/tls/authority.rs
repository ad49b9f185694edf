//! A certificate authority for one cluster, and the certificates of its nodes.

use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use super::node_name;

const DAY: Duration = Duration::from_secs(24 * 3_600);
const AUTHORITY_DAYS: u32 = 3_650;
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
    days: u32,
) -> Result<CertificateParams, rcgen::Error> {
    let mut parameters = CertificateParams::new(names)?;
    parameters.distinguished_name.push(DnType::CommonName, common_name);
    let now = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_millis(now_ms);
    // Clocks differ.
    (parameters.not_before, parameters.not_after) = (now - DAY, now + DAY * days);
    Ok(parameters)
}

pub fn new_authority(cluster: &str, now_ms: u64) -> Result<Issued, rcgen::Error> {
    let mut parameters = parameters(format!("{AUTHORITY_OF}{cluster}"), Vec::new(), now_ms, AUTHORITY_DAYS)?;
    parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let key = KeyPair::generate()?;
    Ok(Issued { certificate: parameters.self_signed(&key)?.pem(), key: key.serialize_pem() })
}

/// The cluster that [`new_authority`] has made a certificate for.
pub fn cluster_of(certificate: &str) -> Option<String> {
    let subject = super::material::subject_of(&CertificateDer::from_pem_slice(certificate.as_bytes()).ok()?)?;
    subject.strip_prefix(AUTHORITY_OF).map(str::to_owned)
}

/// For a node that clients reach under `hosts`.
pub fn issue(
    authority: &Issued,
    (cluster, node_id): (&str, u64),
    hosts: &[String],
    now_ms: u64,
    days: u32,
) -> Result<Issued, rcgen::Error> {
    let issuer = Issuer::from_ca_cert_pem(&authority.certificate, KeyPair::from_pem(&authority.key)?)?;
    let names = [node_name(cluster, node_id)].into_iter().chain(hosts.iter().cloned()).collect();
    let mut parameters = parameters(format!("Quorate node {node_id}"), names, now_ms, days)?;
    parameters.is_ca = IsCa::ExplicitNoCa;
    parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    parameters.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    parameters.use_authority_key_identifier_extension = true;
    let key = KeyPair::generate()?;
    Ok(Issued { certificate: parameters.signed_by(&key, &issuer)?.pem(), key: key.serialize_pem() })
}
