//! Positive proofs: one look at one thing, with what was seen. Knows nothing about how long a proof must hold.

pub mod http;
pub mod log;
#[cfg(unix)]
mod mounts;
pub mod page;
pub mod release;
mod settings;
pub mod settle;
pub mod tcp;
#[cfg_attr(windows, path = "unused/windows.rs")]
pub(crate) mod unused;

use crate::{
    exec::{Job, direct},
    template::Values,
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{ids::DatabaseName, output::quoted, plan::action::Probe};
use lockkeeper_database::DatabaseAdapter;
use std::{collections::BTreeMap, sync::Arc};

/// What one look saw. Only `Passed` is a proof.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProbeResult {
    Passed(String),
    /// Something else, or nothing.
    Missed(String),
    /// It can never pass any more: the probe itself is wrong, or something was seen that nothing takes back.
    Never(Failure),
}

/// What probes need beside themselves.
pub struct Surroundings<'a> {
    /// Fills placeholders.
    pub values: &'a Values,
    pub databases: &'a BTreeMap<DatabaseName, Arc<dyn DatabaseAdapter>>,
    /// Where each log stood when the attempt (or its application) began.
    pub marks: &'a BTreeMap<String, log::Mark>,
}

pub async fn look(probe: &Probe, around: &Surroundings<'_>) -> ProbeResult {
    match sight(probe, around).await {
        Ok(sight) => sight,
        Err(failure) => ProbeResult::Never(failure),
    }
}

async fn sight(probe: &Probe, around: &Surroundings<'_>) -> Result<ProbeResult, Failure> {
    let values = around.values;
    Ok(match probe {
        Probe::Http { url, status, contains, headers, json, timeout, https } => {
            let wanted = http::Wanted { status: *status, contains, headers, json, timeout: *timeout, https };
            http::look(&values.public(url)?, &wanted).await
        }
        Probe::Tcp { address, timeout } => tcp::look(&values.public(address)?, *timeout).await,
        Probe::Sql { database, query, equals } => match around.databases.get(database) {
            None => ProbeResult::Never(
                crate::HostCode::TargetMissing
                    .failure(format!("the plan has no connection to database {database}")),
            ),
            Some(adapter) => match adapter.query_value(query).await {
                Err(failure) => ProbeResult::Missed(format!("{database}: {failure}")),
                Ok(found) if found == *equals => {
                    ProbeResult::Passed(format!("{database}: {query} = {found}"))
                }
                Ok(found) => ProbeResult::Missed(format!(
                    "{database}: {query}: expected {equals:?}, found {:?}",
                    quoted(&found)
                )),
            },
        },
        Probe::Command { command, contains } => {
            let filled = values.command(command)?;
            let what = command.argv.first().cloned().unwrap_or_default();
            let result = direct::run(&Job::of_application(&filled, values.secrets())).await;
            match result.and_then(|result| result.check_exit(&what, &filled.success).map(|()| result)) {
                Err(failure) => ProbeResult::Missed(failure.message()),
                Ok(result) if result.stdout.contains(contains.as_str()) => {
                    ProbeResult::Passed(format!("{what}: {:?}{}", result.end, found(contains)))
                }
                Ok(result) => {
                    let said: String = result.stdout.trim().chars().take(200).collect();
                    ProbeResult::Missed(format!(
                        "{what}: expected {contains:?} in its output, found {:?}",
                        quoted(&said)
                    ))
                }
            }
        }
        Probe::Log { file, must, must_not, harmless } => {
            let file = values.public(file)?;
            log::look(&file, around.marks.get(&file), &log::Lines { must, must_not, harmless })
        }
        Probe::Settings { file, values: wanted } => settings::look(&values.public(file)?, wanted),
        Probe::Unused { directory } => unused::look(&values.public(directory)?).await,
    })
}

fn found(contains: &str) -> String {
    if contains.is_empty() { String::new() } else { format!(", output contains {contains:?}") }
}
