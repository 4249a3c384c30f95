//! What a test has to tell although it passed.

use anyhow::Result;
use std::path::Path;

/// Prints a table and leaves it where `tests/run` shows it from.
#[expect(clippy::disallowed_methods, reason = "tests/run names the directory by the environment")]
pub fn show(name: &str, table: &str) -> Result<()> {
    println!("{table}");
    match std::env::var_os("LOCKKEEPER_TABLES") {
        Some(directory) => {
            let file = Path::new(&directory).join(name).with_extension("txt");
            Ok(std::fs::write(file, format!("{table}\n"))?)
        }
        None => Ok(()),
    }
}
