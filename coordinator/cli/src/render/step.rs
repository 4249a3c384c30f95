//! `explain STEP` as text: all that is known about one step, and what is not.

use super::{
    moment::{Moment, span},
    picture, source,
};
use lockkeeper_core::{
    plan::{Action, ActionKind, Plan, Step, Who},
    view::{RolloutView, StatusView, StepView},
    wording::label,
};

/// The plain name of a kind of step.
pub use lockkeeper_core::document::current_name as name;

/// The step as the rollout records it, and, with the plan, what it would do.
pub fn text(
    view: &StatusView,
    rollout: &RolloutView,
    step: &StepView,
    plan: Option<&Plan>,
    moment: &Moment,
    verbose: bool,
) -> String {
    let way = if step.undo { " (rollback)" } else { "" };
    let mut lines = vec![
        format!("step {} of rollout {}{way}: {} {}", step.id, rollout.id, name(&step.action), step.target),
        format!("  does       {}", about(&step.action)),
        format!("  stage      {}, {}", label(&step.stage), phase(step)),
    ];
    lines.push(format!("  state      {}", state(step, moment, verbose)));
    if !step.text.is_empty() {
        lines.push(format!("  result     {}", step.text));
    }
    if let Some((began, ended)) = step.action_ms {
        lines.push(format!(
            "  took       {} by the clock of the host that did it",
            span(ended.saturating_sub(began))
        ));
    }
    for why in rollout.why.iter().filter(|w| picture::step_of(w) == Some(step.id)) {
        lines.push(format!("  why        {}: {}", why.code, why.text));
        lines.push(format!("  then       {}", why.remedy));
    }
    match plan.and_then(|p| p.every_step().find(|s| s.id.0 == step.id)) {
        Some(planned) => lines.extend(planned_lines(planned)),
        None => lines.push(
            "  not known  who may do it, undo, deadlines and facts: they are in the plan file (add --plan FILE)"
                .to_owned(),
        ),
    }
    lines.push(source::line(&view.stamp, moment));
    lines.join("\n") + "\n"
}

/// A step as its plan has it, without a rollout that would know what became of it.
pub fn planned(plan: &Plan, step: &Step) -> String {
    let mut lines = vec![
        format!(
            "step {} of plan {}: {} {}",
            step.id,
            plan.hash.short(),
            name(step.action.kind().as_str()),
            step.target
        ),
        format!("  does       {}", about(&step.action.kind().to_string())),
        format!("  stage      {}, {}", label(&step.stage), when(step.phase)),
        "  state      planned: no rollout of this plan is shown by `lockkeeper status`".to_owned(),
    ];
    lines.extend(planned_lines(step));
    lines.join("\n") + "\n"
}

fn phase(step: &StepView) -> &'static str {
    when(step.phase)
}

fn when(phase: lockkeeper_core::plan::Phase) -> &'static str {
    use lockkeeper_core::plan::Phase;
    match phase {
        Phase::Before => "before the outage",
        Phase::Outage => "in the outage",
        Phase::After => "after the first members serve again",
    }
}

fn state(step: &StepView, moment: &Moment, verbose: bool) -> String {
    let mut text = step.state.to_string();
    if let Some(member) = &step.member {
        text.push_str(&format!(", {member}"));
    }
    if let Some(token) = step.token.as_ref().filter(|_| verbose) {
        text.push_str(&format!(", token {token}"));
    }
    if step.attempts > 1 {
        text.push_str(&format!(", try {}", step.attempts));
    }
    match (step.began, step.ended) {
        (_, Some(ended)) => text.push_str(&format!(", ended {}", moment.since(ended))),
        (Some(began), None) => text.push_str(&format!(", since {}", moment.since(began))),
        (None, None) => {}
    }
    text
}

/// What only the plan knows.
fn planned_lines(step: &Step) -> Vec<String> {
    let who = match &step.who {
        Who::Member(m) => format!("the agent of {m}"),
        Who::Executor => "the agent assigned to the target".to_owned(),
        Who::ExecutorNotMigrating => {
            "the agent assigned to the target; not the migrating node, unless that is its only executor"
                .to_owned()
        }
        Who::MigratingNode(d) => format!("the member elected to upgrade {d}"),
    };
    let after = if step.after_text().is_empty() { "none".to_owned() } else { step.after_text() };
    let list = |items: Vec<String>| if items.is_empty() { "none".to_owned() } else { items.join(", ") };
    let mut lines = vec![
        format!("  who        {who}"),
        format!("  undo       {}", label(if step.undo.is_empty() { "none" } else { &step.undo })),
        format!(
            "  deadlines  warning after {}, failed after {}; estimate {}",
            step.deadline.soft, step.deadline.hard, step.estimate
        ),
        format!("  after      {after}"),
        format!("  facts      {}", list(step.facts.clone())),
    ];
    if !step.about.is_empty() {
        lines.push(format!("  about      {}", label(&step.about)));
    }
    if let Some(serial) = &step.serial {
        let who =
            if serial.together { "the migrating node, then all others," } else { "one member at a time" };
        lines.push(format!("  serial     {who} through {:?}", serial.run));
    }
    if let Some(key) = &step.makes_change {
        lines.push(format!("  changes    {key}"));
    }
    if let Some(key) = &step.settles {
        lines.push(format!("  reverts    {key}"));
    }
    if step.irreversible {
        lines.push("  no return  its start is the point of no return".to_owned());
    }
    if let Action::UpgradeDatabase(upgrade) = &step.action {
        lines.push(format!("  command    {}", upgrade.command.argv.join(" ")));
    }
    lines
}

