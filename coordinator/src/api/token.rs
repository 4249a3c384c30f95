//! Join tokens at the API.

use super::{
    Api,
    answer::{applied, bad},
};
use crate::{
    limits,
    pki::{JoinToken, TokenSecret},
};
use lockkeeper_core::{
    identity::Actor,
    ids::MemberName,
    rollout::Command,
    time::{LogTime, Millis},
};
use lockkeeper_proto::pb::{OperatorTokenCreateReply, OperatorTokenCreateRequest};
use tonic::Status;

impl Api {
    pub(super) async fn join_token(
        &self,
        actor: Actor,
        span: tracing::Span,
        r: OperatorTokenCreateRequest,
    ) -> Result<OperatorTokenCreateReply, Status> {
        let member: MemberName = r.member.parse().map_err(|e| bad("member", e))?;
        let life = Millis(r.valid_seconds.saturating_mul(1000).clamp(1000, limits::JOIN_TOKEN_MAX.0));
        let expires = LogTime(self.clock.wall_ms().saturating_add(life.0));
        let (cluster, addresses) = self.token_parts()?;
        let authority = lockkeeper_proto::transport::CaDigest::of(
            self.keys.roots().last().ok_or_else(|| bad("node", "it holds no root certificate"))?,
        );
        let secret = TokenSecret::generate();
        let token = JoinToken { cluster, addresses, authority, member: member.clone(), secret, expires };
        let command = Command::TokenCreate { hash: token.token_hash(), member, expires };
        applied(self.change(r.request_id, actor, span, command).await?)?;
        let token = token.to_text().map_err(|e| bad("token", e))?;
        Ok(OperatorTokenCreateReply { token, expires_ms: expires.0 })
    }
}
