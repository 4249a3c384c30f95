//! The agents that carry a publication's rows. Each is a job of SQL Server Agent: at the distributor, or for a pull subscription at
//! the subscriber. Most run on a schedule, so whoever waits for their rows has to start them.

use super::{
    super::{session::SqlServerSession, sql::literal},
    jobs::{RUNS, SERVICE_RUNS},
};
use crate::{Answer, DatabaseCode};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::Instant;

/// A run may end without the awaited rows: it began too early, or the snapshot was not ready.
const START_AGAIN_AFTER: Duration = Duration::from_secs(10);

pub(super) struct Agent<'a> {
    /// Of the server that has the job.
    session: &'a SqlServerSession,
    site: &'a str,
    id: String,
    name: String,
    is_enabled: bool,
    is_continuous: bool,
    runs: bool,
    service_runs: bool,
}

/// The jobs at one site that serve this database of this publisher.
pub(super) async fn at<'a>(
    site: &'a str,
    session: &'a SqlServerSession,
    (publisher, database): (&str, &str),
) -> Answer<Vec<Agent<'a>>> {
    let query = format!(
        "select convert(nvarchar(36), j.job_id), j.name, t.command, convert(nvarchar(1), j.enabled),
            case when {RUNS} then N'1' else N'0' end, case when {SERVICE_RUNS} then N'1' else N'0' end
        from msdb.dbo.sysjobs j join msdb.dbo.sysjobsteps t on t.job_id = j.job_id
        where t.subsystem in (N'LogReader', N'Distribution', N'Merge') order by j.name"
    );
    let agent = |[id, name, command, enabled, runs, service_runs]: [String; 6]| {
        let words = words(&command);
        let has = |option: &str, value: &str| {
            words.windows(2).any(|pair| pair[0] == option && pair[1] == value.to_lowercase())
        };
        (has("-publisher", publisher) && has("-publisherdb", database)).then(|| Agent {
            session,
            site,
            id,
            name,
            is_enabled: enabled == "1",
            is_continuous: words.iter().any(|word| word == "-continuous"),
            runs: runs == "1" && service_runs == "1",
            service_runs: service_runs == "1",
        })
    };
    Ok(session.texts::<6>(&query).await?.into_iter().filter_map(agent).collect())
}

/// The words of an agent's command line, in lower case and without their brackets or quotes.
fn words(command: &str) -> Vec<String> {
    let (command, mut all) = (command.to_lowercase(), Vec::new());
    let mut rest = command.chars().peekable();
    while let Some(first) = rest.find(|character| !character.is_whitespace()) {
        let mut word = String::new();
        if let Some(end) = [('[', ']'), ('"', '"')].iter().find(|pair| pair.0 == first).map(|pair| pair.1) {
            // Twice, it stands for itself.
            while let Some(next) = rest.next().filter(|next| *next != end || rest.next_if_eq(&end).is_some())
            {
                word.push(next);
            }
        } else {
            word.push(first);
            word.extend(rest.by_ref().take_while(|next| !next.is_whitespace()));
        }
        all.push(word);
    }
    all
}

impl Agent<'_> {
    /// Why it carries no rows, if somebody or an error has stopped it.
    pub(super) fn stopped(&self) -> Option<String> {
        let why = if !self.service_runs {
            "SQL Server Agent is not running"
        } else if self.runs {
            return None;
        } else if !self.is_enabled {
            "it is disabled"
        } else if self.is_continuous {
            "it should run continuously"
        } else {
            return None;
        };
        Some(format!("{:?} at {} ({why})", self.name, self.site))
    }
}

/// When each job was started during one wait.
#[derive(Default)]
pub(super) struct Started(BTreeMap<String, Instant>);

impl Started {
    /// Starts those that are enabled and idle. One that cannot be started is left to its schedule.
    pub(super) async fn start_idle(&mut self, agents: &[Agent<'_>]) -> Answer<()> {
        for agent in agents.iter().filter(|agent| agent.is_enabled && !agent.runs) {
            if self.0.get(&agent.id).is_some_and(|at| at.elapsed() < START_AGAIN_AFTER) {
                continue;
            }
            self.0.insert(agent.id.clone(), Instant::now());
            let start = format!("exec msdb.dbo.sp_start_job @job_id = {}", literal(&agent.id));
            match agent.session.run(&start).await {
                Ok(()) => {}
                Err(lost) if lost.code == DatabaseCode::Unreachable => return Err(lost),
                Err(refusal) => {
                    tracing::warn!(job = %agent.name, site = agent.site, %refusal, "cannot start a replication agent");
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_in_a_command_may_be_bare_bracketed_or_quoted() {
        let command =
            " -Publisher SQL1\\A  -PublisherDB [My ]]db -Continuous]\r\n-Publication \"a b\" -Output []";
        let wanted = [
            "-publisher",
            "sql1\\a",
            "-publisherdb",
            "my ]db -continuous",
            "-publication",
            "a b",
            "-output",
            "",
        ];
        assert_eq!(words(command), wanted);
    }
}
