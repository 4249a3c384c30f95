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
    // generic, with release.data, units for commands and an optional schema.query.
    (
        "6a3be3e0143d1eb96b9fce59b796c40f33b23c54edf729f0875e47f1402a4120",
        "ce5ce692f7321d7d7bc37a1da836e4fcdfe4682e85b1b299d8be3c565ccac422",
    ),
    // linux, with release.data and units for commands.
    (
        "d313dd7323a98179bfa3b8163cc161e25a8dfd845cfbb5661bdba39f38686919",
        "0f645211130fbc6803c66b10cf4cbd0b03df5de1ca961711ca415f3d007000e9",
    ),
    // keycloak, with release.data and units for commands.
    (
        "21b799374d7d3655dd30f287533618b1bcfa094bbb9249d9f47280471c0ec06a",
        "7c5e01dc9706cc28744ba5f24e903b4c86df5c291eda7ae4448475a1bca153a1",
    ),
    // alfresco-v2, with release.data and units for commands.
    (
        "f72bf1d60de6454add454601a21fbfacde977d4e0f783336710e059e687440ec",
        "8cf8c0fc959f2cdf2874800066300189ca6326ab3b94db7603fef903ac72d331",
    ),
];
