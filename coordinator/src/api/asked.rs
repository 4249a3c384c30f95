//! What every change that a person asks for has: a reason, and a trace that goes on.

use super::{
    Api,
    answer::{bad, group_status},
};
use lockkeeper_core::{
    identity::Actor,
    ids::RequestId,
    rollout::{Command, Reply},
};
use lockkeeper_proto::{
    port::{Group as _, Proposal},
    transport::{TraceParent, adopt_trace},
};
use tonic::{Request, Status};
use tracing::Instrument as _;

/// A reason that says something.
pub(super) fn reasoned(reason: String) -> Result<String, Status> {
    if reason.trim().is_empty() {
        return Err(bad("reason", "required; it is recorded in the history"));
    }
    Ok(reason)
}

/// The server's span of one call, a child of the caller's.
pub(super) fn span<T>(request: &Request<T>, call: &'static str) -> tracing::Span {
    let span = tracing::info_span!("operator", call);
    adopt_trace(request, &span);
    span
}

impl Api {
    /// Proposes in a span of its own, so that the caller's trace goes on into the log.
    pub(super) async fn change(
        &self,
        id: String,
        actor: Actor,
        span: tracing::Span,
        command: Command,
    ) -> Result<Reply, Status> {
        if id.is_empty() || id.len() > 128 {
            return Err(bad("request_id", "1 to 128 characters are needed"));
        }
        let trace = TraceParent::of(&span).map(|t| t.as_str().to_owned()).unwrap_or_default();
        let proposal = Proposal { id: RequestId(id), actor: Some(actor), trace, command };
        self.group.propose(proposal).instrument(span).await.map_err(|e| group_status(&e))
    }
}
