//! What a rollout does to a database: lockout, backup, restore and trial, for each engine.
//!
//! Knows nothing about plans, and decides nothing: every act carries its fencing token, and the fencing table beside the database
//! refuses the lower ones.
//!
//! The folders are layers. None imports one above it, and no engine imports another; `tests/system/tests/architecture/layers.rs`
//! enforces that. From the bottom:
//!
//! | Folder | Content |
//! |---|---|
//! | `shared` | error codes, addresses, TLS, files, and what the agent lends to an adapter |
//! | `lockout` | the rules of the fencing table, temporary logins, and whose sessions may stay |
//! | `backup` | backups on disk, and their verification |
//! | `trial` | the copy on which a migration is tried: its relay, rate and disk space |
//! | `carry` | finding and applying the writes that a rollback keeps |
//! | `adapter` | [`DatabaseAdapter`], which the agent calls and every engine implements |
//! | `acts` | the steps, written once for all engines that have logins |
//! | `advisory` | what MariaDB and SQL Server share beyond that |
//! | `self_test` | the steps on a scratch database |
//! | `engines` | PostgreSQL, MariaDB with MySQL, SQLite, SQL Server |
//! | `dispatch` | chooses the engine that the cluster file names |

mod acts;
mod adapter;
mod advisory;
pub mod backup;
mod carry;
pub mod dispatch;
pub mod engines;
pub mod lockout;
pub mod self_test;
pub mod shared;
mod trial;

pub use adapter::{BeforeStart, DatabaseAdapter, PREVIEW_KEPT, settings::ServerSettings};
pub use backup::failed::FailedDatabase;
pub use shared::{
    authority::{client as tls_client, unverified as unverified_tls_client},
    means::{Means, ProgramEnd, ProgramRun, Programs, Secrets},
    refusal::{Answer, DatabaseCode, Refusal},
};
pub use trial::{
    Arrivals, Copied, Copier, TrialCopy,
    disks::Disks,
    rollback::{BeforeMigration, MigrationRecord},
};
