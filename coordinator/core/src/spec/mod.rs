//! What a cluster consists of, as a cluster file says it once it is read and checked.
//!
//! Data only: knows neither how files are read nor what is done with a cluster.

mod accounts;
mod balancer;
mod client_address;
mod cluster;
mod engine;
pub mod failed_name;
mod hold;
mod named_instance;
mod notify;
pub mod pace;
mod reboot;
mod switched;
pub mod trial;
mod voters;
pub mod window;

pub use accounts::{Accounts, CommandKind};
pub use balancer::{BalancerCapabilities, BalancerKind, BalancerSpec, Control, Counting};
pub use client_address::{ClientAddress, ClientAddressError};
pub use cluster::*;
pub use engine::{BackupMethodKind, Capabilities, Engine, Instances, TEMPORARY_GROUP};
pub use hold::Hold;
pub use named_instance::NamedInstance;
pub use notify::{Chat, ChatFormat, Mail, MailTls, NoticeKind, NoticeRoute, Notify, Receiver};
pub use reboot::RebootSettings;
pub use switched::{Publisher, ServerSetting, Subscriber, Switched};
pub use voters::VOTERS_MAX;
pub use window::{DayTime, Window};
