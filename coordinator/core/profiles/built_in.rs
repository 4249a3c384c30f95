//! The built-in profiles.
//!
//! Stored clusters and active rollouts name their profile, so a released cluster file must keep getting the same steps, unless they
//! lose data. A new ability is a new parameter. `NAME-v2` replaces `NAME`, which releases up to 0.5.0 had.

/// As (file name, text), with their `#include` lines.
pub const FILES: [(&str, &str); 7] = [
    ("generic.toml", include_str!("generic.toml")),
    ("alfresco-v2.toml", include_str!("alfresco-v2.toml")),
    ("profisee-v2.toml", include_str!("profisee-v2.toml")),
    ("prysm-chc-v2.toml", include_str!("prysm-chc-v2.toml")),
    ("uwm-v2.toml", include_str!("uwm-v2.toml")),
    ("linux.toml", include_str!("linux.toml")),
    ("keycloak.toml", include_str!("keycloak.toml")),
];

/// What `#include NAME` stands for, as (name, text).
pub const PARTS: [(&str, &str); 13] = [
    ("auto-start", include_str!("shared/auto-start.part")),
    ("checks", include_str!("shared/checks.part")),
    ("commands", include_str!("shared/commands.part")),
    ("directories", include_str!("shared/directories.part")),
    ("https", include_str!("shared/https.part")),
    ("in-place", include_str!("shared/in-place.part")),
    ("installer-login", include_str!("shared/installer-login.part")),
    ("migration", include_str!("shared/migration.part")),
    ("process", include_str!("shared/process.part")),
    ("replication", include_str!("shared/replication.part")),
    ("schema", include_str!("shared/schema.part")),
    ("units", include_str!("shared/units.part")),
    ("version", include_str!("shared/version.part")),
];

/// Those that 0.3.0 added, besides successors.
pub const ADDED: [&str; 2] = ["linux", "keycloak"];

/// Edits that only accept more cluster files or declare an account, as (digest of the text, released digest). Such a profile keeps its released digest,
/// by which stored trials and timings refer to it.
pub const COMPATIBLE_EDITS: [(&str, &str); 7] = [
    // generic
    (
        "48621fa5918cd62e395c8a55e606f5f38e743cf01218463e34e64df945392902",
        "ce5ce692f7321d7d7bc37a1da836e4fcdfe4682e85b1b299d8be3c565ccac422",
    ),
    // linux
    (
        "2b5154f7f1f414d352e899f71a4cb12012e382d4e75dec1ea578e78734636fc0",
        "0f645211130fbc6803c66b10cf4cbd0b03df5de1ca961711ca415f3d007000e9",
    ),
    // keycloak
    (
        "e69c7b25326de3cfab1cee6145ada0cb7195f916f01b7d8ea14e2c32b3e09667",
        "7c5e01dc9706cc28744ba5f24e903b4c86df5c291eda7ae4448475a1bca153a1",
    ),
    // alfresco-v2
    (
        "cab81cb9fd60b3ac2eb687664ba716b07e84d3b9cbee39ccfaa6b79b82bf6cc3",
        "8cf8c0fc959f2cdf2874800066300189ca6326ab3b94db7603fef903ac72d331",
    ),
    // profisee-v2
    (
        "f0a4b2239235dc220c18d52c5c9b9b6f9ed9fb7abc1531abbb0e2a61840aed69",
        "d551fb683fe23e18d8aec50f03cff443f8d0f3d3561be2a391460ad5693ac243",
    ),
    // prysm-chc-v2
    (
        "bb496e6c5dce9f32bc3a52f6292b83df73de79b0474bc18a768efa0775a72946",
        "3eee389fcd7eaf1b56e54c9ff3feda8fc7f23507d5265a2cd697283b27df053c",
    ),
    // uwm-v2
    (
        "e64a184fc7b8b3f522fc684744b7b5686d0c516088f761621a90f44bd5769e27",
        "cde88226cdac2663b6b37ff9894ec6988c79ba7aa1431d500e482fcf49fcd47a",
    ),
];
