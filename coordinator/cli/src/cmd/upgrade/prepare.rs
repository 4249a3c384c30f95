//! What `upgrade` does before it asks: preflight checks, trial and plan.

use super::{NOT_STARTED, Reason, Stop, Upgrade, ask, interruptible};
use crate::{
    cmd::{check, parse_visible, pending, trial},
    exit::Exit,
    out,
    render::{self, moment::Moment},
};
use lockkeeper_core::{
    plan::{
        Plan, Strategy, render as plan_file,
        trial::{SPACE_CONFIRMED, Trial, Tried},
    },
    preflight::{
        Finding, FindingVerdict, code,
        trial::{TrialNeed, need},
    },
    time::LogTime,
};
use lockkeeper_proto::{
    client::operator::{OperatorClient, Planned},
    pb::OperatorTrialRequest,
};
use serde::Deserialize;
use std::time::{Duration, Instant};

/// How long checks that are still running are waited for.
pub(super) const PATIENCE: Duration = Duration::from_secs(30 * 60);

fn is_skipped(finding: &Finding, skip: &[String]) -> bool {
    let name = format!("{}:{}", finding.code, finding.subject);
    skip.iter().any(|skip| *skip == finding.code || *skip == name)
}

/// A check that is still running, if nothing else blocks.
fn only_slow<'a>(findings: &'a [Finding], skip: &[String]) -> Option<&'a Finding> {
    let mut blocking = findings
        .iter()
        .filter(|finding| finding.verdict == FindingVerdict::Blocked && !is_skipped(finding, skip));
    blocking.clone().all(|finding| finding.code == code::UNFINISHED).then(|| blocking.next())?
}

/// What to ask before a trial copies a database to disks that neither an agent nor the operator has vouched for.
fn space_question(findings: &[Finding], options: &trial::Options) -> Option<String> {
    let unknown = findings.iter().filter(|finding| finding.code == code::SPACE_UNKNOWN);
    let lines: String = unknown.map(|finding| format!("{}: {}.\n", finding.subject, finding.text)).collect();
    (!lines.is_empty() && options.space().is_none()).then(|| {
        format!("{lines}A full disk stops the database for everybody; --disk-space sets a limit.\nIs twice that much space free?")
    })
}

