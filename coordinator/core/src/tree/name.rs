//! Paths in a recorded tree.

use super::Name;

/// How many paths a sentence names.
const NAMED_MAX: usize = 10;

/// Directories of what an application makes again by itself, often from its program files.
pub(super) const CACHES: [&[u8]; 5] = [b"cache", b"caches", b".cache", b"temp", b"tmp"];

/// The directory and the last part; none for the root.
pub fn split(path: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut parts = path.rsplitn(2, |byte| *byte == b'/');
    let last = parts.next().filter(|last| !last.is_empty())?;
    Some((parts.next().unwrap_or_default(), last))
}

pub fn join(directory: &[u8], below: &[u8]) -> Name {
    let separator: &[u8] = if directory.is_empty() || below.is_empty() { b"" } else { b"/" };
    [directory, separator, below].concat()
}

/// The path itself, then each directory above it, ending with the root.
pub fn upwards(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::successors(Some(path), |path| Some(split(path)?.0))
}

/// Whether the path is one of these, or lies below one.
pub fn is_within(path: &[u8], tops: &[Name]) -> bool {
    tops.iter().any(|top| upwards(path).any(|above| above == top))
}

/// Whether Python makes it again by itself.
pub fn is_byte_code(path: &[u8]) -> bool {
    path.split(|byte| *byte == b'/').any(|part| part == b"__pycache__")
}

fn parts(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    path.split(|byte| *byte == b'/')
}

/// Whether the path ends with a dot and one of these words.
fn has_ending(path: &[u8], endings: &str) -> bool {
    let last = split(path).unwrap_or_default().1;
    let ending = last.iter().rposition(|byte| *byte == b'.').map(|dot| &last[dot + 1..]);
    endings.split(' ').any(|known| Some(known.as_bytes()) == ending)
}

/// Whether it is named like a log, a pid file or byte code. An upload can have such a name, so nothing may be lost because of it.
pub fn is_by_product(path: &[u8]) -> bool {
    is_byte_code(path)
        || parts(path).any(|part| matches!(part, b"log" | b"logs"))
        || has_ending(path, "log out pid")
}

/// The same without code, such as `lib/log/x.jar`.
pub fn is_log(path: &[u8]) -> bool {
    is_by_product(path) && !is_code(path)
}

/// Whether it is named like a program or a library.
pub fn is_code(path: &[u8]) -> bool {
    is_byte_code(path)
        || has_ending(path, "cjs class dll ear exe jar js map mjs php pl py pyc rb sh so sql ts war")
}

/// Whether it is byte code, or lies in a directory that is named like a cache. `/tmp` and `/var/tmp` are none.
pub fn is_in_cache(path: &[u8]) -> bool {
    let path = path.strip_prefix(b"/").unwrap_or(path);
    let path =
        [b"tmp/".as_slice(), b"var/tmp/"].iter().find_map(|top| path.strip_prefix(*top)).unwrap_or(path);
    is_byte_code(path) || parts(path).any(|part| CACHES.contains(&part))
}

/// Whether it lies where releases keep their libraries.
pub fn is_in_library(path: &[u8]) -> bool {
    parts(path).any(|part| matches!(part, b"lib" | b"node_modules" | b"site-packages" | b"vendor"))
}

/// Whether it is named like a file of settings, or like a key.
pub fn is_setting(path: &[u8]) -> bool {
    let lower = path.to_ascii_lowercase();
    let mut words = lower.split(|byte| b"/-_.".contains(byte));
    let is_called_so = words.any(|word| {
        matches!(
            word,
            b"conf" | b"config" | b"configuration" | b"etc" | b"localsettings" | b"setenv" | b"settings"
        )
    });
    let endings = "cfg cnf crt env htaccess ini jks key p12 pem properties toml yaml yml";
    !is_in_library(path) && !is_byte_code(path) && (is_called_so || has_ending(&lower, endings))
}

/// Some paths for a sentence, on one line: `a, b and 7 more`.
pub fn listed(paths: &[String]) -> String {
    let named: Vec<_> =
        paths.iter().take(NAMED_MAX).map(|path| path.replace(char::is_control, "?")).collect();
    match paths.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}
