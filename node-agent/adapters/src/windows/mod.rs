//! The steps around an upgrade that every site on Windows has: sites, pools and services by their names, ports, installed programs
//! and their packages. `lockkeeper windows` offers them to profiles. Knows no product.
//!
//! On Linux `appcmd.exe`, `sc.exe`, `reg.exe` and `msiexec.exe` are whatever has these names in the search path.

pub mod application;
pub mod iis;
pub mod installer;
pub mod notes;
pub mod packages;
pub mod parts;
pub mod ports;
pub mod programs;
pub mod roots;
pub mod scratch_site;
#[cfg_attr(windows, path = "services/windows.rs")]
#[cfg_attr(unix, path = "services/unix.rs")]
pub mod services;
pub mod start_types;

use crate::{
    HostCode,
    exec::{Job, direct},
    spawn::{RunResult, TAIL_MAX},
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::time::Millis;
use std::{io, path::Path};

/// The service manager's tool. On Windows a service that is to be worked by it is worked without it.
pub(crate) const SC: &str = "sc.exe";

/// Limit of a tool that only reads or writes settings.
const LIMIT: Millis = Millis::from_secs(60);

/// Runs a tool. Its answer must be whole: what is missing in a list would count as not there.
async fn run(argv: &[&str]) -> Result<RunResult, Failure> {
    let ran = direct::run(&Job::look(argv.iter().map(|word| (*word).to_owned()).collect(), LIMIT)).await?;
    if ran.stdout.len() >= TAIL_MAX {
        let text = format!("{} printed more than {TAIL_MAX} bytes", argv.join(" "));
        return Err(HostCode::ServiceUnknown.failure(text));
    }
    Ok(ran)
}

/// What a tool says that has to end well.
async fn told(argv: &[&str]) -> Result<String, Failure> {
    let ran = run(argv).await?;
    ran.check_exit(&argv.join(" "), &[])?;
    Ok(ran.stdout)
}

/// The names of one thing, which vendors change from release to release: `Old Name|New Name`.
fn aliases(name: &str) -> impl Iterator<Item = &str> {
    name.split('|').map(str::trim).filter(|name| !name.is_empty())
}

/// Windows takes capitals for small letters.
fn same(one: &str, other: &str) -> bool {
    one.to_lowercase() == other.to_lowercase()
}

fn files(path: &Path) -> impl Fn(io::Error) -> Failure {
    move |error| HostCode::Files.failure(format!("{}: {error}", path.display()))
}
