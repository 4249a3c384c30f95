//! The built-in profiles.
//!
//! Stored clusters and active rollouts name their profile, so a released one must keep planning the same steps. A corrected
//! procedure is a new profile, `NAME-v2`, which supersedes `NAME`.

/// As (file name, text).
pub const BUILT_IN: [(&str, &str); 11] = [
    ("generic.toml", include_str!("generic.toml")),
    ("alfresco.toml", include_str!("alfresco.toml")),
    ("profisee.toml", include_str!("profisee.toml")),
    ("prysm-chc.toml", include_str!("prysm-chc.toml")),
    ("uwm.toml", include_str!("uwm.toml")),
    ("alfresco-v2.toml", include_str!("alfresco-v2.toml")),
    ("profisee-v2.toml", include_str!("profisee-v2.toml")),
    ("prysm-chc-v2.toml", include_str!("prysm-chc-v2.toml")),
    ("uwm-v2.toml", include_str!("uwm-v2.toml")),
    ("linux.toml", include_str!("linux.toml")),
    ("keycloak.toml", include_str!("keycloak.toml")),
];

/// Those that 0.3.0 added, besides successors.
pub const ADDED: [&str; 2] = ["linux", "keycloak"];

/// Edits that only accept more cluster files, as (digest of the text, released digest). Such a profile keeps its released digest,
/// by which stored trials and timings refer to it.
pub const COMPATIBLE_EDITS: [(&str, &str); 1] = [(
    // generic, with an optional schema.query.
    "c99abf16486f91ed053a885fcbf05a108c0613847d03439637eab5b0c65e5481",
    "ce5ce692f7321d7d7bc37a1da836e4fcdfe4682e85b1b299d8be3c565ccac422",
)];
