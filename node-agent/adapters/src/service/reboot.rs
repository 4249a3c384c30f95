//! A reboot as a step. The agent that begins it never ends it: the next one finds that the host has booted since.

use crate::{
    HostCode,
    exec::{Job, direct},
    spawn::{
        End, proc,
        spool::{read_json, write_json},
    },
    steps::{Steps, run::what},
};
use lockkeeper_agent::host::{Done, Failure, Precheck, Work};
use lockkeeper_core::step::action::CommandSpec;

const BEFORE: &str = "boot.json";
/// Until the leader has had one, it would call for an operator because the next step's agent is unreachable.
const FIRST_HEARTBEATS: std::time::Duration = std::time::Duration::from_secs(3);

/// Process 1 differs after every boot, also of a container.
fn boot() -> Result<proc::ProcessIdentity, Failure> {
    proc::identity(1).map_err(|error| {
        HostCode::ServiceUnknown.failure(format!("cannot tell when this host booted: {error}"))
    })
}

impl Steps {
    pub(crate) async fn look_rebooted(&self, work: &Work) -> Result<Precheck, Failure> {
        let now = boot()?;
        if read_json(&self.attempt(work).file(BEFORE))?
            .is_none_or(|before: proc::ProcessIdentity| before == now)
        {
            return Ok(Precheck::Ready { captured: String::new() });
        }
        self.note_rebooted(work)?;
        tokio::time::sleep(FIRST_HEARTBEATS).await;
        Ok(Precheck::AlreadyDone(Done { evidence: "the host has rebooted".to_owned(), ..Done::default() }))
    }

    pub(crate) async fn reboot(&self, work: &Work, command: &CommandSpec) -> Result<(), Failure> {
        write_json(&self.attempt(work).file(BEFORE), &boot()?)?;
        let result = direct::run(&Job::of_site(command, Vec::new())).await?;
        // The shutdown may end the command that asked for it.
        if matches!(result.end, End::Signalled(_)) { Ok(()) } else { result.check_exit(&what(command), &[]) }
    }
}
