//! The file of a product that tells the vendor's tool its login, made of a template of the site's.
//!
//! A template is often the product's whole configuration, so all but our placeholders stays as it is, to the byte. Knows nothing
//! about who may read the result.

use crate::{HostCode, template::Values, trusted};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::decode;
use secrecy::SecretString;
use std::io::Read;

/// The longest template, in bytes: a whole configuration file of a product fits.
const TEMPLATE_MAX: u64 = 256 * 1024;

/// What stands for a login that does not exist yet.
const SAMPLE: &str = "lk-sample";

/// The template's content with the login filled in.
pub(super) fn filled(path: &str, values: &Values) -> Result<Vec<u8>, Failure> {
    let failed = |why: String| HostCode::Files.failure(format!("the credential's template {path}: {why}"));
    let mut bytes = Vec::new();
    let file = trusted::open(path.as_ref()).map_err(|error| failed(error.to_string()))?;
    file.take(TEMPLATE_MAX + 1).read_to_end(&mut bytes).map_err(|error| failed(error.to_string()))?;
    if u64::try_from(bytes.len()).unwrap_or(u64::MAX) > TEMPLATE_MAX {
        return Err(failed(format!("it is larger than {TEMPLATE_MAX} bytes")));
    }
    let told = |failure: Failure| Failure { text: format!("{path}: {}", failure.text), ..failure };
    let text = decode::editable(&bytes).map_err(|why| failed(why.to_string()))?;
    let mut filled = Vec::new();
    for part in text.utf8_chunks() {
        filled.extend(values.file(part.valid()).map_err(told)?.bytes());
        filled.extend(part.invalid());
    }
    // In an unknown encoding, only ASCII is sure to mean the same.
    let beyond_ascii = |text: &[u8]| text.iter().filter(|byte| !byte.is_ascii()).count();
    if str::from_utf8(&text).is_err() && beyond_ascii(&filled) > beyond_ascii(&text) {
        return Err(failed("it is not UTF-8, which the database's name needs: save it as UTF-8".into()));
    }
    Ok(decode::saved_like(&bytes, filled))
}

/// Whether a login would come through: found while users are served, and not by the upgrade.
pub(crate) fn try_out(path: &str) -> Result<String, Failure> {
    let mut values = Values::default();
    for name in ["user", "host", "port", "server", "database"] {
        values.plain(format!("credential.{name}"), "");
    }
    values.secret("credential.password", SecretString::from(SAMPLE));
    if !decode::lossy(&filled(path, &values)?).contains(SAMPLE) {
        return Err(HostCode::PlaceholderUnknown.failure(format!(
            "{path} has no {{credential.password}}, so the upgrade would use a login that is locked out then"
        )));
    }
    Ok(format!("the template {path} passes it on"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn template(bytes: &[u8]) -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), bytes).unwrap();
        file
    }

    #[test]
    fn all_but_the_login_stays_to_the_byte() {
        let mut values = Values::default();
        values.plain("credential.user", "lk_1");
        for (before, after) in [
            (
                &b"# f\xfcr ${dir.root}\r\nu={credential.user}\r\n"[..],
                &b"# f\xfcr ${dir.root}\r\nu=lk_1\r\n"[..],
            ),
            (b"\xef\xbb\xbf# f\xc3\xbcr\nu={credential.user}", b"\xef\xbb\xbf# f\xc3\xbcr\nu=lk_1"),
        ] {
            let file = template(before);
            assert_eq!(filled(file.path().to_str().unwrap(), &values).unwrap(), after);
        }
        values.plain("credential.database", "bücher");
        for bytes in [u16::to_le_bytes, u16::to_be_bytes] {
            let utf16 = |text: &str| Vec::from_iter(text.encode_utf16().flat_map(bytes));
            let file = template(&utf16("\u{feff}# für\r\n{credential.database}={credential.password}"));
            let path = file.path().to_str().unwrap();
            values.secret("credential.password", SecretString::from("x"));
            assert_eq!(filled(path, &values).unwrap(), utf16("\u{feff}# für\r\nbücher=x"));
            assert!(try_out(path).is_ok());
        }
        for unknown in [&b"u\0=\0"[..], b"# f\xfcr\nd={credential.database}"] {
            let refused = filled(template(unknown).path().to_str().unwrap(), &values).unwrap_err();
            assert!(refused.text.contains("save it as UTF-8"), "{refused}");
        }
    }

    #[test]
    fn a_template_that_tells_no_login_is_found_before_it_is_needed() {
        let tried = |text: &str| try_out(template(text.as_bytes()).path().to_str().unwrap());
        assert!(tried("db.username={credential.user}\ndb.password={credential.password}\n").is_ok());
        for wrong in ["db.password=alfresco\n", "db.password={credential.pasword}\n"] {
            assert_eq!(tried(wrong).unwrap_err().code, "LK5403", "{wrong}");
        }
        assert_eq!(try_out("/no/such/template").unwrap_err().code, HostCode::Files.as_str());
    }
}
