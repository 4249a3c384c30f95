//! The SQL Server adapter against a scripted server. What these tests show is that the client, the encryption and the order of acts
//! are as written, and that the vendor's parsers take the statements; what a real server makes of them, nothing here shows
//! (docs/internals/decisions/0020-sqlserver.md).

#![allow(clippy::unwrap_used, reason = "a test may fail")]

#[path = "support/certificates.rs"]
mod certificates;
#[path = "support/self_test.rs"]
mod self_test;
#[path = "support/steps.rs"]
#[allow(dead_code, unused_imports, reason = "other engines need more of them")]
mod steps;

#[path = "support/tsql.rs"]
mod tsql;

mod sqlserver {
    mod backup;
    mod bed;
    mod clients;
    mod lockout;
    mod migration_accounts;
    mod named;
    mod neighbours;
    mod restore;
    mod self_test;
    mod self_test_extras;
    mod server;
    mod shelf;
    mod snapshot;
    mod switched;
    mod sysadmin;
    mod topology;
    mod trial;
    mod tsql;
    mod uwm_farm;
    mod wire;
    mod world;
}