impl Upgrade<'_> {
    /// Checks, tests and shows the upgrade. Returns the plan and its file.
    pub(super) async fn prepare(&self) -> Result<(Plan, String), Stop> {
        // A first plan tells whether there is anything to do, and whether it can be tested.
        let (mut plan, mut planned) = interruptible(NOT_STARTED, self.plan()).await?;
        if self.test(&plan).await? {
            // Now with the trial's timings.
            (plan, planned) = interruptible(NOT_STARTED, self.plan()).await?;
        }
        if let Some(rolling) = interruptible(NOT_STARTED, self.instead_of(&plan)).await? {
            (plan, planned) = rolling;
        }
        self.heading("Plan");
        out::data(&planned.text)?;
        Ok((plan, planned.plan))
    }

    /// Runs the checks, and a trial if one is needed. Returns whether it was.
    pub(super) async fn test(&self, plan: &Plan) -> Result<bool, Stop> {
        if !self.args.yes {
            out::require_terminal()?;
        }
        self.heading("Preflight checks");
        interruptible(NOT_STARTED, self.check(plan)).await?;
        self.heading("Trial on a copy of the database");
        if !plan.strategy.migrates() && self.is_unattended(plan) && !self.args.no_trial {
            return self.test_rolling().await;
        }
        self.try_if_needed(plan).await
    }

    fn is_unattended(&self, plan: &Plan) -> bool {
        self.args.at.is_some() || !plan.policy.on_failure.is_halt()
    }

    pub(super) async fn try_if_needed(&self, plan: &Plan) -> Result<bool, Stop> {
        let needed = interruptible(NOT_STARTED, self.needs_trial(plan)).await?;
        if needed {
            self.trial(self.is_unattended(plan)).await?;
        }
        Ok(needed)
    }

    async fn ask_plan(&self, strategy: Strategy) -> Result<Planned, Stop> {
        let ask = async |client: OperatorClient| {
            client
                .rehearsed_plan(self.args.to.to_string(), strategy.as_str().to_owned(), false, String::new())
                .await
        };
        Ok(self.session.look("make a plan", ask).await?)
    }

    /// The plan with another strategy, if one can be made.
    pub(super) async fn possible(&self, strategy: Strategy) -> Result<Option<(Plan, Planned)>, Stop> {
        let planned = interruptible(NOT_STARTED, self.ask_plan(strategy)).await?;
        if !planned.faults.is_empty() || planned.plan.is_empty() {
            return Ok(None);
        }
        Ok(Some((pending::plan_of(&planned.plan)?, planned)))
    }

    async fn plan(&self) -> Result<(Plan, Planned), Stop> {
        let (to, planned) = (&self.args.to, self.ask_plan(self.strategy()).await?);
        if !planned.faults.is_empty() {
            out::say(&planned.faults);
            return Err(self.stop(Exit::Error, Reason::Plan, "No plan could be made.", []));
        }
        let plan = (!planned.plan.is_empty()).then(|| pending::plan_of(&planned.plan)).transpose()?;
        // A rolling plan for the same version is a restart, which nobody asked for.
        let Some(plan) = plan.filter(|plan| plan.from != plan.to) else {
            out::say(&format!("The cluster is already at {to}; nothing to do."));
            return Err(Exit::Done.into());
        };
        Ok((plan, planned))
    }

    async fn check(&self, plan: &Plan) -> Result<(), Stop> {
        // `check --to` checks the offline plan. A rolling one needs less, so there `apply` decides what blocks it.
        let offline = plan.strategy.migrates();
        let began = Instant::now();
        let (text, findings) = loop {
            let checked = check::ask(&self.session, offline.then(|| plan.to.to_string())).await?;
            let check::CheckOutput { findings, .. } = parse_visible("the check", &checked.json)?;
            match only_slow(&findings, &self.args.skip).filter(|_| began.elapsed() < PATIENCE) {
                Some(slow) => out::say(&format!("waiting: {}", slow.text)),
                None => break (checked.text, findings),
            }
        };
        out::view(&text)?;
        if let Some(question) = space_question(&findings, &self.args.trial) {
            self.space_question.get_or_init(|| question);
        }

        match findings
            .iter()
            .find(|finding| finding.verdict == FindingVerdict::Blocked && !self.skips(finding))
        {
            Some(finding) if offline => {
                let explain = (format!("explain {}", finding.code), "describe the problem and its fix");
                let cause = match only_slow(&findings, &self.args.skip) {
                    Some(_) => "The preflight checks have not finished, so their result is unknown.",
                    None => "The preflight checks failed.",
                };
                return Err(self.stop(Exit::Blocked, Reason::Checks, cause, [explain]));
            }
            Some(_) => {
                out::say("The rollout will not start if one of these problems affects the rolling plan.")
            }
            None => {}
        }
        Ok(())
    }

    fn skips(&self, finding: &Finding) -> bool {
        is_skipped(finding, &self.args.skip)
    }

    /// Says why not, if not.
    async fn needs_trial(&self, plan: &Plan) -> Result<bool, Stop> {
        let (outdated, objections) = match self.trial_need(plan).await? {
            TrialNeed::Impossible { reasons } => {
                out::say(&format!("Skipped, because no trial is possible: {}.", reasons.join("; ")));
                return Ok(false);
            }
            TrialNeed::Passed => {
                out::say("Skipped: a recent trial of this upgrade passed; `lockkeeper trial` shows it.");
                return Ok(false);
            }
            TrialNeed::Needed { outdated, objections } => (outdated, objections),
        };
        if outdated {
            out::say("The last trial no longer counts: its release has been changed or rolled back since.");
        }
        if self.args.no_trial {
            out::say("Skipped (--no-trial).");
            // Nobody shall approve a plan that cannot start.
            if let Some(found) = objections.iter().find(|found| !self.skips(found)) {
                out::say(&format!(
                    "rejected[{}] {}: {}\n{NOT_STARTED} Run it without --no-trial.",
                    found.code, found.subject, found.text
                ));
                return Err(Stop::Refused(Exit::Rejected, Reason::TrialRequired));
            }
        }
        Ok(!self.args.no_trial)
    }

    async fn trial_need(&self, plan: &Plan) -> Result<TrialNeed, Stop> {
        #[derive(Deserialize)]
        struct Answer {
            need: Option<TrialNeed>,
        }
        let request = OperatorTrialRequest { plan: plan_file(plan), ..OperatorTrialRequest::default() };
        let json = self.ask_trial(request).await?;
        if let Answer { need: Some(need) } = parse_visible("the trial", &json)? {
            return Ok(need);
        }
        // Agents up to 0.3.0 ignore the plan, and list the trials that they know.
        let known: Tried = parse_visible("the trial", &json)?;
        Ok(need(plan, known.earlier.with([&known.trials]), LogTime(Moment::system().now), false))
    }

    /// Asks about the tables that the migration empties; `--yes` does not answer that. Returns all findings to skip.
    pub(super) async fn acknowledge_lost_rows(&self, plan: &Plan) -> Result<Vec<String>, Stop> {
        #[derive(Deserialize)]
        struct Answer {
            #[serde(default)]
            lost_rows: Vec<Finding>,
        }
        let request = OperatorTrialRequest { plan: plan_file(plan), ..OperatorTrialRequest::default() };
        let Answer { lost_rows } = parse_visible("the trial", &self.ask_trial(request).await?)?;
        let mut skip = self.args.skip.clone();
        for found in lost_rows.iter().filter(|found| !self.skips(found)) {
            let name = format!("{}:{}", found.code, found.subject);
            let cause = format!("In database \"{}\", {} ({}).", found.subject, found.text, found.code);
            if self.args.yes {
                let accept = (format!("{} --skip {name}", self.again()), "upgrade, and accept that loss");
                let explain =
                    (format!("explain {}", found.code), "how to list tables for which it is normal");
                return Err(self.stop(Exit::Blocked, Reason::TrialFailed, &cause, [accept, explain]));
            }
            ask(format!("\n{cause}\nAccept that loss?")).await?;
            skip.push(name);
        }
        Ok(skip)
    }

    async fn trial(&self, unattended: bool) -> Result<(), Stop> {
        let mut request = self.args.trial.request(self.args.to.to_string());
        if let Some(question) = self.space_question.get().filter(|_| !self.args.yes) {
            interruptible(NOT_STARTED, ask(question.clone())).await?;
            request.room = SPACE_CONFIRMED;
        }
        out::say("The application stays in service. Ctrl-C cancels the trial.");
        let state = format!("{NOT_STARTED} A trial may be running; check with: lockkeeper trial");
        let begun = parse_visible("the trial", &interruptible(&state, self.ask_trial(request)).await?)?;
        let (mut ended, cancelled) = trial::followed(&self.session, begun, false).await?;
        // The checks have just passed or were skipped on purpose, and `apply` repeats them.
        ended.in_the_way.clear();
        out::view(&render::trial::text(&ended, self.context.paint()))?;
        if cancelled {
            out::say(&format!("Interrupted. {NOT_STARTED}"));
            return Err(Exit::Interrupted.into());
        }
        let output = ("trial --output".to_owned(), "show the trial's full output");
        match trial::exit(&ended) {
            Exit::Done => Ok(()),
            Exit::Changes if ended.trials.values().any(Trial::lacked_space) => {
                let cause = "There may be too little disk space for a copy of the database, which the upgrade needs too.";
                let state =
                    (format!("{} --disk-space SIZE", self.again()), "state how much is free, such as 80GB");
                Err(self.stop(Exit::Blocked, Reason::TrialInconclusive, cause, [state]))
            }
            Exit::Changes if unattended => {
                let cause = "The trial was inconclusive, and an upgrade that may run unattended needs one that passed.";
                Err(self.stop(
                    Exit::Blocked,
                    Reason::TrialInconclusive,
                    cause,
                    [output, self.without_trial()],
                ))
            }
            Exit::Changes => {
                out::say(
                    "warning: the trial was inconclusive, so this upgrade is untested. It can start unless the cluster \
                     file requires a passed trial.",
                );
                Ok(())
            }
            exit => Err(self.stop(
                exit,
                Reason::TrialFailed,
                "The trial failed on a copy of the database.",
                [output],
            )),
        }
    }

    async fn ask_trial(&self, request: OperatorTrialRequest) -> Result<String, Stop> {
        match trial::begin(&self.session, request).await? {
            Ok(json) => Ok(json),
            Err(faults) => {
                out::say(&faults);
                Err(self.stop(
                    Exit::Error,
                    Reason::TrialNotStarted,
                    "The trial could not start.",
                    [self.without_trial()],
                ))
            }
        }
    }

    fn without_trial(&self) -> (String, &'static str) {
        (format!("{} --no-trial", self.again()), "upgrade without a trial")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_disk_space_is_asked_about_unless_the_operator_has_named_it() {
        use clap::Parser as _;
        #[derive(clap::Parser)]
        struct Typed {
            #[command(flatten)]
            upgrade: super::super::Args,
        }
        let asks = |code: &str, more: &[&str]| {
            let typed = Typed::parse_from(["upgrade", "--to", "2"].iter().chain(more));
            let found = [Finding::new("main", FindingVerdict::Warning, code, "", "")];
            space_question(&found, &typed.upgrade.trial).is_some()
        };
        assert!(asks(code::SPACE_UNKNOWN, &[]));
        assert!(!asks(code::SPACE_UNKNOWN, &["--disk-space", "1GB"]));
        assert!(!asks(code::SPACE_UNKNOWN, &["--room", "1GB"]));
        assert!(!asks(code::UNFINISHED, &[]));
    }

    #[test]
    fn a_slow_check_is_waited_for_unless_another_one_has_failed() {
        let found = |code: &str| Finding::new("main", FindingVerdict::Blocked, code, "", "");
        let both = [found(code::UNFINISHED), found(code::FAILED)];
        assert_eq!(only_slow(&both[..1], &[]), Some(&both[0]));
        assert_eq!(only_slow(&both, &[]), None);
        assert_eq!(only_slow(&both, &[format!("{}:main", code::FAILED)]), Some(&both[0]));
        assert_eq!(only_slow(&both[..1], &[code::UNFINISHED.to_owned()]), None);
    }
}
