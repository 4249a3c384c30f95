//! The authority that certifies a database's server.

use super::{Answer, DatabaseCode, Refusal};
use lockkeeper_core::decode;
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::{CertificateDer, pem::PemObject};
use std::{fs::File, io::Read as _, path::Path, sync::Arc};

/// The largest file that is read: the authorities that a system trusts have some 250 KiB.
const FILE_MAX: u64 = 4 << 20;

/// The certificates in `file` (PEM), and how to say that they cannot be used.
pub(super) fn roots(file: &Path) -> Answer<RootCertStore> {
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
    let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    Ok(builder.with_safe_default_protocol_versions()?.with_root_certificates(roots).with_no_client_auth())
}

/// Says why the authority in `file` is of no use.
pub(super) fn unusable(file: &Path, why: &str) -> Refusal {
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
