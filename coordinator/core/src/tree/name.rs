//! Paths in a recorded tree.

use super::Name;

/// How many paths a sentence names.
const NAMED_MAX: usize = 10;

/// The directory and the last part; none for the root.
pub fn split(path: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut parts = path.rsplitn(2, |byte| *byte == b'/');
    let last = parts.next().filter(|last| !last.is_empty())?;
    Some((parts.next().unwrap_or_default(), last))
}

/// A path below a directory.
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

/// Whether it is a log, a pid file or byte code. Nobody wants an earlier state of those back.
pub fn is_by_product(path: &[u8]) -> bool {
    is_byte_code(path)
        || path.split(|byte| *byte == b'/').any(|part| matches!(part, b"log" | b"logs"))
        || [".log", ".out", ".pid"].iter().any(|ending| path.ends_with(ending.as_bytes()))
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
