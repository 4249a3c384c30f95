//! Prove as a step: the effect only marks where logs stand, all the looking is the post-check.

use super::{
    exits::{allowing_restarts, never_stays_up},
    process::ProcessService,
};
use crate::{
    probe::{
        Surroundings,
        log::Mark,
        settle::{Finding, SettlePace, SettleProgress, pursue},
    },
    spawn::spool::read_optional,
    steps::{Steps, attempt::logs, unverified::unverified},
};
use lockkeeper_agent::host::{Blocked, Failure, Postcheck, Precheck, Work};
use lockkeeper_core::{
    plan::action::{Probe, Prove},
    rollout::{Word, health::SETTLES_LATER},
    time::Millis,
};
use std::collections::BTreeMap;

impl Steps {
    /// What a person has to do first is waited for; the proofs tell when it is done, nobody has to say so.
    pub(crate) async fn look_for_proof(&self, work: &Work, step: &Prove) -> Precheck {
        let ready = Precheck::Ready { captured: String::new() };
        if step.by_hand.is_empty() {
            return ready;
        }
        match self.one_round(work, &step.probes, &BTreeMap::new(), &mut SettleProgress::default()).await {
            Finding::Settled(_) => ready,
            Finding::Never(failure) => Precheck::Refused(failure),
            Finding::NotYet(why) => Precheck::Blocked(Blocked {
                code: Word::ByHand.into(),
                text: format!("manual action is needed on {}; not yet: {why}", step.member),
                remedy: format!("on {}: {}", step.member, step.by_hand.join("; ")),
            }),
        }
    }

    pub(crate) fn begin_proof(&self, work: &Work, probes: &[Probe]) -> Result<(), Failure> {
        let values = self.values(work);
        let logs: Vec<String> =
            logs(probes).into_iter().map(|l| values.public(l)).collect::<Result<_, _>>()?;
        self.attempt(work).mark_logs(&logs, &self.service_mark()?)?;
        Ok(())
    }

    /// Where the application's own log stood at its last start.
    fn service_mark(&self) -> Result<BTreeMap<String, Mark>, Failure> {
        let service =
            ProcessService::new(&self.settings.program, &self.settings.data_dir, &self.settings.member)
                .record()?;
        let own = service.into_iter().filter_map(|r| r.about.log_mark.map(|mark| (r.log, mark)));
        let named: Option<BTreeMap<String, Mark>> = read_optional(&self.log_mark())?;
        Ok(named.into_iter().flatten().chain(own).collect())
    }

    pub(crate) async fn prove(&self, work: &Work, step: &Prove) -> Postcheck {
        let attempt = self.attempt(work);
        let marks = match attempt.marks() {
            Ok(marks) => marks,
            Err(error) => return Postcheck::Refuted(error.into()),
        };
        let databases = match self.engines.all(&work.targets) {
            Ok(databases) => databases,
            Err(failure) => return Postcheck::Refuted(failure),
        };
        let first_start = match self.first_start(work) {
            Ok(first_start) => first_start,
            Err(failure) => return unverified(failure),
        };
        let values = self.values(work);
        let around = Surroundings { values: &values, databases: &databases, marks: &marks };
        let mut progress = self.take_progress(&attempt.name);
        let settle = if work.inputs.contains_key(SETTLES_LATER) { Millis(0) } else { step.settle };
        let pace = SettlePace { settle, interval: step.interval };
        let mut probes = first_start.asked(&step.probes);
        if let Some(expected) = &work.expected {
            probes = allowing_restarts(&probes, &expected.service.service);
        }
        let finding = pursue(&probes, pace, &around, &mut progress).await;
        let passed = matches!(finding, Finding::Settled(_)).then_some(step.probes.as_slice());
        if matches!(first_start, super::stay::FirstStart::Gone)
            && !matches!(finding, Finding::Never(_))
            && let Some(failure) = self.refutes_start(work, passed).await
        {
            return Postcheck::Refuted(failure);
        }
        match finding {
            Finding::Settled(evidence) => {
                let finished = async {
                    let mut lines = vec![evidence];
                    lines.extend(super::pages::pass(work, &step.probes).await?);
                    lines.extend(Some(self.start_held_back(work).await?).filter(|told| !told.is_empty()));
                    lines.extend(self.after_start(work).await?.lines().map(str::to_owned));
                    Ok(attempt.done(lines.join("\n"))?)
                };
                Box::pin(finished).await.map_or_else(Postcheck::Refuted, Postcheck::Proven)
            }
            Finding::NotYet(why) => {
                let waited = Millis(progress.age().0.saturating_sub(settle.0));
                if let Some(failure) = first_start.unfit(waited, &why) {
                    return Postcheck::Refuted(failure);
                }
                // Only a worker may exit on purpose, and `probes` differ only for one.
                if let Some(expected) = work.expected.as_ref().filter(|_| probes == step.probes)
                    && let Some(failure) =
                        Box::pin(never_stays_up(&expected.service.service, progress.age())).await
                {
                    return Postcheck::Refuted(failure);
                }
                self.put_progress(&attempt.name, progress);
                Postcheck::NotYet(why)
            }
            Finding::Never(failure) => Postcheck::Refuted(failure),
        }
    }
}
