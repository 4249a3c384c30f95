//! Run as a step: a command of the profile in a unit of its own, with probes that say whether it was done.

use super::{Steps, attempt::logs};
use crate::{
    HostCode,
    exec::Job,
    probe::{
        Surroundings,
        settle::{Finding, SettlePace, SettleProgress, pursue},
    },
    spawn::RunResult,
};
use lockkeeper_agent::host::{BUSY, Blocked, Done, Failure, Postcheck, Precheck, Unit, Work};
use lockkeeper_core::{
    plan::action::{CommandSpec, Probe, RunCommand},
    rollout::Word,
    time::Millis,
    wording,
};
use std::collections::BTreeMap;

/// How often a command's probes are tried after it.
const INTERVAL: Millis = Millis(200);

/// Tells the tool what a person has to do while it waits, line by line.
pub const BY_HAND_VARIABLE: &str = "LOCKKEEPER_BY_HAND";

/// A command as failures and evidence name it: as the plan has it, no placeholder filled.
pub(crate) fn what(command: &CommandSpec) -> String {
    wording::command(&command.argv)
}

impl Steps {
    pub(crate) async fn look_run(&self, work: &Work, step: &RunCommand) -> Result<Precheck, Failure> {
        if let Some(running) = self.unit_of(work)? {
            return Ok(running);
        }
        // One round: what is there already holds by itself. Logs have no mark yet and so prove nothing here.
        let seen = self.one_round(work, &step.done, &BTreeMap::new(), &mut SettleProgress::default()).await;
        Ok(match seen {
            Finding::Settled(evidence) => Precheck::AlreadyDone(Done { evidence, ..Done::default() }),
            // Running it would only look once more. Whatever is in the way, a person has to see to it.
            Finding::NotYet(why) if step.only_looks() => Precheck::Blocked(Blocked {
                code: Word::ByHand.into(),
                text: format!("{} has to succeed first; not yet: {why}", what(&step.command)),
                remedy: "fix what it reports; it is retried automatically".to_owned(),
            }),
            Finding::NotYet(_) | Finding::Never(_) => Precheck::Ready { captured: String::new() },
        })
    }

    pub(crate) async fn one_round(
        &self,
        work: &Work,
        probes: &[Probe],
        marks: &BTreeMap<String, crate::probe::log::Mark>,
        progress: &mut SettleProgress,
    ) -> Finding {
        let databases = match self.engines.all(&work.targets) {
            Ok(databases) => databases,
            Err(failure) => return Finding::Never(failure),
        };
        let values = self.values(work);
        let around = Surroundings { values: &values, databases: &databases, marks };
        pursue(probes, SettlePace { settle: Millis(0), interval: INTERVAL }, &around, progress).await
    }

    pub(crate) async fn run_command(
        &self,
        work: &Work,
        step: &RunCommand,
        started: &(dyn Fn(Unit) + Send + Sync),
    ) -> Result<(), Failure> {
        let (attempt, values) = (self.attempt(work), self.values(work));
        let logs: Vec<String> =
            logs(&step.done).into_iter().map(|l| values.public(l)).collect::<Result<_, _>>()?;
        attempt.mark_logs(&logs, &BTreeMap::new())?;
        let job = Job::of_site(&values.command(&step.command)?, values.secrets()).until(step.until.clone());
        attempt
            .noting(async {
                let result = self.units.run(&attempt.name, job, started).await?;
                self.ended(work, &step.command, &result)
            })
            .await
    }

    /// What the end of a command that changes something means, with what people have to know of a success. If it did nothing
    /// because others were at work, this attempt may start it again.
    pub(crate) fn ended(
        &self,
        work: &Work,
        command: &CommandSpec,
        result: &RunResult,
    ) -> Result<String, Failure> {
        let told = result.check_result(&what(command), command);
        if told.as_ref().is_err_and(|failure| failure.code == BUSY) {
            self.units.forget(&self.attempt(work).name)?;
        }
        told
    }

    pub(crate) async fn prove_run(&self, work: &Work, step: &RunCommand) -> Result<Postcheck, Failure> {
        let attempt = self.attempt(work);
        if step.done.is_empty() {
            // The note is written only after the command ended well.
            return Ok(match attempt.note()? {
                Some(_) => Postcheck::Proven(attempt.done(format!("{} succeeded", what(&step.command)))?),
                None => Postcheck::Refuted(
                    HostCode::CommandFailed.failure(format!("{} has not succeeded", what(&step.command))),
                ),
            });
        }
        let marks = attempt.marks()?;
        Ok(match self.one_round(work, &step.done, &marks, &mut SettleProgress::default()).await {
            Finding::Settled(evidence) => Postcheck::Proven(attempt.done(evidence)?),
            Finding::NotYet(why) => Postcheck::NotYet(why),
            Finding::Never(failure) => Postcheck::Refuted(failure),
        })
    }
}

/// The command, told what a person has to do while it waits.
pub(crate) fn with_dialog(command: &CommandSpec, by_hand: &[String]) -> CommandSpec {
    let mut command = command.clone();
    if !by_hand.is_empty() {
        command.env.insert(BY_HAND_VARIABLE.to_owned(), by_hand.join("\n"));
    }
    command
}
