//! Whether Windows would start a program, told without starting it.

use std::path::Path;

/// Why the system would refuse it. Where it looks for a name without a place, Windows knows best.
pub fn startable(program: &str) -> Result<(), String> {
    let path = Path::new(program);
    if path.is_absolute() && !path.is_file() && !path.with_added_extension("exe").is_file() {
        return Err(format!("{program} is not a file"));
    }
    Ok(())
}
