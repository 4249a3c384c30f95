//! Paths on members, as text. The planner need not run on the system that a path is meant for, so `std::path` cannot interpret it.

/// Whether it begins with a drive (`D:\`) or a share (`\\files\`).
pub fn is_windows(path: &str) -> bool {
    match path.as_bytes() {
        [drive, b':', b'\\' | b'/', ..] => drive.is_ascii_alphabetic(),
        [b'\\', b'\\', server, ..] => *server != b'\\',
        _ => false,
    }
}

/// Whether it means the same in every working directory.
pub fn is_absolute(path: &str) -> bool {
    path.starts_with('/') || is_windows(path)
}

/// What an absolute path looks like, for whoever wrote `found` instead.
pub fn allowed(found: &str) -> &'static str {
    if found.contains(['\\', ':']) {
        r"a path that begins with /, with a drive (D:\) or with a share (\\files\)"
    } else {
        "a path that begins with /"
    }
}

/// `path` beside others in `root`, unless it stands for itself.
pub(crate) fn join(root: &str, path: &str) -> String {
    if is_absolute(path) {
        path.to_owned()
    } else if is_windows(root) && root.contains('\\') {
        // Installers and cmd.exe take a slash for the beginning of an option.
        format!(r"{}\{}", root.trim_end_matches(['\\', '/']), path.replace('/', r"\"))
    } else {
        format!("{}/{path}", root.trim_end_matches('/'))
    }
}

/// Whether a directory is the other one or a part of it.
pub fn lies_in(inner: &str, outer: &str) -> bool {
    let (inner, outer) = (comparable(inner), comparable(outer));
    let rest = inner.strip_prefix(outer.trim_end_matches('/'));
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Windows takes both slashes, and capitals for small letters.
fn comparable(path: &str) -> String {
    if is_windows(path) { path.replace('\\', "/").to_lowercase() } else { path.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drives_and_shares_are_absolute() {
        for path in ["/opt", r"D:\", r"d:\Program Files", "D:/media", r"\\files\uwm", r"\\?\D:\media"] {
            assert!(is_absolute(path), "{path}");
        }
        for path in ["", "opt", "D:", "D:media", r"\media", r"\\", r"\\\x", r"1:\x", r"media\D:\x", "ü:/x"] {
            assert!(!is_absolute(path), "{path}");
        }
    }

    #[test]
    fn a_path_is_joined_as_its_root_is_written() {
        assert_eq!(join("/opt/a/", "1.0"), "/opt/a/1.0");
        assert_eq!(join(r"D:\media\", "uwm/8.6"), r"D:\media\uwm\8.6");
        assert_eq!(join("D:/media", "8.6"), "D:/media/8.6");
        assert_eq!(join(r"D:\media", r"E:\current"), r"E:\current");
    }

    #[test]
    fn only_windows_takes_capitals_and_backslashes_for_the_same() {
        assert!(lies_in(r"d:\FILES\new", "D:/Files/") && lies_in(r"D:\Files", r"D:\Files\"));
        assert!(!lies_in(r"D:\Files2", r"D:\Files") && !lies_in(r"E:\Files", r"D:\Files"));
        assert!(
            lies_in("/srv/a/b", "/srv/a/")
                && !lies_in("/srv/A/b", "/srv/a")
                && !lies_in(r"/srv/a\b", "/srv/a")
        );
    }
}
