//! SCRAM-SHA-256 verifiers (RFC 5802, RFC 7677) in the form PostgreSQL stores them.
//!
//! A verifier lets a server check a password it does not know. It is sent and kept in place of the secret.

use crate::shared::refusal::{Answer, DatabaseCode};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use postgres_protocol::password::scram_sha_256;
use secrecy::{ExposeSecret, SecretString};

/// What PostgreSQL and this client use by default: iterations of the key derivation, and bytes of salt. The secrets are 256
/// random bits, so more would only make logging in slower.
const ITERATIONS: u32 = 4096;
const SALT_BYTES: usize = 16;

const PREFIX: &str = "SCRAM-SHA-256$";

/// The verifier of `password` with a salt of its own.
pub fn salted(password: &SecretString) -> String {
    scram_sha_256(password.expose_secret().as_bytes())
}

/// Passes a text that is a verifier and nothing else: it goes into a statement as a literal, and a plain password in
/// its place would be stored and logged.
pub fn check(text: &str) -> Answer<&str> {
    let good = text.strip_prefix(PREFIX).is_some_and(|rest| {
        let Some((head, keys)) = rest.split_once('$') else { return false };
        let Some((iterations, salt)) = head.split_once(':') else { return false };
        let Some((stored, server)) = keys.split_once(':') else { return false };
        let length = |text: &str| STANDARD.decode(text).map_or(0, |bytes| bytes.len());
        iterations.parse::<u32>().is_ok_and(|n| n >= ITERATIONS)
            && length(salt) >= SALT_BYTES
            && length(stored) == 32
            && length(server) == 32
    });
    if good {
        Ok(text)
    } else {
        Err(DatabaseCode::Verifier.refuse("the migrating node's output is not a SCRAM-SHA-256 verifier"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_verifier_passes() {
        let good = salted(&SecretString::from("x"));
        assert!(check(&good).is_ok());
        for bad in ["", "secret", "SCRAM-SHA-256$", "SCRAM-SHA-256$1:AAAA$AAAA:AAAA", &good[..good.len() - 4]]
        {
            assert_eq!(check(bad).unwrap_err().code, DatabaseCode::Verifier, "{bad}");
        }
        assert!(check(&format!("{good}'; drop role x; --")).is_err());
    }
}
