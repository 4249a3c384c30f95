//! Files that people saved: in which encoding, and what they hold in place of certificates.
//!
//! Every reader of such a file comes by here, so that all take the same and say the same. Knows bytes alone.

/// What some editors write before a text. It says nothing.
pub const BYTE_ORDER_MARK: char = '\u{feff}';

/// How many bytes show whether every other one is zero, as in UTF-16 without a mark.
const SAMPLE: usize = 64;

/// Why bytes are no text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    /// Windows' "Unicode".
    #[error("it is UTF-16: save it as UTF-8")]
    Utf16,
    /// Another encoding, or no text at all.
    #[error("line {line}, column {column} is not valid UTF-8: save the file as UTF-8")]
    Byte {
        /// From 1.
        line: usize,
        /// In characters, from 1.
        column: usize,
    },
}

/// The text of a file, without a byte-order mark. Line ends of old Macs, which no format here knows, become our own.
pub fn text(bytes: Vec<u8>) -> Result<String, NotText> {
    let mut text = exact_text(bytes)?;
    if text.contains('\r') && !text.contains('\n') {
        text = text.replace('\r', "\n");
    }
    if text.starts_with(BYTE_ORDER_MARK) {
        text.drain(..BYTE_ORDER_MARK.len_utf8());
    }
    Ok(text)
}

/// The text of a file that counts to the byte: a byte-order mark stays.
pub fn exact_text(bytes: Vec<u8>) -> Result<String, NotText> {
    if is_utf16(&bytes) {
        return Err(NotText::Utf16);
    }
    String::from_utf8(bytes).map_err(|error| {
        let good = error.as_bytes().get(..error.utf8_error().valid_up_to()).unwrap_or_default();
        let line_start = good.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
        let before = String::from_utf8_lossy(good.get(line_start..).unwrap_or_default());
        NotText::Byte {
            line: good.iter().filter(|byte| **byte == b'\n').count() + 1,
            column: before.trim_start_matches(BYTE_ORDER_MARK).chars().count() + 1,
        }
    })
}

fn is_utf16(bytes: &[u8]) -> bool {
    let sample = bytes.get(..bytes.len().min(SAMPLE) & !1).unwrap_or_default();
    let zeros = |first: usize| sample.iter().skip(first).step_by(2).all(|byte| *byte == 0);
    // One of the two: of nothing but zeros it is something else.
    bytes.starts_with(&[0xff, 0xfe])
        || bytes.starts_with(&[0xfe, 0xff])
        || (sample.len() >= 4 && zeros(0) != zeros(1))
}

/// A value without what nobody sees at its ends: blanks, line ends, and marks that come along when text is copied.
pub fn trimmed(text: &str) -> &str {
    text.trim_matches(|c: char| {
        c.is_whitespace() || matches!(c, BYTE_ORDER_MARK | '\u{200b}'..='\u{200f}' | '\u{2060}')
    })
}

