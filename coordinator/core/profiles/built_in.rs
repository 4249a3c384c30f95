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
pub const COMPATIBLE_EDITS: [(&str, &str); 4] = [
    // generic, with release.data and an optional schema.query.
    (
        "c5cff9894c8c7076806a7c6c879bce05e143315696b4c058c80bdc41351ec7bc",
        "ce5ce692f7321d7d7bc37a1da836e4fcdfe4682e85b1b299d8be3c565ccac422",
    ),
    // linux, with release.data.
    (
        "3e4aac354aca9d05d24482eb30d6dda04400d98084750504f5342b00e9cb5f5d",
        "0f645211130fbc6803c66b10cf4cbd0b03df5de1ca961711ca415f3d007000e9",
    ),
    // keycloak, with release.data.
    (
        "663ff171d5df0f2533b2bdb69a59246784c3fe5cb1cf0030ac7aae093b049ec3",
        "7c5e01dc9706cc28744ba5f24e903b4c86df5c291eda7ae4448475a1bca153a1",
    ),
    // alfresco-v2, with release.data.
    (
        "c540ece51d744adb3bf40e0d3154da7dfcb4f6b20b3902b9f0ffbdfd933d9d96",
        "8cf8c0fc959f2cdf2874800066300189ca6326ab3b94db7603fef903ac72d331",
    ),
];
