//! Connections between agents, operators and the local socket: TLS, accept loop, channels, peer identity, trace
//! context. rustls types stop here. Knows nothing of the services that run above it, and issues no certificates.

mod certificate;
mod config;
mod dial;
mod digest;
mod error;
mod io;
pub mod limits;
mod listen;
mod peer;
#[cfg(windows)]
mod pipe;
mod reason;
mod redacted;
mod revocation;
mod serve;
mod site;
mod speaking;
mod tls;
mod trace;
#[cfg(unix)]
mod unix;
mod verify;

pub use certificate::{
    IdentityFault, Lifetime, Serial, Subject, lifetime, node_uri, operator_uri, role_unit,
};
pub use dial::{
    Dialer, TlsDialer, channel, join_channel, local_channel, patient_local_channel, renew_channel,
};
pub use digest::CaDigest;
pub use error::{CertificateRefusal, TransportError, code_of, coded_status, is_silence};
pub use io::{Incoming, PeerIo, Wire};
pub use listen::{Accepted, ListenLimits, listen};
pub use peer::{ExpectedPeer, NodePeer, PeerIdentity, PeerInfo, node, peer, peer_info};
#[cfg(windows)]
pub use pipe::listen_local;
pub use revocation::Revocations;
pub use serve::{ServeError, joining_server, peer_server, renewing_server};
pub use site::{Guests, SiteCertificate};
pub use speaking::{Speaking, speaker};
pub use tls::{Credentials, Tls, crypto_provider, install_crypto};
pub use trace::{InjectTrace, TraceParent, adopt_trace};
#[cfg(unix)]
pub use unix::listen_local;
