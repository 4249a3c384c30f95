//! The PostgreSQL adapter on a real server, one server per test: roles belong to the whole server, so two tests would
//! lock each other out.

#![allow(clippy::unwrap_used, reason = "a test may fail")]

#[path = "support/alfresco.rs"]
mod alfresco;
#[path = "support/certificates.rs"]
mod certificates;
#[path = "support/drill.rs"]
mod drill;
#[path = "support/dump_oracle.rs"]
mod dump_oracle;
#[path = "support/lock_wait.rs"]
mod lock_wait;
#[path = "support/self_test.rs"]
mod self_test;
#[path = "support/steps.rs"]
mod steps;

mod contract;

mod engine {
    pub use crate::postgres::{bed::*, contract::*};
}

mod postgres {
    mod alfresco;
    mod auto;
    mod backup;
    pub mod bed;
    mod capable;
    mod carry;
    pub mod contract;
    mod copied;
    mod cycle;
    mod damage;
    mod differences;
    mod disks;
    mod drill;
    mod failover;
    mod fence;
    mod fencing_table;
    mod foreign;
    mod jobs;
    mod left;
    mod lockout;
    mod loss;
    mod managed;
    mod neighbours;
    mod pooler;
    mod privileges;
    mod recent;
    mod relay;
    mod restore;
    mod restore_point;
    mod schemas;
    mod self_test;
    mod standbys;
    mod superuser;
    mod surroundings;
    mod trial;
    mod trial_server;
    mod unknown_clients;
    mod untrusted;
    mod upgrader;
    mod versions;
    mod watch;
}
