//! The PostgreSQL adapter on a real server, one server a test: roles belong to the whole server, so doors of two
//! tests would shut each other out.

#![allow(clippy::unwrap_used, reason = "a test may fail")]

#[path = "support/alfresco.rs"]
mod alfresco;
#[path = "support/certificates.rs"]
mod certificates;
#[path = "support/drill.rs"]
mod drill;
#[path = "support/judge.rs"]
mod judge;
#[path = "support/lock_wait.rs"]
mod lock_wait;
#[path = "support/stay.rs"]
mod stay;
#[path = "support/steps.rs"]
mod steps;

mod postgres {
    mod alfresco;
    mod backup;
    mod bed;
    mod capable;
    mod copied;
    mod crash;
    mod cycle;
    mod damage;
    mod differences;
    mod disks;
    mod drill;
    mod failover;
    mod fence;
    mod foreign;
    mod jobs;
    mod ledger;
    mod left;
    mod lockout;
    mod loss;
    mod neighbours;
    mod pooler;
    mod privileges;
    mod recent;
    mod relay;
    mod restore;
    mod restore_point;
    mod schemas;
    mod server;
    mod stay;
    mod strangers;
    mod surroundings;
    mod tls;
    mod trial;
    mod trial_server;
    mod untrusted;
    mod upgrader;
    mod versions;
}
