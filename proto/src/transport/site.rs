//! How a node shows itself to browsers. They tell nodes by address and name, know no URI of ours, and come with a person's
//! certificate or, while guests are welcome, with none.

use rustls::ServerConfig;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::NoServerSessionStorage;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use std::sync::Arc;

use super::config::ALPN_H2;
use super::error::TransportError;
use super::tls::unusable;
use super::verify::{ClientVerifier, Trust};

/// What browsers offer beside `h2`, and nothing that speaks gRPC does by itself.
const ALPN_HTTP1: &[u8] = b"http/1.1";

/// Whether browsers without a certificate get in at this moment.
pub type Guests = Arc<dyn Fn() -> bool + Send + Sync>;

/// A certificate for browsers, with its key.
pub struct SiteCertificate {
    /// The certificate, then its issuers; DER.
    pub chain: Vec<Vec<u8>>,
    /// The private key of the first of them; PKCS#8, PKCS#1 or SEC1 DER.
    pub key: Vec<u8>,
    /// Whether clients without a certificate are let in.
    pub guests: Guests,
}

/// The same, ready for handshakes.
pub(super) struct Shown {
    certificate: Arc<SingleCertAndKey>,
    guests: Guests,
}

/// Whether a caller that offers these protocols is a browser.
pub(super) fn is_browser(offered: &[Vec<u8>]) -> bool {
    offered.iter().any(|protocol| protocol == ALPN_HTTP1)
}

impl Shown {
    pub fn new(site: SiteCertificate) -> Result<Self, TransportError> {
        let provider = super::crypto_provider();
        let key = PrivateKeyDer::try_from(site.key).map_err(|_| unusable("the private key"))?;
        let chain = site.chain.into_iter().map(CertificateDer::from).collect();
        let certified = CertifiedKey::from_der(chain, key, &provider);
        let certified = certified.map_err(|error| unusable(error.to_string()))?;
        Ok(Self { certificate: Arc::new(SingleCertAndKey::from(certified)), guests: site.guests })
    }

    /// Whether clients without a certificate get in at this moment.
    pub fn admits_guests(&self) -> bool {
        (self.guests)()
    }

    /// For a reverse proxy, which names no protocol. It is not asked for a certificate, because all its users would act as that
    /// person. So TLS 1.2, the newest that nginx 1.22 offers by default, exposes none.
    pub fn proxy_config(&self, trust: &Trust) -> Result<Arc<ServerConfig>, TransportError> {
        let mut config = ServerConfig::builder_with_provider(trust.provider.clone())
            .with_protocol_versions(&[&TLS13, &TLS12])
            .map_err(|error| unusable(error.to_string()))?
            .with_no_client_auth()
            .with_cert_resolver(self.certificate.clone());
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(Arc::new(config))
    }

    /// For one handshake, by what is trusted at this moment.
    pub fn config(&self, trust: &Trust) -> Result<Arc<ServerConfig>, TransportError> {
        let trusted = trust.clone();
        let verifier = if (self.guests)() {
            ClientVerifier::also_guests(trusted)
        } else {
            ClientVerifier::new(trusted)
        }?;
        let mut config = ServerConfig::builder_with_provider(trust.provider.clone())
            .with_protocol_versions(&[&TLS13])
            .map_err(|error| unusable(error.to_string()))?
            .with_client_cert_verifier(Arc::new(verifier))
            .with_cert_resolver(self.certificate.clone());
        config.alpn_protocols = vec![ALPN_H2.to_vec(), ALPN_HTTP1.to_vec()];
        // Who resumes a session skips the look at its certificate.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(Arc::new(config))
    }
}