/// What a file holds in place of certificates in PEM, and the command that makes them of it.
pub fn no_certificates(file: &str, bytes: &[u8]) -> String {
    // The beginnings of ASN.1: the type of what stands first in the outer sequence.
    let header = match bytes {
        [0x30, length, ..] => 2 + if *length > 0x80 { usize::from(length & 0x7f) } else { 0 },
        _ => bytes.len(),
    };
    let inner = bytes.get(header..).unwrap_or_default();
    let shown = String::from_utf8_lossy(bytes);
    let has = |label: &str| shown.contains(&format!("-----BEGIN {label}"));
    let base64 = |c: char| c.is_ascii_alphanumeric() || matches!(c, '+' | '/' | '=') || c.is_whitespace();
    if is_utf16(bytes) {
        NotText::Utf16.to_string()
    } else if trimmed(&shown).is_empty() {
        "it is empty".to_owned()
    } else if bytes.starts_with(&[0xfe, 0xed, 0xfe, 0xed]) {
        format!("it is a Java keystore: keytool -exportcert -rfc -alias NAME -keystore {file} -file NEW.pem")
    } else if inner.starts_with(&[0x30]) {
        format!("it is a certificate in DER, not in PEM: openssl x509 -inform der -in {file} -out NEW.pem")
    } else if inner.starts_with(&[0x02, 0x01, 0x03]) {
        format!("it is PKCS#12: openssl pkcs12 -nokeys -in {file} -out NEW.pem")
    } else if inner.starts_with(&[0x06]) {
        format!("it is PKCS#7: openssl pkcs7 -inform der -print_certs -in {file} -out NEW.pem")
    } else if has("PKCS7") {
        format!("it is PKCS#7: openssl pkcs7 -print_certs -in {file} -out NEW.pem")
    } else if has("TRUSTED CERTIFICATE") || has("X509 CERTIFICATE") {
        format!("it holds OpenSSL's own form of a certificate: openssl x509 -in {file} -out NEW.pem")
    } else if has("CERTIFICATE REQUEST") || has("NEW CERTIFICATE REQUEST") {
        "it holds a request for a certificate, not the certificate".to_owned()
    } else if has("CERTIFICATE") {
        format!(
            "a certificate in it is damaged, perhaps cut off in copying: openssl x509 -noout -text -in {file}"
        )
    } else if inner.starts_with(&[0x02]) || shown.contains("PRIVATE KEY-----") {
        "it holds a private key and no certificate".to_owned()
    } else if shown.trim_start().starts_with("MII") && shown.chars().all(base64) {
        format!(
            "the lines -----BEGIN CERTIFICATE----- and -----END CERTIFICATE----- are missing: \
             openssl base64 -d -in {file} | openssl x509 -inform der -out NEW.pem"
        )
    } else {
        "it holds no certificate in PEM, which begins with -----BEGIN CERTIFICATE-----".to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn a_byte_order_mark_is_skipped_and_another_encoding_is_named() {
        assert_eq!(text(b"\xef\xbb\xbfa = 1".to_vec()).as_deref(), Ok("a = 1"));
        assert_eq!(text(b"a\rb\r".to_vec()).as_deref(), Ok("a\nb\n"));
        assert_eq!(text(b"a\r\nb".to_vec()).as_deref(), Ok("a\r\nb"));
        assert_eq!(exact_text(b"\xef\xbb\xbfa".to_vec()).as_deref(), Ok("\u{feff}a"));
        for saved in [
            utf16("\u{feff}a = 1", u16::to_le_bytes),
            utf16("\u{feff}a = 1", u16::to_be_bytes),
            utf16("name = \"n1\"", u16::to_le_bytes),
            utf16("name = \"n1\"", u16::to_be_bytes),
        ] {
            assert_eq!(text(saved), Err(NotText::Utf16));
        }
        // In Latin-1.
        let place = text(b"\xef\xbb\xbfa = 1\r\nb = \"\xc3\xa4 \xf6\"".to_vec());
        assert_eq!(place, Err(NotText::Byte { line: 2, column: 8 }));
        assert_eq!(text(b"\xff".to_vec()), Err(NotText::Byte { line: 1, column: 1 }));
        for short in ["", "a", "ab", "\0\0\0\0", "a\0b"] {
            assert_eq!(text(short.as_bytes().to_vec()).as_deref(), Ok(short));
        }
    }

    #[test]
    fn what_nobody_sees_goes_from_both_ends() {
        assert_eq!(trimmed(" \u{feff}5\u{a0}\r\n"), "5");
        assert_eq!(trimmed("a b"), "a b");
    }

    #[test]
    fn every_form_of_a_certificate_is_named_with_its_command() {
        for (bytes, part) in [
            (b"\x30\x82\x03\x00\x30\x82".as_slice(), "openssl x509 -inform der -in F"),
            (b"\x30\x82\x03\x00\x02\x01\x03", "openssl pkcs12"),
            (b"\x30\x82\x03\x00\x02\x01\x00", "private key"),
            (b"\x30\x80\x06\x09\x2a", "openssl pkcs7 -inform der"),
            (b"-----BEGIN PKCS7-----\n", "openssl pkcs7 -print_certs"),
            (b"-----BEGIN TRUSTED CERTIFICATE-----\n", "openssl x509 -in F"),
            (b"-----BEGIN CERTIFICATE REQUEST-----\n", "request"),
            (b"-----BEGIN CERTIFICATE-----\nMI", "damaged"),
            (b"-----BEGIN RSA PRIVATE KEY-----\n", "private key"),
            (b"\xfe\xed\xfe\xed\0", "keytool"),
            (b"MIIB+w==\n", "are missing"),
            (b"\n", "empty"),
            (b"hello", "no certificate"),
            (b"\xff\xfe-\0", "UTF-16"),
        ] {
            assert!(no_certificates("F", bytes).contains(part), "{part}: {}", no_certificates("F", bytes));
        }
    }
}
