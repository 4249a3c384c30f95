//! Paths with wildcards: `*` within a name, and `**` for any number of directories. No other character is special.

use glob::{MatchOptions, Pattern};
use std::{
    io,
    path::{Path, PathBuf},
};

const OPTIONS: MatchOptions = MatchOptions {
    case_sensitive: true,
    require_literal_separator: true,
    require_literal_leading_dot: false,
};

fn escaped(pattern: &str) -> String {
    pattern.split('*').map(Pattern::escape).collect::<Vec<_>>().join("*")
}

pub fn is_pattern(path: &Path) -> bool {
    path.to_string_lossy().contains('*')
}

/// The first thousand files and directories that match below a directory. As in a shell, `*` passes over hidden ones.
pub fn matching(directory: &Path, pattern: &str) -> Vec<PathBuf> {
    let whole = format!("{}/{}", Pattern::escape(&directory.to_string_lossy()), escaped(pattern));
    // The library's own option for this would also hide a name that the pattern spells out.
    let is_shown = |path: &PathBuf| {
        let mut parts = path.iter().rev().zip(pattern.rsplit('/'));
        parts.all(|(name, wanted)| wanted.starts_with('.') || !name.as_encoded_bytes().starts_with(b"."))
    };
    glob::glob(&whole).into_iter().flatten().flatten().filter(is_shown).take(1000).collect()
}

/// The files that match, in order.
pub fn files(pattern: &Path) -> io::Result<Vec<PathBuf>> {
    let options = MatchOptions { case_sensitive: !cfg!(windows), ..OPTIONS };
    let found = glob::glob_with(&escaped(&pattern.to_string_lossy()), options).map_err(io::Error::other)?;
    let mut files = found.collect::<Result<Vec<_>, _>>().map_err(io::Error::other)?;
    files.retain(|file| file.is_file());
    Ok(files)
}

/// Whether `path`, or a directory above it, matches. Case counts on every system, so that all members agree.
pub fn covers(pattern: &str, path: &Path) -> bool {
    let matches = |pattern: Pattern| path.ancestors().any(|part| pattern.matches_path_with(part, OPTIONS));
    path.starts_with(pattern) || (pattern.contains('*') && Pattern::new(&escaped(pattern)).is_ok_and(matches))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_covers_what_is_below_a_match() {
        for (pattern, path, covered) in [
            ("conf", "conf/server.xml", true),
            ("**/logs", "logs/a.log", true),
            ("**/logs", "services/auth/logs/old/a.log", true),
            ("**/logs", "services/logs.dll", false),
            ("*.json", "services/settings.json", false),
            ("[a]/*.json", "[a]/settings.json", true),
            ("[a]/*.json", "a/settings.json", false),
        ] {
            assert_eq!(covers(pattern, Path::new(path)), covered, "{pattern}, {path}");
        }
    }
}
