//! The files behind the certificate that browsers see.

use super::{IssuingCa, PkiError, PrivateKey, Validity, pem, store};
use lockkeeper_core::{decode, time::LogTime};
use lockkeeper_proto::transport::lifetime;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _};
use std::{collections::BTreeSet, path::Path};

/// A chain and the key of its first certificate, all DER.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct ConsoleCertificate {
    pub chain: Vec<Vec<u8>>,
    pub key: Vec<u8>,
}

impl ConsoleCertificate {
    /// Reads the site's own files.
    pub fn read(certificate: &Path, key: &Path) -> Result<Self, String> {
        let text = |path: &Path| {
            let text = std::fs::read(path).map(|file| decode::lossy(&file).into_owned());
            text.map_err(|error| format!("cannot read {}: {error}", path.display()))
        };
        let chain = CertificateDer::pem_slice_iter(text(certificate)?.as_bytes())
            .map(|der| der.map(|der| der.to_vec()))
            .collect::<Result<Vec<_>, _>>()
            .map_err(|error| format!("cannot read {}: {error}", certificate.display()))?;
        if chain.is_empty() {
            return Err(format!("{} holds no PEM certificate", certificate.display()));
        }
        // The parser's message may quote the file.
        let key = PrivateKeyDer::from_pem_slice(text(key)?.as_bytes())
            .map_err(|_| format!("{} holds no unencrypted PEM key", key.display()))?;
        Ok(Self { chain, key: key.secret_der().to_vec() })
    }

    /// A new one of the cluster's authority.
    pub fn issue(issuing: &IssuingCa, hosts: &BTreeSet<String>, now: LogTime) -> Result<Self, PkiError> {
        let key = PrivateKey::generate()?;
        Ok(Self {
            chain: issuing.issue_site(&key.request()?, hosts, Validity::leaf(now))?.chain,
            key: key.to_der(),
        })
    }

    /// What [`Self::save`] wrote for the same hosts.
    pub fn load(path: &Path, hosts: &BTreeSet<String>) -> Option<Self> {
        let text = std::fs::read_to_string(path).ok()?;
        let contents = pem::read(text.strip_prefix(&heading(hosts))?.as_bytes()).ok()?;
        Some(Self { chain: contents.certificates, key: contents.key? })
    }

    /// Keeps it over a restart: a browser's exception holds for one certificate only.
    pub fn save(&self, path: &Path, hosts: &BTreeSet<String>) -> Result<(), PkiError> {
        let mut text = heading(hosts) + &pem::key(&self.key);
        text.extend(self.chain.iter().map(|der| pem::certificate(der)));
        store::write(path, text.as_bytes())
    }

    pub fn validity(&self) -> Option<Validity> {
        let life = lifetime(self.chain.first()?)?;
        Some(Validity { not_before: LogTime(life.not_before_ms), not_after: LogTime(life.not_after_ms) })
    }

    /// Whether it is of this authority and not due for renewal.
    pub fn is_current(&self, issuing: &IssuingCa, now: LogTime) -> bool {
        self.chain.get(1).is_some_and(|issuer| issuer.as_slice() == issuing.certificate())
            && self
                .validity()
                .is_some_and(|validity| (validity.not_before..validity.renew_at()).contains(&now))
    }
}

fn heading(hosts: &BTreeSet<String>) -> String {
    format!("hosts: {}\n", Vec::from_iter(hosts.iter().map(String::as_str)).join(" "))
}
