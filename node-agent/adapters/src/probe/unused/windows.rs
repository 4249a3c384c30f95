//! Who uses a directory, Windows tells to no program that asks politely.

use super::ProbeResult;
use std::{io, path::Path};

pub(super) async fn look(directory: &str) -> ProbeResult {
    ProbeResult::Missed(format!("{directory}: on Windows its users cannot be determined"))
}

/// None is known. A file that is in use cannot be removed there.
pub(crate) fn user(_directory: &Path) -> io::Result<Option<String>> {
    Ok(None)
}
