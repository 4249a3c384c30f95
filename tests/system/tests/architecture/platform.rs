//! File system calls that differ between Linux and Windows go through `platform/`. This reads the source, because clippy on Linux
//! does not see the code for Windows.

use super::{code, is_test_file, sources};

/// Each call, and what `lockkeeper_platform::fs` has in its place.
const CALLS: [(&str, &str); 10] = [
    (".sync_all(", "sync_all or sync_directory"),
    ("File::sync_", "sync_all or sync_directory"),
    (".sync_data(", "sync_data"),
    ("fs::rename", "rename"),
    ("statvfs", "room"),
    ("Disks::new", "room"),
    ("set_permissions(", "set_mode"),
    ("junction::", "symlink"),
    ("os::unix::fs", "the item of the same name"),
    ("os::windows::fs", "the item of the same name"),
];

/// Not built for Windows, like every file named `unix.rs`.
const LINUX_ONLY: [&str; 6] = [
    "coordinator/demo/",
    "node-agent/adapters/src/sandbox/inside.rs",
    "node-agent/adapters/src/sandbox/inside/trust.rs",
    "node-agent/adapters/src/exec/launch/",
    "node-agent/adapters/src/spawn/startable.rs",
    "node-agent/database/src/engines/sqlite/",
];

fn violations(source: &str) -> Vec<String> {
    let shipped = code(source.split("\nmod tests {").next().unwrap_or_default());
    let shipped = shipped.replace("lockkeeper_platform::fs::", "");
    let found = CALLS.iter().filter(|(call, _)| shipped.contains(call));
    found.map(|(call, instead)| format!("{call}: use {instead} from lockkeeper_platform::fs")).collect()
}

#[test]
fn file_system_calls_that_differ_go_through_the_platform_crate() {
    assert_eq!(violations("File::open(directory).and_then(|d| d.sync_all())").len(), 1);
    let mut found = Vec::new();
    for (path, text) in ["coordinator", "node-agent", "proto"].into_iter().flat_map(sources) {
        let linux_only = path.ends_with("unix.rs") || LINUX_ONLY.iter().any(|place| path.starts_with(place));
        if !linux_only && !is_test_file(&path) {
            found.extend(violations(&text).iter().map(|call| format!("{}: {call}", path.display())));
        }
    }
    assert!(found.is_empty(), "{found:#?}");
}
