//! Windows has no packages whose scripts would be traced.

use std::io;

pub(crate) fn run(_argv: &[&str], _skips: super::Skips<'_>) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}
