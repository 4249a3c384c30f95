//! `lockkeeper upgrade`: `check`, `trial`, `plan`, approval, `apply` and following in one command. It stores nothing
//! itself: a second run finds the trial, the submitted plan or the rollout in the cluster.

mod approval;
mod ending;
mod prepare;
mod rolling;
mod start_time;

use super::{Context, apply, follow, pending, status, trial};
use crate::{
    connect::Session,
    error::CliError,
    exit::Exit,
    out,
    render::{self, moment::Moment, picture},
};
use ending::{Ending, Reason};
use lockkeeper_core::{
    ids::{LogIndex, RolloutId},
    plan::{Plan, Strategy},
    time::LogTime,
    version::Version,
    view::RolloutState,
};

/// Upgrade the cluster: check, trial, plan, confirm, apply and follow.
///
/// Runs the preflight checks, tests the migration on a copy of the database, shows the plan and asks for confirmation.
/// If the cluster file requires approvals, the plan then waits for them in the console. The agents run the rollout while
/// this command shows its progress.
///
/// It is safe to run again: it reuses a trial that passed and a plan that waits for approval, attaches to a running
/// upgrade, and does nothing if the cluster already has this version. Where no trial is possible it says so and continues.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// The target version.
    #[arg(long, value_name = "VERSION", group = "target", value_parser = crate::args::target_version)]
    to: Version,
    /// offline stops all members for the migration. rolling upgrades one member at a time without downtime, if the schema
    /// does not change. The default is offline, unless policy.prefer_rolling applies.
    #[arg(long, value_name = "STRATEGY", value_parser = ["offline", "rolling"])]
    strategy: Option<String>,
    /// Do not ask for confirmation; required without a terminal. Approvals are still needed.
    #[arg(short, long)]
    yes: bool,
    /// Check, test and stage now, and let the agents upgrade at this time: 02:00, or "2027-03-14 02:00". It is local time
    /// unless it has an offset, and at most 7 days ahead.
    #[arg(long, value_name = "TIME", value_parser = start_time::parse)]
    at: Option<LogTime>,
    /// Print one JSON object with the result. Everything else goes to stderr.
    #[arg(long)]
    json: bool,
    /// If approvals are missing, submit the plan and exit with 3; run the command again to start. With --at, exit with 2 once
    /// the release is staged.
    #[arg(long)]
    no_wait: bool,
    /// Continue despite this finding of the preflight checks. Audited; may be repeated.
    #[arg(long, value_name = "CODE[:SUBJECT]", value_parser = apply::finding)]
    skip: Vec<String>,
    /// Do not run a trial. One that failed earlier, or a policy that requires one, still blocks the upgrade.
    #[arg(long, conflicts_with_all = ["on", "stop_if_load", "rate", "disk_space", "room"])]
    no_trial: bool,
    #[command(flatten)]
    trial: trial::Options,
}

const HELP: &str = "\
Changes: before you confirm, only the trial's copies of the release and of the database, which adds
  load to its server. Afterwards, everything in the plan; an offline upgrade causes downtime.
Ctrl-C: cancels a trial, leaves a submitted plan waiting, and never stops a rollout.
Exit codes: 0 the cluster has this version; 1 error, or not confirmed; 2 staged for --at;
  3 a check or the trial failed, or approvals are missing with --no-wait; 4 rejected, withdrawn or
  rolled back; 5 halted, needs an operator; 64 no terminal and no --yes; 130 Ctrl-C.
Example:
  lockkeeper upgrade --to 26.5.0
  lockkeeper upgrade --to 26.5.0 --yes --disk-space 80GB
  lockkeeper upgrade --to 26.5.0 --at 02:00 --no-wait
  lockkeeper upgrade --to 26.5.1 --strategy rolling";

const NOT_STARTED: &str = "The upgrade was not started; the application and its data are unchanged.";

/// Why the command ends before a rollout.
enum Stop {
    /// The reason has been printed.
    Exit(Exit),
    /// The same, and it is certain that no rollout was started.
    Refused(Exit, Reason),
    Error(CliError),
}

impl From<Exit> for Stop {
    fn from(exit: Exit) -> Self {
        Self::Exit(exit)
    }
}

impl From<CliError> for Stop {
    fn from(error: CliError) -> Self {
        Self::Error(error)
    }
}

