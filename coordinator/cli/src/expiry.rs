//! The end of the caller's own certificate: a warning before it, and a renewal after it if an admin has permitted one.

use crate::{
    error::CliError,
    out,
    render::moment::{Moment, span},
};
use lockkeeper_coordinator::pki::{OperatorContext, keeper::WARN_BELOW, renew::renew_person};
use lockkeeper_proto::transport::{Credentials, PeerIdentity, Revocations, Tls};
use std::path::Path;

/// The context at `path`, with a certificate that has not expired.
pub fn valid_context(path: &Path) -> Result<OperatorContext, CliError> {
    let context = OperatorContext::read(path)?;
    let tls = Tls::new(context.credentials.clone(), Revocations::none())?;
    let PeerIdentity::Operator { name, .. } = tls.subject().identity else { return Ok(context) };
    let (end, now) = (tls.lifetime().not_after_ms, Moment::system().now);
    if let Some(left) = end.checked_sub(now) {
        if left < WARN_BELOW.0 {
            out::say(&format!(
                "warning: the certificate of {name} expires in {}; it is renewed then if an admin has run: lockkeeper operator renew {name}",
                span(left)
            ));
        }
        return Ok(context);
    }
    let expired = |why| CliError::Expired { name: name.to_string(), ago: span(now - end), why };
    let credentials = renewed(&context).map_err(expired)?;
    OperatorContext::replace_certificate(path, &credentials)?;
    out::say(&format!("note: the certificate of {name} had expired and is renewed"));
    Ok(OperatorContext { credentials, ..context })
}

/// On a thread of its own, because contexts are read by synchronous code inside a runtime.
fn renewed(context: &OperatorContext) -> Result<Credentials, String> {
    let ask = || {
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|e| e.to_string())?;
        runtime.block_on(renew_person(&context.credentials, &context.addresses))
    };
    std::thread::scope(|scope| scope.spawn(ask).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