/// A step as the subject of a sentence.
pub fn title(step: &StepView) -> String {
    let target = &step.target;
    let (balancer, server) = target.split_once('/').unwrap_or(("", target));
    match step.kind() {
        Some(ActionKind::UpgradeDatabase) => format!("Migration of database \"{target}\""),
        Some(ActionKind::Backup) => format!("Backup of database \"{target}\""),
        Some(ActionKind::ProveBackup) => format!("Verifying the backup of \"{target}\""),
        Some(ActionKind::RestoreDatabase) => format!("Restore of database \"{target}\""),
        Some(ActionKind::ProveNoWriters) => format!("Verifying that no client uses database \"{target}\""),
        Some(ActionKind::LockOut) => format!("Locking clients out of database \"{target}\""),
        Some(ActionKind::Unlock) => format!("Unlocking database \"{target}\""),
        Some(ActionKind::CreateLogin | ActionKind::AdmitMigration) => {
            format!("Creating the migration's login to \"{target}\"")
        }
        Some(ActionKind::CloseGrant) => format!("Removing the migration's login to \"{target}\""),
        Some(ActionKind::StageRelease) => format!("Copying the new release to {target}"),
        Some(ActionKind::SwitchRelease) => format!("Switching the release on {target}"),
        Some(ActionKind::StopService) => format!("Stopping the application on {target}"),
        Some(ActionKind::WaitForJobs) => format!("Waiting for the jobs of {target}"),
        Some(ActionKind::StartService) => format!("Starting the application on {target}"),
        Some(ActionKind::Prove) => format!("Health check of {target}"),
        Some(ActionKind::Drain) => format!("Draining {server} in load balancer \"{balancer}\""),
        Some(ActionKind::Admit) => format!("Returning {server} to load balancer \"{balancer}\""),
        Some(ActionKind::Run) => {
            format!("The command of stage \"{}\" for {target}", label(&step.stage))
        }
        _ => format!("Step \"{} {target}\"", name(&step.action)),
    }
}

/// What an action does, in a sentence; the words are those of plans and profiles.
pub fn about(action: &str) -> &'static str {
    match action {
        "stage-release" => "copies the release into its own directory and compares every file's hash",
        "switch-release" => "points the `current` link at the new release; the old one is kept",
        "drain" => "takes the member out of the balancer: drain, wait for zero sessions, maintenance",
        "admit" => "puts the member back: wait until its checks pass, then ready",
        "stop-service" => "stops the application",
        "wait-for-jobs" => "waits, within a limit, until the member runs no job; users are served meanwhile",
        "start-service" => "starts the application",
        "prove-no-writers" => "verifies that no clients are connected to the database",
        "backup" => "takes a backup",
        "prove-backup" => "verifies the backup: a dump is restored into a scratch database and compared",
        "shut-door" => "locks all clients out of the database",
        "mint-credential" => "creates the password of a temporary login; it never leaves the migrating node",
        "admit-holder" => "lets only the migrating node into the database",
        "upgrade-database" => "runs the database migration once",
        "close-grant" => "removes the temporary login and verifies that the migrating node is locked out",
        "open-door" => "unlocks the database",
        "restore-database" => "replaces the database with the verified backup; the failed database is kept",
        "judge-schema" => "verifies that the schema has the new version, so that it is not migrated again",
        "maintenance-on" => {
            "holds requests or sends users to the load balancer's maintenance page before members are drained"
        }
        "maintenance-off" => "ends the hold or maintenance page once a member is back in service",
        "change-setting" => "changes a setting for the duration of the rollout",
        "restore-setting" => "reverts a temporary change",
        "keep-setting" => "lets a changed setting stay as it is: it belonged to the old release",
        "clean-up" => {
            "removes a directory or failed database left by an earlier rollout; one that now holds something else is kept"
        }
        "copy-files" => "copies the files that all members share into a new directory, once",
        "prove" => "runs the member's health checks, which must keep passing for a while",
        "run" => "runs a command of the profile",
        _ => "an action unknown to this version",
    }
}