/// One run of the command.
struct Upgrade<'a> {
    context: &'a Context,
    session: Session,
    args: Args,
    /// Set by the checks, and asked before a trial.
    space_question: std::sync::OnceLock<String>,
}

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let upgrade = Upgrade { context, session: context.session()?, args, space_question: Default::default() };
    out::divert(upgrade.args.json);
    let ending = upgrade.run().await;
    out::divert(false);
    let ending = ending?;
    if !ending.text.is_empty() {
        out::say(&ending.text);
    }
    if upgrade.args.json {
        out::data(&format!("{:#}", serde_json::json!(ending)))?;
    }
    Ok(ending.exit)
}

impl Upgrade<'_> {
    async fn run(&self) -> Result<Ending, CliError> {
        let Args { to, json, no_wait, at, .. } = &self.args;
        let started = match self.start().await {
            Ok(started) => started,
            Err(Stop::Exit(exit)) => return Ok(Ending::early(to, exit)),
            Err(Stop::Refused(exit, reason)) => return Ok(Ending::not_started(to, exit, reason)),
            Err(Stop::Error(error)) => return Err(error),
        };
        let format = if *json { follow::Format::Lines } else { follow::Format::for_reader(self.context) };
        let until = if *no_wait && at.is_some() { follow::Until::Staged } else { follow::Until::End };
        let (exit, last) = follow::outcome(self.context, &self.session, started, format, until).await?;
        Ok(Ending::of(to, started.0, exit, last.as_ref()))
    }

    /// Starts the rollout, or finds it running.
    async fn start(&self) -> Result<(RolloutId, LogIndex), Stop> {
        if let Some(active) = self.active().await? {
            return Ok(active);
        }
        let (plan, file, submitted) = match self.submitted().await? {
            Some((plan, file)) => (plan, file, true),
            None => self.prepare().await.map(|(plan, file)| (plan, file, false))?,
        };
        let skip = interruptible(NOT_STARTED, self.acknowledge_lost_rows(&plan)).await?;
        interruptible(NOT_STARTED, self.confirm(&plan)).await?;
        if plan.policy.approvals > 0
            && let Some(started) = self.approval(&plan, &file, submitted).await?
        {
            return Ok(started);
        }
        self.heading("Rollout");
        let start =
            apply::start(self.context, &self.session, &file, false, &skip, self.args.at, prepare::PATIENCE);
        let started =
            interruptible("The rollout may have started; check with: lockkeeper status", start).await?;
        started.map_err(|exit| {
            let discard =
                ("plan withdraw".to_owned(), "discard the submitted plan, so that a new one is made");
            self.stop(exit, Reason::Plan, "", (submitted || plan.policy.approvals > 0).then_some(discard))
        })
    }

    /// The active rollout, if it is this upgrade. Any other one ends the command.
    async fn active(&self) -> Result<Option<(RolloutId, LogIndex)>, Stop> {
        let view = status::freshest(&self.session).await?;
        if let Some(agent) = start_time::too_old(&view).filter(|_| self.args.at.is_some()) {
            out::say(&format!(
                "rejected: --at needs agents of 0.4.0 or later, and {agent} has an older one. {NOT_STARTED}"
            ));
            return Err(Stop::Refused(Exit::Rejected, Reason::OldAgents));
        }
        let Some(rollout) = view.rollout.as_ref().filter(|rollout| !picture::is_over(rollout)) else {
            return Ok(None);
        };
        let same = Version::new(&rollout.to).is_ok_and(|to| to == self.args.to) && !rollout.goes_back;
        let waits_until = rollout.start_at.filter(|time| same && *time > view.stamp.as_of);
        if let Some(time) = waits_until {
            out::say(&format!(
                "Rollout {} starts this upgrade at {}.",
                rollout.id,
                Moment::system().full(time)
            ));
        }
        if same && self.args.at.is_some_and(|at| Some(at.0) != waits_until) {
            out::say("rejected[LK3003] --at cannot move a rollout; end it with `lockkeeper abort` first");
            return Err(Stop::Refused(Exit::Rejected, Reason::OtherRollout));
        }
        if same && rollout.state != RolloutState::Halted {
            out::say(&format!(
                "The upgrade to {} has already started; attaching to rollout {}.",
                rollout.to, rollout.id
            ));
            return Ok(Some((RolloutId(rollout.id), status::floor(&view))));
        }
        out::view(&render::status::text(
            &view,
            &Moment::system(),
            self.context.paint(),
            self.context.verbose,
        ))?;
        if same {
            return Err(Exit::Halted.into());
        }
        out::say(&format!(
            "rejected[LK3003] rollout {} ({} -> {}) is {}; it must end before an upgrade to {} can start",
            rollout.id, rollout.from, rollout.to, rollout.state, self.args.to
        ));
        Err(Stop::Refused(Exit::Rejected, Reason::OtherRollout))
    }

    /// The plan of an earlier run. A new one would have another hash and lose the approvals.
    async fn submitted(&self) -> Result<Option<(Plan, String)>, Stop> {
        let Some(waiting) = pending::open(&self.session).await? else { return Ok(None) };
        let plan = pending::plan_of(&waiting.file)?;
        let ordinary = plan.from != plan.to && plan.adopt.is_none();
        if ordinary
            && plan.to == self.args.to
            && (plan.strategy == self.strategy()
                || (self.args.strategy.is_none() && plan.policy.prefer_rolling))
        {
            // The site may have changed while the plan waited.
            let tried = self.test(&plan).await?;
            let again =
                if tried { interruptible(NOT_STARTED, pending::open(&self.session)).await? } else { None };
            let waiting = again.filter(|again| again.plan == waiting.plan).unwrap_or(waiting);
            self.heading("Plan (submitted earlier)");
            pending::show(self.context, &waiting, &plan)?;
            return Ok(Some((plan, waiting.file)));
        }
        out::say(&format!(
            "note: a different plan ({} -> {}, submitted by {}) is waiting; a new plan replaces it and its approvals",
            plan.from,
            plan.to,
            render::visible::line(&waiting.by)
        ));
        Ok(None)
    }

    async fn confirm(&self, plan: &Plan) -> Result<(), CliError> {
        let at = self.args.at.map(|time| Moment::system().full(time.0));
        if let Some((time, steps)) = at.as_ref().zip(plan.manual_steps()) {
            out::say(&format!("\nSomebody has to be there at {time}, because {steps}."));
        }
        if self.args.yes {
            return Ok(());
        }
        let start = match (plan.policy.approvals, self.args.no_wait, at) {
            (0, _, Some(time)) => format!("Start at {time}?"),
            (_, _, Some(time)) => format!("Start at {time}, once it is approved?"),
            (0, _, None) => "Start now?".to_owned(),
            (_, false, None) => "Start as soon as it is approved?".to_owned(),
            (_, true, None) => "Submit it, or start now if it is already approved?".to_owned(),
        };
        ask(format!("\n{}\n{start}", plan.question())).await
    }

    fn strategy(&self) -> Strategy {
        if self.args.strategy.as_deref() == Some("rolling") { Strategy::Rolling } else { Strategy::Offline }
    }

    fn heading(&self, text: &str) {
        out::say(&format!("\n{}", self.context.paint().strong(&format!("==> {text}"))));
    }

    /// The words that run this upgrade again.
    fn again(&self) -> String {
        let Args { to, strategy, skip, no_trial, at, .. } = &self.args;
        let mut words = format!("upgrade --to {to}");
        words.extend(strategy.iter().map(|strategy| format!(" --strategy {strategy}")));
        words.extend(skip.iter().map(|finding| format!(" --skip '{finding}'")));
        words.extend(at.map(|time| format!(" --at {}", Moment::system().stamp(time.0))));
        words.extend(no_trial.then_some(" --no-trial"));
        words
    }

    /// Says why nothing was started, and what can be typed now.
    fn stop(
        &self,
        exit: Exit,
        reason: Reason,
        cause: &str,
        others: impl IntoIterator<Item = (String, &'static str)>,
    ) -> Stop {
        let again = (self.again() + &self.args.trial.words(), "fix the cause, then try again");
        let commands: Vec<(String, String)> = [again]
            .into_iter()
            .chain(others)
            .map(|(words, effect)| (self.context.place.command(&words), effect.to_owned()))
            .collect();
        let state = format!("{cause} {NOT_STARTED}");
        out::say(&format!("\n{}\n{}", state.trim_start(), render::halt::command_list(&commands).join("\n")));
        Stop::Refused(exit, reason)
    }
}

/// On its own thread, so that Ctrl-C is noticed while it reads.
async fn ask(question: String) -> Result<(), CliError> {
    tokio::task::spawn_blocking(move || out::confirm(&question)).await.unwrap_or(Err(CliError::Declined))
}

/// Runs `work` until Ctrl-C, then says what `state` things are in. Once a process has listened for that signal it no
/// longer dies of it, so every later wait goes through here.
async fn interruptible<T, E: Into<Stop>>(
    state: &str,
    work: impl Future<Output = Result<T, E>>,
) -> Result<T, Stop> {
    tokio::select! {
        biased;
        Ok(()) = tokio::signal::ctrl_c() => {}
        result = work => return result.map_err(Into::into),
    }
    out::say(&format!("\nInterrupted. {state}"));
    Err(Exit::Interrupted.into())
}
