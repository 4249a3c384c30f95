//! Which certificates of web and mail servers are trusted. Files are read for every connection, so changes need no restart.

use lockkeeper_core::decode;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject as _};
use std::{fs::File, io::Read as _, sync::Arc};

/// The largest `ca` file that is read. A system's whole bundle has some 250 KiB.
const FILE_MAX: u64 = 4 << 20;

/// Verifies servers against the host's CAs or a `ca` file.
#[derive(Debug)]
pub(crate) struct Trust {
    authorities: Arc<WebPkiServerVerifier>,
    /// A server may also present one of these itself. Self-signed certificates rarely pass the usual checks:
    /// `openssl req -x509` marks them as CAs and adds no host name.
    pinned: Vec<CertificateDer<'static>>,
}

impl Trust {
    /// Reads the PEM file `ca`, or else the host's CAs (`SSL_CERT_FILE` and `SSL_CERT_DIR` name others).
    pub(crate) async fn load(ca: Option<&str>) -> Result<Self, String> {
        let ca = ca.map(str::to_owned);
        let load = move || match ca {
            Some(path) => {
                Self::from_file(&path).map_err(|why| format!("cannot use the CA file {path}: {why}"))
            }
            None => Self::from_host(),
        };
        tokio::task::spawn_blocking(load).await.map_err(|error| error.to_string())?
    }

    fn from_file(path: &str) -> Result<Self, String> {
        let mut bytes = Vec::new();
        File::open(path)
            .and_then(|file| file.take(FILE_MAX).read_to_end(&mut bytes))
            .map_err(|error| error.to_string())?;
        let parse = || {
            let text = decode::text(&bytes).ok()?;
            let all: Vec<_> =
                CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<_, _>>().ok()?;
            Self::new(all.clone(), all)
        };
        parse().ok_or_else(|| decode::no_certificates(path, &bytes))
    }

    fn from_host() -> Result<Self, String> {
        let found = rustls_native_certs::load_native_certs();
        Self::new(found.certs, Vec::new()).ok_or_else(|| match found.errors.first() {
            Some(error) => format!("this host's certificate authorities cannot be read: {error}"),
            None => "this host trusts no certificate authority: install ca-certificates".to_owned(),
        })
    }

    /// None without any usable certificate.
    fn new(authorities: Vec<CertificateDer<'static>>, pinned: Vec<CertificateDer<'static>>) -> Option<Self> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(authorities);
        let provider = Arc::new(lockkeeper_agent::crypto_provider());
        let authorities =
            WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build().ok()?;
        Some(Self { authorities, pinned })
    }

    /// Verifies the chain that `host` presented in a completed handshake.
    pub(crate) fn verify(&self, host: &str, chain: Vec<Vec<u8>>) -> Result<(), String> {
        let name = ServerName::try_from(host).map_err(|error| error.to_string())?;
        let chain: Vec<CertificateDer<'_>> = chain.into_iter().map(Into::into).collect();
        let (own, intermediates) = chain.split_first().ok_or("TLS: the server presented no certificate")?;
        self.verify_server_cert(own, intermediates, &name, &[], UnixTime::now())
            .map(drop)
            .map_err(|error| describe(&error))
    }
}

/// A client configuration; without `trust` it accepts no server.
pub(crate) fn client(trust: Option<Trust>) -> Result<ClientConfig, String> {
    let mut config =
        lockkeeper_database::tls_client(RootCertStore::empty()).map_err(|error| error.to_string())?;
    if let Some(trust) = trust {
        config.dangerous().set_certificate_verifier(Arc::new(trust));
    }
    Ok(config)
}

/// The innermost cause of a library's error; the layers around it say little, and may hold a URL.
pub(crate) fn root_cause(error: &(dyn std::error::Error + 'static)) -> String {
    // `source` of an I/O error skips the error that it wraps.
    if let Some(wrapped) = error.downcast_ref::<std::io::Error>().and_then(std::io::Error::get_ref) {
        return root_cause(wrapped);
    }
    match error.downcast_ref::<Error>() {
        Some(error) => describe(error),
        None => error.source().map_or_else(|| error.to_string(), root_cause),
    }
}

fn describe(error: &Error) -> String {
    match error {
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "TLS: the server's certificate is not signed by a trusted CA".to_owned()
        }
        Error::InvalidCertificate(CertificateError::Other(why)) => {
            format!("TLS: the server's certificate is not trusted; it may be self-signed ({why})")
        }
        Error::InvalidMessage(_) => format!("TLS: {error}; this port may not use TLS"),
        _ => format!("TLS: {error}"),
    }
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.pinned.iter().any(|pinned| pinned.as_ref() == own.as_ref()) {
            return Ok(ServerCertVerified::assertion());
        }
        self.authorities.verify_server_cert(own, intermediates, name, ocsp, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.authorities.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.authorities.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.authorities.supported_verify_schemes()
    }
}
