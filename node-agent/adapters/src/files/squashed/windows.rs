//! On Windows the agent reaches every share with its own account.

use std::path::Path;

pub(crate) fn reach<T: Send>(_path: &Path, work: impl FnOnce() -> T + Send) -> T {
    work()
}
