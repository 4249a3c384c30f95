//! Files that people saved: their text, and what they hold in place of certificates.
//!
//! Every reader of such a file comes by here, so that all take the same and say the same. A file is in UTF-8, unless its
//! byte-order mark says UTF-16.

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};
use std::borrow::Cow;

/// What some editors write before a text. It says nothing.
pub const BYTE_ORDER_MARK: char = '\u{feff}';

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    /// It would pass as UTF-8, and nobody would see it in a password.
    #[error("it has zero bytes, as UTF-16 without a byte-order mark has: save it as UTF-8")]
    Zero,
    /// Another encoding, or no text at all.
    #[error("line {line}, column {column} is not valid {encoding}: save the file as UTF-8")]
    Byte {
        /// From 1.
        line: usize,
        /// In characters, from 1.
        column: usize,
        /// The one in which the file was read.
        encoding: &'static str,
    },
}

fn encoding(file: &[u8]) -> &'static Encoding {
    Encoding::for_bom(file).map_or(UTF_8, |(encoding, _)| encoding)
}

/// The text of a file, without a byte-order mark. Line ends of old Macs, which no format here knows, become our own.
pub fn text(file: impl AsRef<[u8]>) -> Result<String, NotText> {
    let text = exact_text(file)?;
    let text = text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&text);
    Ok(if text.contains('\n') { text.to_owned() } else { text.replace('\r', "\n") })
}

/// The text of a file that counts to the character: a byte-order mark stays.
pub fn exact_text(file: impl AsRef<[u8]>) -> Result<String, NotText> {
    let encoding = encoding(file.as_ref());
    let (text, has_errors) = encoding.decode_without_bom_handling(file.as_ref());
    if text.contains('\0') {
        return Err(NotText::Zero);
    }
    if has_errors {
        let good = text.split(char::REPLACEMENT_CHARACTER).next().unwrap_or_default();
        let before = good.rsplit('\n').next().unwrap_or_default().trim_start_matches(BYTE_ORDER_MARK);
        let (line, column) = (good.matches('\n').count() + 1, before.chars().count() + 1);
        return Err(NotText::Byte { line, column, encoding: encoding.name() });
    }
    Ok(text.into_owned())
}

/// The text of another program's file, whose comments may be in any encoding. A part that counts must not be [`is_damaged`].
pub fn lossy(file: &[u8]) -> Cow<'_, str> {
    UTF_8.decode(file).0
}

/// Whether a part of a [`lossy`] text stands for bytes that could not be read.
pub fn is_damaged(part: &str) -> bool {
    part.contains([char::REPLACEMENT_CHARACTER, '\0'])
}

/// A file as bytes in which ASCII can be edited: UTF-16 becomes UTF-8, and all else stays, valid or not. [`saved_like`] is the reverse.
pub fn editable(file: &[u8]) -> Result<Vec<u8>, NotText> {
    if encoding(file) == UTF_8 && !file.contains(&0) {
        return Ok(file.to_vec());
    }
    exact_text(file).map(String::into_bytes)
}

/// What was made of [`editable`] or [`exact_text`], in the encoding of `file`.
pub fn saved_like(file: &[u8], edited: Vec<u8>) -> Vec<u8> {
    let bytes = match encoding(file) {
        little if little == UTF_16LE => u16::to_le_bytes,
        big if big == UTF_16BE => u16::to_be_bytes,
        _ => return edited,
    };
    String::from_utf8_lossy(&edited).encode_utf16().flat_map(bytes).collect()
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
    let shown = lossy(bytes);
    let has = |label: &str| shown.contains(&format!("-----BEGIN {label}"));
    let base64 = |c: char| c.is_ascii_alphanumeric() || matches!(c, '+' | '/' | '=') || c.is_whitespace();
    if trimmed(&shown).is_empty() {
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
    } else if let Err(why) = text(bytes) {
        format!("it holds no certificate in PEM; {why}")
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

    /// As editors and PowerShell save it.
    fn variants(text: &str) -> [Vec<u8>; 4] {
        let marked = format!("\u{feff}{text}");
        [text.into(), utf16(&marked, u16::to_le_bytes), utf16(&marked, u16::to_be_bytes), marked.into()]
    }

    #[test]
    fn a_text_is_the_same_in_every_encoding_with_a_mark() {
        for clean in ["", "a", "a = \"größe 🔒\"\r\nb = '\u{fffd}'"] {
            for saved in variants(clean) {
                assert_eq!(text(&saved).as_deref(), Ok(clean));
                assert_eq!(lossy(&saved), clean);
            }
        }
        assert_eq!(text(b"a\rb\r").as_deref(), Ok("a\nb\n"));
        for saved in &variants("a")[1..] {
            assert_eq!(exact_text(saved).as_deref(), Ok("\u{feff}a"));
        }
    }

    #[test]
    fn what_cannot_be_read_is_refused_with_its_place() {
        let at = |line, column, encoding| Err(NotText::Byte { line, column, encoding });
        // In Latin-1.
        assert_eq!(text(b"\xef\xbb\xbfa = 1\r\nb = \"\xc3\xa4 \xf6\""), at(2, 8, "UTF-8"));
        assert_eq!(text(b"\xff"), at(1, 1, "UTF-8"));
        // Cut off, and half of a pair.
        assert_eq!(text(b"\xff\xfea\0b"), at(1, 2, "UTF-16LE"));
        assert_eq!(text(b"\xfe\xff\0\n\xd8\x3d\0a"), at(2, 1, "UTF-16BE"));
        let utf32 = b"\xff\xfe\0\0a\0\0\0".to_vec();
        for saved in [utf16("a = 1", u16::to_le_bytes), utf16("ä = 1", u16::to_be_bytes), utf32] {
            assert_eq!(text(&saved), Err(NotText::Zero));
            assert_eq!(editable(&saved), Err(NotText::Zero));
            assert!(is_damaged(&lossy(&saved)));
        }
    }

    #[test]
    fn an_edited_file_keeps_its_encoding_and_its_other_bytes() {
        let latin1 = (b"gr\xf6\xdfe\r\n".to_vec(), b"gr\xf6\xdfe\r\na=1".to_vec());
        let pairs = variants("größe 🔒\r\n").into_iter().zip(variants("größe 🔒\r\na=1"));
        for (before, after) in pairs.chain([latin1]) {
            let edited = [editable(&before).unwrap().as_slice(), b"a=1"].concat();
            assert_eq!(saved_like(&before, edited), after);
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
            (b"-\0-\0", "UTF-16"),
            (b"\xff\xfeM\0I\0I\0", "are missing"),
        ] {
            assert!(no_certificates("F", bytes).contains(part), "{part}: {}", no_certificates("F", bytes));
        }
    }
}
