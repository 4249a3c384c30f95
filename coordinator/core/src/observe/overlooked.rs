//! What a host shows of the old release that an upgrade would leave running, or start again.

use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The address and port from which a client is connected to a database server.
pub type ClientSocket = (String, u16);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Overlooked {
    /// An active unit that an upgrade does not stop.
    Unit {
        unit: String,
        /// Its connections to the database server. Without any, it is listed because it runs from the application's installation.
        sockets: BTreeSet<ClientSocket>,
    },
    Pooler {
        /// Its connections to the database server.
        sockets: BTreeSet<ClientSocket>,
    },
    /// The application's units or its web server name the directory of the installed release, and none names the link.
    FixedRelease {
        /// That directory.
        directory: String,
        /// The link that an upgrade switches.
        link: String,
    },
    /// They name neither.
    UnusedLink {
        /// The link that an upgrade switches.
        link: String,
    },
    /// A container's program is in a volume, which a new image may leave as it is.
    ProgramInVolume {
        /// Its path in the container.
        program: String,
    },
    /// A kind that a later release has added.
    #[serde(other)]
    Unknown,
}
