//! On Windows an application is a service, and its service manager starts it.

use super::DetachedApplication;
use crate::code::HostCode;
use lockkeeper_agent::host::Failure;
use std::{io, path::Path};

const WHY: &str = "on Windows an application is started as a service; name it under windows.services";

pub async fn start(_program: &Path, _application: &DetachedApplication) -> Result<(), Failure> {
    Err(HostCode::ServiceNotStarted.failure(WHY))
}

pub fn detach() -> io::Result<()> {
    Err(io::Error::other(WHY))
}

pub fn become_application() -> io::Result<()> {
    Err(io::Error::other(WHY))
}
