//! What is different on a provider's server, for every engine.

/// Ends the name of an account that is the provider's own. It cannot be locked out, and needs no declaration.
pub const PROVIDERS_ACCOUNT: &str = " of the provider";

/// The kind of a session with which the provider monitors or maintains its server. Nobody else can end it.
pub const PROVIDERS_SESSION: &str = "provider's session";
