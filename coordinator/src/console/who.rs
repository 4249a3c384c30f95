//! Who looks at the page: by the certificate of the connection, or by a pass.

use super::{Console, Pass};
use axum::http::{HeaderMap, header::AUTHORIZATION};
use lockkeeper_proto::{
    port::Group as _,
    transport::{PeerIdentity, PeerInfo},
};

/// What stands before a pass in a header.
const BEARER: &str = "Bearer ";

impl Console {
    /// Whoever showed this pass.
    pub(super) fn by_pass(&self, text: &str) -> Option<Pass> {
        let view = self.api.group.follow().borrow().clone();
        Pass::read(text, &self.api.keys, &view.state, self.api.clock.wall_ms())
    }

    /// Whoever sent these headers. Only a page of ours can put a pass there, and no browser adds it by itself: so it also proves
    /// that the person asked, and not another site in the person's name.
    pub(super) fn by_header(&self, headers: &HeaderMap) -> Option<Pass> {
        self.by_pass(headers.get(AUTHORIZATION)?.to_str().ok()?.strip_prefix(BEARER)?)
    }

    /// Whoever's certificate the connection showed; as a pass, with which the page goes on elsewhere.
    pub(super) fn by_certificate(&self, info: &PeerInfo) -> Option<Pass> {
        let PeerIdentity::Operator { name, role, .. } = &info.identity else { return None };
        let (serial, lifetime) = info.certificate.as_ref()?;
        let role = self.api.group.follow().borrow().state.trust.role_of(name.as_str(), *role)?;
        let pass = Pass::made(name.to_string(), role, self.api.clock.wall_ms());
        Some(Pass { ends: pass.ends.min(lifetime.not_after_ms), credentials: vec![serial.id()], ..pass })
    }
}
