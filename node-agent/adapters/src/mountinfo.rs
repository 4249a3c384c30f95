//! The mount table of a process, from `/proc/PID/mountinfo`.

use procfs_core::process::MountInfo;

/// The mounts in the kernel's order, with their paths unescaped.
pub(crate) fn parse(text: &str) -> impl Iterator<Item = MountInfo> {
    text.lines().filter_map(|line| MountInfo::from_line(line).ok()).map(|mount| MountInfo {
        root: unescape(&mount.root),
        mount_point: unescape(&mount.mount_point.to_string_lossy()).into(),
        ..mount
    })
}

/// procfs leaves the kernel's octal escapes in place. The backslash comes last, so that nothing is unescaped twice.
fn unescape(field: &str) -> String {
    let escapes = [("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\043", "#"), ("\\134", "\\")];
    escapes.iter().fold(field.to_owned(), |text, (escape, character)| text.replace(escape, character))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_escapes_are_replaced_and_only_once() {
        assert_eq!(unescape("a\\04"), "a\\04");
        assert_eq!(unescape("a\\040b\\134040"), "a b\\040");
    }
}
