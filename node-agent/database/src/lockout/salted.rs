//! Verifiers of SQL Server's own logins since 2012: `0x0200`, four bytes of salt, and the SHA-512 of password and salt.
//!
//! They are quick to try, which does not matter for a secret of 256 random bits; a password that a person chose must never
//! be sent like this.

use crate::shared::refusal::{Answer, DatabaseCode};
use rand::Rng;
use secrecy::{ExposeSecret, SecretString};
use sha2::{Digest, Sha512};

/// What a verifier begins with: that it is one, and of which kind.
const PREFIX: &str = "0x0200";

/// Hexadecimal digits behind it: four bytes of salt and 64 of the digest.
const DIGITS: usize = 136;

/// The verifier of `password` with a salt of its own.
pub fn verifier(password: &SecretString) -> String {
    let mut salt = [0_u8; 4];
    rand::rng().fill_bytes(&mut salt);
    with_salt(password, salt)
}

/// A verifier whose password nobody knows.
pub fn of_nobody() -> String {
    let mut bytes = [0_u8; DIGITS / 2];
    rand::rng().fill_bytes(&mut bytes);
    written(&bytes)
}

fn with_salt(password: &SecretString, salt: [u8; 4]) -> String {
    let mut hasher = Sha512::new();
    for unit in password.expose_secret().encode_utf16() {
        hasher.update(unit.to_le_bytes());
    }
    hasher.update(salt);
    written(&[salt.as_slice(), hasher.finalize().as_slice()].concat())
}

fn written(bytes: &[u8]) -> String {
    bytes.iter().fold(PREFIX.to_owned(), |text, byte| text + &format!("{byte:02x}"))
}

/// Passes a text that is a verifier and nothing else: it goes into a statement as it is, and a plain password in its place
/// would be stored and logged.
pub fn check(text: &str) -> Answer<&str> {
    let digits = text.strip_prefix(PREFIX).unwrap_or_default();
    if digits.len() == DIGITS && digits.chars().all(|c| matches!(c, '0'..='9' | 'a'..='f')) {
        return Ok(text);
    }
    Err(DatabaseCode::Verifier.refuse("the migrating node's output is not a salted verifier of SQL Server"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example that hashcat gives for its mode 1731.
    #[test]
    fn it_agrees_with_what_others_read_from_servers() {
        let made = with_salt(&SecretString::from("hashcat"), [1, 2, 3, 4]);
        assert_eq!(
            made,
            "0x02000102030434ea1b17802fd95ea6316bd61d2c94622ca3812793e8fb1672487b5c904a45a31b2a\
             b4a78890d563d2fcf5663e46fe797d71550494be50cf4915d3f4d55ec375"
        );
        assert!(check(&made).is_ok() && check(&of_nobody()).is_ok());
        assert!(check(&verifier(&SecretString::from("app-secret"))).is_ok());
        for bad in
            ["", "hashcat", "0x0200", &made.to_uppercase(), &format!("{made} hashed; drop login x; --")]
        {
            assert_eq!(check(bad).unwrap_err().code, DatabaseCode::Verifier, "{bad}");
        }
    }
}
