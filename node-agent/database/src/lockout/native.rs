//! Verifiers of `mysql_native_password`, as MariaDB stores them: `*` and the hexadecimal SHA-1 of the password's SHA-1.
//!
//! Every client of the last twenty years can log in by it. It has no salt and is quick to try, which does not matter for
//! a secret of 256 random bits; a password that a person chose must never be sent like this.

use crate::shared::refusal::{Answer, DatabaseCode};
use rand::Rng;
use secrecy::{ExposeSecret, SecretString};
use sha1::{Digest, Sha1};

pub fn verifier(password: &SecretString) -> String {
    written(&Sha1::digest(Sha1::digest(password.expose_secret().as_bytes())))
}

/// A verifier whose password nobody knows.
pub fn of_nobody() -> String {
    let mut bytes = [0_u8; 20];
    rand::rng().fill_bytes(&mut bytes);
    written(&bytes)
}

fn written(digest: &[u8]) -> String {
    digest.iter().fold("*".to_owned(), |text, byte| text + &format!("{byte:02X}"))
}

/// Passes a text that is a verifier and nothing else: it goes into a statement as a literal, and a plain password in
/// its place would be stored and logged.
pub fn check(text: &str) -> Answer<&str> {
    let digits = text.strip_prefix('*').unwrap_or_default();
    if digits.len() == 40 && digits.chars().all(|c| matches!(c, '0'..='9' | 'A'..='F')) {
        return Ok(text);
    }
    Err(DatabaseCode::Verifier
        .refuse("the migrating node's output is not a verifier of mysql_native_password"))
}

/// What a client answers to the server's `challenge`.
pub fn proof(password: &SecretString, challenge: &[u8]) -> [u8; 20] {
    let mut proof: [u8; 20] = Sha1::digest(password.expose_secret().as_bytes()).into();
    let mask = Sha1::new().chain_update(challenge).chain_update(Sha1::digest(proof)).finalize();
    proof.iter_mut().zip(mask).for_each(|(byte, mask)| *byte ^= mask);
    proof
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Taken from MariaDB 10.11: `select password('app-secret')`.
    #[test]
    fn it_agrees_with_the_server() {
        let made = verifier(&SecretString::from("app-secret"));
        assert_eq!(made, "*6C7A370C07660BC788681B3238D93E08BD74303C");
        assert!(check(&made).is_ok() && check(&of_nobody()).is_ok());
        for bad in ["", "app-secret", "*6C7A", &made.to_lowercase(), &format!("{made}'; drop user x; --")] {
            assert_eq!(check(bad).unwrap_err().code, DatabaseCode::Verifier, "{bad}");
        }
    }
}
