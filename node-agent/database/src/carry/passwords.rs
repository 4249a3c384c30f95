//! Password hashes that the new release has rewritten.
//!
//! Some releases change the scheme at each user's next login and not in the migration, as WordPress 6.8 does. The old release could not
//! verify such a hash, so that user would be locked out.

use regex::Regex;
use std::sync::LazyLock;

/// A longer literal is no hash, and is not decoded.
pub(super) const LITERAL_MAX: usize = 600;

/// The beginnings of crypt(3) and PHC, of Django, and of LDAP and Spring.
static HASH: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"^(\$[A-Za-z0-9-]{1,20}\$|(?:pbkdf2_sha|argon2|bcrypt|scrypt)[a-z0-9_]*\$|\{[A-Za-z0-9@_-]{2,30}\})[!-~]{20,}$")
        .expect("the pattern is valid")
});

fn scheme(text: &str) -> Option<&str> {
    Some(HASH.captures(text)?.get(1)?.as_str())
}

/// Whether `new` is a hash of another scheme than `old`, which may be a bare digest.
pub(super) fn is_rehashed(old: &str, new: &str) -> bool {
    scheme(new).is_some_and(|new| match scheme(old) {
        Some(old) => old != new,
        None => old.len() >= 32 && old.bytes().all(|byte| byte.is_ascii_hexdigit()),
    })
}

#[cfg(test)]
mod tests {
    use super::is_rehashed;

    #[test]
    fn only_another_scheme_counts() {
        let hash = |scheme: &str| format!("{scheme}B4dG8kP1sX0aQ7rT2uV9wY3zC6eF5hJ");
        for (old, new) in
            [("$P$", "$wp$2y$10$"), ("pbkdf2_sha256$1$", "argon2$argon2id$"), ("{SSHA}", "{bcrypt}")]
        {
            assert!(is_rehashed(&hash(old), &hash(new)) && !is_rehashed(&hash(new), &hash(new)), "{new}");
        }
        assert!(is_rehashed("5f4dcc3b5aa765d61d8327deb882cf99", &hash("$2y$")));
        assert!(
            !is_rehashed("", &hash("$2y$"))
                && !is_rehashed(&hash("$P$"), "$x$ is what the formula calls the width")
        );
    }
}
