//! TLS to a database's server. It is used whenever the server offers it, and verified if the cluster file names an authority.

use crate::{Answer, DatabaseCode, Refusal, shared::instance::Instance};
use lockkeeper_core::{cluster::DatabaseTls, decode};
use rustls::{
    ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor,
    },
    crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature},
    server::ParsedCertificate,
};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject};
use std::{
    fs::File,
    io::{self, Read as _},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use tokio::net::TcpStream;
use tokio_rustls::{TlsConnector, client::TlsStream};

/// The largest file that is read: the authorities that a system trusts have some 250 KiB.
const FILE_MAX: u64 = 4 << 20;

/// The certificates in `file` (PEM), and how to say that they cannot be used.
pub(crate) fn roots(file: &Path) -> Answer<RootCertStore> {
    let mut bytes = Vec::new();
    File::open(file)
        .and_then(|open| open.take(FILE_MAX).read_to_end(&mut bytes))
        .map_err(|error| unusable(file, &error.to_string()))?;
    let unread = || unusable(file, &decode::no_certificates(&file.display().to_string(), &bytes));
    let text = decode::text(bytes.clone()).map_err(|_| unread())?;
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(text.as_bytes()) {
        roots.add(certificate.map_err(|_| unread())?).map_err(|_| unread())?;
    }
    if roots.is_empty() { Err(unread()) } else { Ok(roots) }
}

/// A TLS client that accepts servers certified by `roots` and shows no certificate itself.
pub fn client(roots: RootCertStore) -> Result<ClientConfig, rustls::Error> {
    let builder = ClientConfig::builder_with_provider(Arc::new(lockkeeper_agent::crypto_provider()));
    Ok(builder.with_safe_default_protocol_versions()?.with_root_certificates(roots).with_no_client_auth())
}

/// A TLS client that verifies servers as the cluster file says.
pub(crate) fn verifying(tls: &DatabaseTls) -> Answer<ClientConfig> {
    let file = Path::new(&tls.ca);
    let roots = roots(file)?;
    let only_authority = tls.any_name.then(|| roots.clone());
    let mut config = client(roots).map_err(|error| unusable(file, &error.to_string()))?;
    if let Some(roots) = only_authority {
        let algorithms = config.crypto_provider().signature_verification_algorithms;
        config.dangerous().set_certificate_verifier(Arc::new(AnyName { roots, algorithms }));
    }
    Ok(config)
}

/// Continues a connection over TLS, once the server has agreed to it.
pub(crate) async fn encrypt(server: TcpStream, instance: &Instance) -> io::Result<TlsStream<TcpStream>> {
    let config = match &instance.tls {
        Some(tls) => verifying(tls).map_err(io::Error::other)?,
        None => unverified(Arc::default()),
    };
    let name = ServerName::try_from(instance.host.clone()).map_err(io::Error::other)?;
    let encrypted = TlsConnector::from(Arc::new(config)).connect(name, server).await;
    encrypted.map_err(|error| io::Error::other(format!("the TLS handshake failed: {error}")))
}

/// A TLS client that accepts every server.
pub fn unverified(verifier: Arc<AnyCertificate>) -> ClientConfig {
    let mut config = client(RootCertStore::empty()).expect("the provider has the default versions of TLS");
    config.dangerous().set_certificate_verifier(verifier);
    config
}

/// Accepts a certificate without parsing it. rustls cannot read those of X.509 version 1, which the vendors' instructions for OpenSSL
/// produce, and a signature by an unverified key says nothing.
#[derive(Debug, Default)]
pub struct AnyCertificate {
    was_presented: AtomicBool,
}

impl AnyCertificate {
    /// Whether a server has begun a handshake with this client.
    pub(crate) fn was_presented(&self) -> bool {
        self.was_presented.load(Ordering::Relaxed)
    }
}

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.was_presented.store(true, Ordering::Relaxed);
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let mut schemes =
            lockkeeper_agent::crypto_provider().signature_verification_algorithms.supported_schemes();
        schemes.extend([SignatureScheme::ECDSA_NISTP521_SHA512, SignatureScheme::ED448]);
        schemes
    }
}

/// Verifies all that rustls does, except the name.
#[derive(Debug)]
struct AnyName {
    roots: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for AnyName {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let parsed = ParsedCertificate::try_from(certificate)?;
        verify_server_cert_signed_by_trust_anchor(
            &parsed,
            &self.roots,
            intermediates,
            now,
            self.algorithms.all,
        )?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Says why the authority in `file` is of no use.
pub(crate) fn unusable(file: &Path, why: &str) -> Refusal {
    DatabaseCode::Unreachable
        .refuse(format!("cannot use the certificate authority {}: {why}", file.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> Result<usize, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), bytes).unwrap();
        roots(file.path()).map(|roots| roots.len()).map_err(|refusal| refusal.to_string())
    }

    #[test]
    fn a_file_is_read_with_a_mark_and_any_line_ends_and_named_when_it_is_another_form() {
        let made = rcgen::generate_simple_self_signed(["db.example".to_owned()]).unwrap();
        let pem = made.cert.pem();
        for saved in [pem.clone(), format!("\u{feff}{pem}"), pem.replace('\n', "\r\n"), format!("{pem}{pem}")]
        {
            assert!(read(saved.as_bytes()).is_ok_and(|roots| roots > 0));
        }
        let der = made.cert.der().to_vec();
        let cut = pem.get(..pem.len() / 2).unwrap();
        for (bytes, part) in [
            (der.as_slice(), "openssl x509 -inform der"),
            (cut.as_bytes(), "is damaged"),
            (b"".as_slice(), "it is empty"),
        ] {
            let said = read(bytes).unwrap_err();
            assert!(said.contains(part) && !said.contains("[45"), "{said}");
        }
    }
}
