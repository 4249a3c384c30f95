//! The pure crates know no I/O, async, clock or randomness.

use super::{code, dependencies, is_test_file, metadata, sources};

/// Directories below `coordinator/`.
const PURE: [&str; 4] = ["core", "setup", "discover", "pages"];

#[test]
fn pure_crates_compile_without_a_runtime() {
    let found = dependencies(&metadata());
    for bad in ["tokio", "tonic", "prost", "rustls", "openraft", "tracing", "rand", "rustix", "uuid", "jiff"]
    {
        for name in PURE.map(|name| format!("lockkeeper-{name}")) {
            assert!(!found[&name].contains(bad), "{name} depends on {bad}");
        }
    }
}

#[test]
fn pure_crates_name_no_io_clock_or_randomness() {
    let banned = [
        "async fn",
        "tokio",
        "SystemTime",
        "Instant",
        "HashMap",
        "HashSet",
        "std::fs",
        "std::net",
        "std::env",
        "std::process",
        "std::thread",
        "std::io",
        "println!",
        "tracing::",
        "rand::",
        "unsafe ",
    ];
    for (path, text) in PURE.iter().flat_map(|name| sources(&format!("coordinator/{name}/src"))) {
        if is_test_file(&path) {
            continue;
        }
        for word in banned {
            assert!(!code(&text).contains(word), "{} has {word:?}", path.display());
        }
    }
}
