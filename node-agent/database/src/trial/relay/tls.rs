//! TLS between a relay and its clients. Each trial has a certificate authority of its own, which only its sandbox trusts. Its key is
//! forgotten once it has signed the relay's certificate.

use super::{RelayRefusals, Stream};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, SanType,
};
use rustls::ServerConfig;
use rustls_pki_types::PrivatePkcs8KeyDer;
use std::{
    fmt, io,
    net::IpAddr,
    sync::{Arc, OnceLock},
};
use tokio_rustls::TlsAcceptor;

/// Why a client left during or right after the handshake.
pub const DISTRUSTED: &str = "it does not accept the trial's TLS certificate: name the file of its certificate authority \
    under trial.ca_files (with --local: in the command or with --env), and the host that it connects to under trial.hosts";

/// Shared by the sessions of one trial. Until [`ClientTls::certify`] no TLS is offered.
#[derive(Clone, Default)]
pub struct ClientTls(Arc<OnceLock<(TlsAcceptor, String)>>);

impl fmt::Debug for ClientTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ClientTls").field(&self.is_offered()).finish()
    }
}

impl ClientTls {
    /// Makes a certificate for these host names and addresses, unless there is one. Returns that of its authority, as PEM.
    pub fn certify(&self, hosts: &[String]) -> io::Result<String> {
        let made = issue(hosts).map_err(io::Error::other)?;
        Ok(self.0.get_or_init(|| made).1.clone())
    }

    pub fn is_offered(&self) -> bool {
        self.0.get().is_some()
    }

    /// The handshake with a client that has asked for it.
    pub async fn accept(
        &self,
        client: Box<dyn Stream>,
        refused: &RelayRefusals,
    ) -> io::Result<Box<dyn Stream>> {
        let (acceptor, _) = self.0.get().ok_or_else(|| io::Error::other("TLS was not offered"))?;
        Ok(Box::new(acceptor.accept(client).await.inspect_err(|_| refused.note(DISTRUSTED))?))
    }
}

fn issue(hosts: &[String]) -> Result<(TlsAcceptor, String), Box<dyn std::error::Error + Send + Sync>> {
    let (authority_key, key) = (
        KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?,
        KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?,
    );
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    authority.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    authority.distinguished_name.push(DnType::CommonName, "Lockkeeper trial authority");
    let pem = authority.self_signed(&authority_key)?.pem();

    // A socket's directory is no name.
    let names = hosts.iter().filter(|host| host.is_ascii() && !host.is_empty() && !host.starts_with('/'));
    let mut server = CertificateParams::new(names.cloned().collect::<Vec<_>>())?;
    // The libpq of PostgreSQL 13 and 14 finds an address only among the DNS names.
    for address in hosts.iter().filter(|host| host.parse::<IpAddr>().is_ok()) {
        server.subject_alt_names.push(SanType::DnsName(address.as_str().try_into()?));
    }
    // Python verifies strictly, and wants this.
    server.use_authority_key_identifier_extension = true;
    server.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    server.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    // Older clients of MySQL read only the common name.
    server.distinguished_name.push(DnType::CommonName, hosts.first().map_or("localhost", String::as_str));
    let certificate = server.signed_by(&key, &Issuer::new(authority, authority_key))?;

    let config = ServerConfig::builder_with_provider(Arc::new(lockkeeper_agent::crypto_provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(
            vec![certificate.der().clone()],
            PrivatePkcs8KeyDer::from(key.serialize_der()).into(),
        )?;
    Ok((TlsAcceptor::from(Arc::new(config)), pem))
}
