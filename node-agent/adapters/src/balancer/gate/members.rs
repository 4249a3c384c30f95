//! How the gate learns where it can pass requests.

use crate::balancer::{Admin, Haproxy};
use lockkeeper_core::spec::Hold;
use lockkeeper_setup::nginx::{edit, servers, with_port};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(in crate::balancer) enum Members {
    /// The file with the server lines that nginx has loaded.
    Nginx(PathBuf),
    Haproxy {
        socket: String,
        backend: String,
        servers: Vec<String>,
    },
}

/// The addresses that get requests now.
#[derive(Debug, Clone, Default)]
pub(super) struct Servers {
    pub members: Vec<String>,
    /// They answer once the hold is over.
    pub backups: Vec<String>,
    /// Whether the balancer's way to the gate was closed, which another agent or a person can do too.
    pub is_cut_off: bool,
}

impl Members {
    /// None if the balancer does not tell.
    pub(super) async fn read(&self) -> Option<Servers> {
        match self {
            Self::Nginx(file) => {
                let all = servers(&edit::with_gate(&std::fs::read_to_string(file).ok()?, None));
                let those = |backup| {
                    let up = all.iter().filter(|server| !server.down && server.backup == backup);
                    up.map(|server| with_port(&server.address)).collect()
                };
                Some(Servers { members: those(false), backups: those(true), is_cut_off: false })
            }
            Self::Haproxy { socket, backend, servers } => {
                let haproxy = Haproxy::new(socket, backend).ok()?;
                let places = haproxy.places(servers).await.ok()?.into_iter();
                let members =
                    places.filter(|(_, serves)| *serves).map(|(place, _)| place.to_string()).collect();
                let is_cut_off = haproxy.told(&[Hold::UPLOADS]).await.ok()? != [Some(Admin::Ready)];
                Some(Servers { members, backups: Vec::new(), is_cut_off })
            }
        }
    }
}
