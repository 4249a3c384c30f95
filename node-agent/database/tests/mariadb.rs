//! The MariaDB adapter on a real server, one server per test: accounts belong to the whole server, so two tests would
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
    pub use crate::mariadb::{bed::*, contract::*};
}

mod mariadb {
    mod alfresco;
    mod backup;
    pub mod bed;
    mod capable;
    mod carry;
    pub mod contract;
    mod crash;
    mod cycle;
    mod damage;
    mod differences;
    mod disks;
    mod drill;
    mod fence;
    mod fencing_table;
    mod filters;
    mod foreign;
    mod galera;
    mod galera_bed;
    mod half;
    mod left;
    mod lockout;
    mod managed;
    mod mysql;
    mod programs;
    mod replication;
    mod restore;
    mod schemas;
    mod self_test;
    mod shared;
    mod site;
    mod superuser;
    mod tablespaces;
    mod topology;
    mod trial;
    mod unknown_clients;
    mod untrusted;
    mod watch;
}
