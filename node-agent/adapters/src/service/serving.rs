//! Whether this host's application serves now, as a rollout would have to prove it: a wrong letter in that proof is to be found
//! while users are served.

use super::{beside::Beside, exits::allowing_restarts};
use crate::{
    probe::{
        Surroundings,
        settle::{Finding, SettlePace, SettleProgress, pursue},
    },
    service_state::ServiceState,
    steps::Steps,
};
use lockkeeper_agent::host::{FactsQuery, Proof};
use lockkeeper_core::{
    observe::{APPLICATION, ApplicationQuery},
    plan::action::Probe,
    time::Millis,
};
use std::collections::BTreeMap;

/// How long one command may take; one that hangs is to be named.
const COMMAND_MAX: Millis = Millis::from_secs(10);

/// Calls of [`pursue`], each of about a second: a busy application may miss one answer.
const TRIES: u32 = 3;

impl Steps {
    /// An application that does not run is only told, for a rollout would start it.
    pub(crate) async fn serves(&self, query: &FactsQuery, application: &ApplicationQuery) -> Proof {
        let databases = query.databases.iter().map(|(name, database)| (name.clone(), database.spec.clone()));
        let beside = Beside {
            settings: self.settings.clone(),
            action: application.service.clone(),
            databases: databases.collect(),
        };
        let proof = |seen, warns| Proof {
            subject: APPLICATION.to_owned(),
            act: "health check".to_owned(),
            seen,
            by: String::new(),
            warns,
        };
        match beside.state().await {
            state @ ServiceState::Stopped { .. } if is_asked(&application.ready) => {
                match answer(&application.ready, &beside).await {
                    // The upgrade would not stop it.
                    Ok(seen) => proof(
                        Err(format!(
                            "{state}, but it answers ({seen}): the service status and the health check \
                             refer to different things"
                        )),
                        false,
                    ),
                    Err(_) => proof(
                        Ok(format!("the application of {} does not serve: {state}", self.settings.member)),
                        true,
                    ),
                }
            }
            state @ (ServiceState::Stopped { .. } | ServiceState::Partly { .. }) => proof(
                Ok(format!("the application of {} does not serve: {state}", self.settings.member)),
                true,
            ),
            // It could not be stopped either.
            ServiceState::Unknown { code, why } => proof(Err(code.failure(why).to_string()), false),
            ServiceState::Running { .. } => {
                let ready = allowing_restarts(&application.ready, &application.service.service);
                proof(answer(&ready, &beside).await, false)
            }
        }
    }
}

/// Whether the application itself has to answer: a command may say the same without it.
fn is_asked(ready: &[Probe]) -> bool {
    ready.iter().any(|probe| matches!(probe, Probe::Http { .. } | Probe::Tcp { .. }))
}

/// What the probes see, or what is missing.
pub(super) async fn answer(ready: &[Probe], beside: &Beside) -> Result<String, String> {
    if ready.is_empty() {
        return Ok("it runs; no health check applies to the installed release".to_owned());
    }
    let (values, databases, marks) = (beside.values(), BTreeMap::new(), BTreeMap::new());
    let around = Surroundings { values: &values, databases: &databases, marks: &marks };
    let probes: Vec<Probe> = ready.iter().cloned().map(briefly).collect();
    let pace = SettlePace { settle: Millis(0), interval: Millis(500) };
    let (mut progress, mut missing) = (SettleProgress::default(), String::new());
    for _ in 0..TRIES {
        match pursue(&probes, pace, &around, &mut progress).await {
            // The first line tells how long it held.
            Finding::Settled(seen) => return Ok(seen.lines().skip(1).collect::<Vec<_>>().join("; ")),
            Finding::NotYet(why) => missing = why,
            Finding::Never(failure) => return Err(failure.to_string()),
        }
    }
    Err(missing)
}

fn briefly(probe: Probe) -> Probe {
    match probe {
        Probe::Command { mut command, contains } => {
            command.timeout = command.timeout.min(COMMAND_MAX);
            Probe::Command { command, contains }
        }
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::beside::tests::{command, settings};
    use lockkeeper_core::{
        ids::MemberName,
        plan::action::{ServiceAction, ServiceSpec},
        version::Version,
    };

    #[tokio::test]
    async fn a_wrong_proof_of_a_running_application_is_found_and_a_stopped_one_is_only_told() {
        let home = tempfile::tempdir().unwrap();
        let member = MemberName::new("n1").unwrap();
        let host = Steps::new(settings(home.path(), &member));
        let seen = async |status: &str, ready: Probe| {
            let service = ServiceSpec::Command {
                start: command("exit 1"),
                stop: command("exit 1"),
                status: command(status),
                log: String::new(),
            };
            let version = Version::new("1.0".to_owned()).unwrap();
            let query = ApplicationQuery {
                service: ServiceAction { member: member.clone(), service, version, jobs: None },
                ready: vec![ready],
                settings: BTreeMap::new(),
            };
            host.serves(&FactsQuery::default(), &query).await
        };
        let says = |text: &str| Probe::Command { command: command(text), contains: "up".into() };
        let proof = seen("exit 0", says("echo up")).await;
        assert!(proof.seen.as_ref().is_ok_and(|seen| seen.contains("up")) && !proof.warns, "{proof:?}");
        let proof = seen("exit 0", says("echo 404")).await;
        assert!(proof.seen.as_ref().is_err_and(|why| why.contains("404")) && !proof.warns, "{proof:?}");
        let proof = seen("exit 3", says("echo up")).await;
        assert!(proof.seen.as_ref().is_ok_and(|seen| seen.contains("n1")) && proof.warns, "{proof:?}");
        // The status of a unit that is not there, or of another one.
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let port = || Probe::Tcp { address: address.clone(), timeout: Millis::from_secs(5) };
        let proof = seen("echo inactive; exit 3", port()).await;
        assert!(
            proof.seen.as_ref().is_err_and(|why| why.contains("inactive") && why.contains("but it answers")),
            "{proof:?}"
        );
        // A closed socket would go on listening in a child that another test has just forked.
        rustix::net::shutdown(&listener, rustix::net::Shutdown::Both).unwrap();
        let proof = seen("echo inactive; exit 3", port()).await;
        assert!(proof.seen.is_ok() && proof.warns, "{proof:?}");
    }
}
