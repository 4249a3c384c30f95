//! PEM text, both ways, strict: one file holds what its reader expects and nothing else.

use lockkeeper_core::decode;
use pem::{EncodeConfig, LineEnding, Pem};
use rustls_pki_types::pem::{PemObject as _, SectionKind};
use rustls_pki_types::{CertificateDer, PrivatePkcs8KeyDer};

/// The largest PEM file that is read: a key, a chain and a few roots have some 8 KiB.
pub(super) const PEM_BYTES_MAX: u64 = 64 * 1024;

/// What a file of ours may contain.
#[derive(Default)]
pub(super) struct Contents {
    pub certificates: Vec<Vec<u8>>,
    pub key: Option<Vec<u8>>,
}

/// One `CERTIFICATE` block.
pub(super) fn certificate(der: &[u8]) -> String {
    block("CERTIFICATE", der)
}

/// One `PRIVATE KEY` block (PKCS#8).
pub(super) fn key(der: &[u8]) -> String {
    block("PRIVATE KEY", der)
}

/// Reads certificates and at most one key; anything else, or a broken block, is an error.
pub(super) fn read(bytes: &[u8]) -> Result<Contents, String> {
    let mut contents = Contents::default();
    let unread = || decode::no_certificates("FILE", bytes);
    let text = decode::text(bytes).map_err(|_| unread())?;
    for section in <(SectionKind, Vec<u8>)>::pem_slice_iter(text.as_bytes()) {
        let (kind, der) = section.map_err(|_| {
            let key = text.contains("PRIVATE KEY-----");
            if key { "a part of it is damaged, perhaps cut off in copying".to_owned() } else { unread() }
        })?;
        match kind {
            SectionKind::Certificate => contents.certificates.push(CertificateDer::from(der).to_vec()),
            SectionKind::PrivateKey if contents.key.is_none() => {
                contents.key = Some(PrivatePkcs8KeyDer::from(der).secret_pkcs8_der().to_vec());
            }
            SectionKind::PrivateKey => return Err("it holds more than one private key".to_owned()),
            other => return Err(format!("it holds a {other:?}, allowed: certificates and one PKCS#8 key")),
        }
    }
    if contents.certificates.is_empty() && contents.key.is_none() { Err(unread()) } else { Ok(contents) }
}

pub(super) fn block(label: &str, der: &[u8]) -> String {
    pem::encode_config(&Pem::new(label, der), EncodeConfig::new().set_line_ending(LineEnding::LF))
}
