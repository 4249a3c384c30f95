//! Password hashes for MySQL. A verifier holds one for `caching_sha2_password` and one for `mysql_native_password`, because the
//! migrating node creates it before anybody has looked which plugin the application's account uses.

use crate::{Answer, DatabaseCode, lockout::native};
use rand::distr::{Alphanumeric, SampleString as _};
use secrecy::{ExposeSecret as _, SecretString};
use sha2::{Digest as _, Sha256};

/// SHA-256 with 5 thousand rounds.
const PREFIX: &str = "$A$005$";
const ROUNDS: u32 = 5000;
const SALT_LENGTH: usize = 20;
const DIGEST_LENGTH: usize = 43;
const ALPHABET: &[u8; 64] = b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

/// Both hashes of `password`.
pub fn verifier(password: &SecretString) -> String {
    let salt = Alphanumeric.sample_string(&mut rand::rng(), SALT_LENGTH);
    let digest = sha256_crypt(password.expose_secret().as_bytes(), salt.as_bytes());
    format!("{PREFIX}{salt}{digest} {}", native::verifier(password))
}

/// A verifier's hashes for `caching_sha2_password` and `mysql_native_password`.
pub fn hashes(verifier: &str) -> Option<(&str, &str)> {
    verifier.split_once(' ')
}

/// Refuses anything but a verifier, above all a plain password.
pub fn check(text: &str) -> Answer<&str> {
    let is_sha2 = |rest: &str| {
        rest.len() == SALT_LENGTH + DIGEST_LENGTH && rest.bytes().all(|byte| ALPHABET.contains(&byte))
    };
    match hashes(text) {
        Some((sha2, other)) if sha2.strip_prefix(PREFIX).is_some_and(is_sha2) => {
            native::check(other).map(|_| text)
        }
        _ => Err(DatabaseCode::Verifier
            .refuse("the migrating node's output is not a verifier of caching_sha2_password")),
    }
}

/// A client's answer to the server's `challenge`. It suffices once the server has the password in its cache.
#[cfg(unix)]
pub fn proof(password: &SecretString, challenge: &[u8]) -> Vec<u8> {
    let once = hash(&[password.expose_secret().as_bytes()]);
    let mask = hash(&[&hash(&[&once]), challenge]);
    once.iter().zip(mask).map(|(byte, mask)| byte ^ mask).collect()
}

fn hash(parts: &[&[u8]]) -> Vec<u8> {
    Sha256::digest(parts.concat()).to_vec()
}

/// The SHA-256 variant of Unix `crypt`. The `sha-crypt` crate cuts a salt to the standard's 16 bytes; MySQL uses 20.
fn sha256_crypt(password: &[u8], salt: &[u8]) -> String {
    let stretch = |digest: &[u8], length| digest.iter().copied().cycle().take(length).collect::<Vec<u8>>();
    let alternate = hash(&[password, salt, password]);
    let mut first = [password, salt, &stretch(&alternate, password.len())].concat();
    let mut bits = password.len();
    while bits > 0 {
        first.extend_from_slice(if bits & 1 == 1 { &alternate } else { password });
        bits >>= 1;
    }
    let mut digest = hash(&[&first]);
    let key = stretch(&hash(&[&password.repeat(password.len())]), password.len());
    let salt = stretch(&hash(&[&salt.repeat(16 + usize::from(digest[0]))]), salt.len());
    for round in 0..ROUNDS {
        let (head, tail) = if round % 2 == 1 { (&key, &digest) } else { (&digest, &key) };
        let salted: &[u8] = if round % 3 == 0 { &[] } else { &salt };
        let keyed: &[u8] = if round % 7 == 0 { &[] } else { &key };
        digest = hash(&[head, salted, keyed, tail]);
    }
    // Three bytes in the standard's order make four letters, lowest bits first.
    let groups = (0..10).map(|group| [0, 10, 20].map(|offset| digest[(21 * group + offset) % 30]));
    let letters = groups.chain([[0, digest[31], digest[30]]]).flat_map(|bytes| {
        let value = bytes.iter().fold(0, |value: usize, byte| value << 8 | usize::from(*byte));
        [0, 6, 12, 18].map(|shift| char::from(ALPHABET[(value >> shift) & 63]))
    });
    letters.take(DIGEST_LENGTH).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// From `mysql.user` of MySQL 8.4.2.
    #[test]
    fn it_agrees_with_the_server() {
        let salt = b"\x0b*gNA\x13sTNgZ/\x01t&\x1fH\x03jn";
        assert_eq!(sha256_crypt(b"app-secret", salt), "2A9vmlmJRJxEGLeP9hh1MVAIh7xQFwmgi8Aqi3wut7.");
    }

    #[test]
    fn only_a_verifier_passes() {
        let made = verifier(&SecretString::from("app-secret"));
        assert!(check(&made).is_ok());
        for bad in ["", "two words", &made[1..], &made.replace(' ', "' "), &format!("{made}'")] {
            assert_eq!(check(bad).unwrap_err().code, DatabaseCode::Verifier, "{bad}");
        }
    }
}
