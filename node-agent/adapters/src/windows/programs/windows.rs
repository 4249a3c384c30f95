//! The list of programs, from the registry itself.

use super::{LISTS, Program};
use crate::HostCode;
use lockkeeper_agent::host::Failure;
use windows_registry::LOCAL_MACHINE;

/// Every entry that has a name and a version.
pub async fn all() -> Result<Vec<Program>, Failure> {
    let mut all = Vec::new();
    // A server without any 32-bit program may lack their list.
    for list in LISTS.iter().filter_map(|list| LOCAL_MACHINE.open(list).ok()) {
        let codes =
            list.keys().map_err(|error| HostCode::Files.failure(format!("the list of programs: {error}")))?;
        all.extend(codes.filter_map(|code| {
            let entry = list.open(&code).ok()?;
            let (name, version) =
                (entry.get_string("DisplayName").ok()?, entry.get_string("DisplayVersion").ok()?);
            Some(Program { code, name, version })
        }));
    }
    Ok(all)
}
