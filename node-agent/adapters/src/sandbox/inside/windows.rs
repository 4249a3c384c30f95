//! Windows makes no place apart.

use super::Apart;
use std::{io, path::Path};

pub fn enter(_dir: &Path) -> io::Result<Apart> {
    Err(io::ErrorKind::Unsupported.into())
}

/// There are none.
pub enum Forwarders {}

impl Forwarders {
    /// Never comes to this.
    pub fn cut(&self, _is_cut: bool) {
        match *self {}
    }
}

/// Never comes to this.
pub async fn serve(_dir: &Path, _apart: &Apart) -> io::Result<Forwarders> {
    Err(io::ErrorKind::Unsupported.into())
}

/// There are none.
pub enum Services {}

impl Services {
    pub async fn start(_apart: &Apart) -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Never comes to this.
    pub async fn alone(&self) {
        match *self {}
    }
}
