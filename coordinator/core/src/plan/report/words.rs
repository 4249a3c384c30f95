//! Steps in words.

use crate::step::action::StageRelease;
use crate::{
    ids::{MemberName, StepId},
    plan::{Action, Plan, Rehearsed, Step, Strategy, Target, action::Leftover},
    spec::{BackupMethod, LockoutMethod},
};
use std::collections::BTreeSet;

/// What a step does, for people, and what it is about.
pub(super) fn what(plan: &Plan, step: &Step) -> String {
    let does = does(plan, step);
    if step.about.is_empty() { does } else { format!("{does}: {}", crate::wording::label(&step.about)) }
}

fn does(plan: &Plan, step: &Step) -> String {
    let by_hand = match step.dialog() {
        [] => String::new(),
        acts => format!(", by hand: {}", acts.join("; ")),
    };
    match &step.action {
        Action::StageRelease(StageRelease { release: Some(release), .. }) => release.staging(),
        Action::StageRelease(stage) if stage.assembly.is_some() => {
            format!("build release {} from {}, compare hashes", stage.version, stage.source)
        }
        Action::StageRelease(stage) if stage.source.is_empty() => match stage.own.join(", ").as_str() {
            "" => format!("verify the staged release {}", stage.version),
            own => format!("verify the staged release {}, except {own}", stage.version),
        },
        Action::StageRelease(stage) => format!("stage release {}, compare hashes", stage.version),
        Action::SwitchRelease(switch) => format!("switch to {}", switch.version),
        Action::Drain(_) => "drain connections, disable in balancer".to_owned(),
        Action::Admit(server) => format!("enable in balancer {}", server.balancer),
        Action::WaitForJobs(member) => {
            format!("wait up to {} for running jobs", member.job_wait().unwrap_or_default())
        }
        Action::StopService(stop) => {
            let before = stop.jobs.as_ref().and_then(|jobs| jobs.before_stop.as_ref()?.argv.first());
            let wait =
                stop.jobs.as_ref().map(|jobs| format!(" once its jobs have ended, or after {}", jobs.wait));
            let before = before.map(|program| format!("run {program}, "));
            format!("{}stop{}", before.unwrap_or_default(), wait.unwrap_or_default())
        }
        Action::StartService(start) => {
            let after = start.jobs.as_ref().and_then(|jobs| jobs.after_start.as_ref()?.argv.first());
            let after = after.map(|program| format!(", run {program} once it is healthy"));
            format!("start {}{}", start.version, after.unwrap_or_default())
        }
        Action::ProveNoWriters(_) => "verify that no clients are connected".to_owned(),
        Action::Backup(_) => "back up".to_owned(),
        Action::ProveBackup(proof) => {
            match plan.targets.databases.get(&proof.database).map(|d| &d.backup_method) {
                Some(BackupMethod::Program(_)) => {
                    "let the backup program verify its restore point".to_owned()
                }
                Some(BackupMethod::Copy | BackupMethod::Tablespaces { .. }) => {
                    "compare the server's copy with the database".to_owned()
                }
                Some(BackupMethod::Snapshot) => "compare the snapshot with the database".to_owned(),
                Some(BackupMethod::Dump | BackupMethod::Auto) | None => {
                    "verify the backup with a test restore".to_owned()
                }
            }
        }
        Action::LockOut(lockout) => match plan.targets.databases.get(&lockout.database).map(|d| d.lockout) {
            Some(LockoutMethod::Login) => "lock clients out of the database".to_owned(),
            Some(LockoutMethod::PathPerEpoch) => "lock clients out of the database file".to_owned(),
            None => "lock clients out of the database".to_owned(),
        },
        Action::CreateLogin(_) => "create a temporary login".to_owned(),
        Action::AdmitMigration(_) => "enable the temporary login".to_owned(),
        Action::UpgradeDatabase(upgrade) => {
            let may = plan.policy.upgraders.get(&upgrade.database).map(|m| names(m)).unwrap_or_default();
            let schema = match (upgrade.schema.before.as_str(), upgrade.schema.after.as_str()) {
                _ if upgrade.schema.by_fingerprint() => {
                    " (no schema.query: its result and the health checks decide)".to_owned()
                }
                ("", "") => String::new(),
                (before, "") if upgrade.schema.may_stay => format!(" from schema {before}, which may stay,"),
                (before, "") => format!(" from schema {before}"),
                ("", after) => format!(" to schema {after}"),
                (before, after) => format!(" {before} -> {after}"),
            };
            let how = if upgrade.until.is_some() { " by starting the new release" } else { "" };
            let stays = if upgrade.stays() { "; it stays in service" } else { "" };
            format!("migrate database{schema}{how} on one of {may}{by_hand}{stays}")
        }
        Action::CloseGrant(_) if step.ends_stay => "drop the login of the migrating process".to_owned(),
        Action::CloseGrant(_) => "revoke the temporary login".to_owned(),
        Action::Unlock(_) => "unlock the database".to_owned(),
        Action::RestoreDatabase(a) => format!("restore {} to a new database, verify it, swap names", a.set),
        Action::MaintenanceOn(on) if holds(plan, &on.balancer) => "hold requests".to_owned(),
        Action::MaintenanceOff(off) if holds(plan, &off.balancer) => {
            "release requests, once one member serves".to_owned()
        }
        Action::MaintenanceOn(_) => "maintenance page on".to_owned(),
        Action::MaintenanceOff(_) => "maintenance page off, once one member serves".to_owned(),
        Action::CheckSchema(check) => format!("verify that the schema version is {}", check.schema.after),
        Action::ChangeSetting(setting) => format!("set {} to {}{by_hand}", setting.name, setting.value),
        Action::RestoreSetting(setting) => format!("revert {}{by_hand}", setting.name),
        Action::KeepSetting(setting) => format!("{} stays {}", setting.name, setting.value),
        Action::CopyFiles(copy) if copy.ahead => "copy the shared files before the outage".to_owned(),
        Action::CopyFiles(_) => "copy the shared files, compare hashes".to_owned(),
        Action::CleanUp(gone) => match &gone.holds {
            Leftover::Release { version } => format!("remove release {version}: {}", gone.directory),
            Leftover::Files { set } => format!("remove files of backup {set}: {}", gone.directory),
            Leftover::Backup { .. } => format!("remove backup: {}", gone.directory),
            Leftover::UnfinishedBackup { .. } => format!("remove unfinished backup: {}", gone.directory),
            Leftover::Database { database, rollout, user_writes, .. } => {
                let loss = if *user_writes { "; it may hold the ONLY COPY of users' writes" } else { "" };
                let name = plan.targets.name_of(gone);
                format!(
                    "drop database {name}, the failed copy of {database} that rollout {rollout} kept{loss}"
                )
            }
        },
        Action::Prove(prove) if prove.by_hand.is_empty() && prove.settle.0 == 0 => "health check".to_owned(),
        Action::Prove(prove) if prove.by_hand.is_empty() => format!("health check for {}", prove.settle),
        Action::Prove(prove) => {
            format!("by hand (verified afterwards): {}", prove.by_hand.join("; "))
        }
        Action::Run(_) if step.action.reboots() => "reboot, wait for the agent".to_owned(),
        Action::Run(run) => {
            let does = if run.only_looks() { "check with" } else { "run" };
            run.command.argv.first().map_or(does.to_owned(), |program| format!("{does} {program}"))
        }
    }
}

/// Names for people; many are counted.
pub(super) fn names(members: &[MemberName]) -> String {
    match members {
        [] => "nobody".to_owned(),
        few if few.len() <= 4 => few.iter().map(MemberName::as_str).collect::<Vec<_>>().join(" "),
        many => format!("{} members", many.len()),
    }
}

/// Where some steps are done.
pub(super) fn place(plan: &Plan, steps: &[&Step]) -> String {
    let members: BTreeSet<&MemberName> = steps.iter().filter_map(|s| super::forecast::member_of(s)).collect();
    if members.is_empty() {
        let places: BTreeSet<String> = steps
            .iter()
            .filter_map(|s| match &s.target {
                Target::Database(d) => Some(d.to_string()),
                Target::Maintenance(b) => Some(b.to_string()),
                Target::Member(_) | Target::Balancer(_, _) => None,
            })
            .collect();
        return places.into_iter().collect::<Vec<_>>().join(" ");
    }
    let all: Vec<MemberName> = members.into_iter().cloned().collect();
    if all.len() > 3 && all.len() == plan.bound.members.len() {
        format!("all {}", all.len())
    } else {
        names(&all)
    }
}

/// Numbers for people: `7`, `4-6`, `10,14`.
pub(super) fn numbers(steps: &[StepId]) -> String {
    match steps {
        [] => String::new(),
        [one] => one.to_string(),
        [first, .., last] if (last.0 - first.0) as usize + 1 == steps.len() => format!("{first}-{last}"),
        few if few.len() <= 3 => few.iter().map(ToString::to_string).collect::<Vec<_>>().join(","),
        [first, .., last] => format!("{first}..{last}"),
    }
}

/// Why members and databases go one after another, where they do.
pub(super) fn serial(plan: &Plan) -> Vec<String> {
    let mut lines = Vec::new();
    if plan.bound.members.len() > 1 && plan.steps.iter().any(|step| step.serial.is_some()) {
        let why = match plan.strategy {
            Strategy::Offline => "a failure affects only one",
            Strategy::Rolling => "the others keep serving",
        };
        let how = if super::forecast::others_together(plan) {
            "the migrating node first, the others together once it is healthy"
        } else {
            "one member at a time, each healthy before the next"
        };
        lines.push(format!("{how}: {why}"));
    }
    if plan.steps.iter().any(|step| step.ends_stay) {
        lines.push(
            "the migrating process serves users until the other members do; then its service replaces it"
                .to_owned(),
        );
    }
    let grant =
        |id: &StepId| plan.steps.iter().find(|step| step.id == *id).and_then(|step| step.grant.as_ref());
    let follows =
        |step: &Step| step.after.iter().filter_map(grant).any(|other| step.grant.as_ref() != Some(other));
    if plan.steps.iter().any(|step| step.grant.is_some() && follows(step)) {
        lines.push("one database at a time: a failed migration leaves the next ones unmodified".to_owned());
    }
    lines
}

/// What an adopted plan takes over, line by line.
pub(super) fn adopts(plan: &Plan) -> Vec<String> {
    let Some(adoption) = &plan.adopt else { return Vec::new() };
    let at = |new: bool| -> Vec<MemberName> {
        let members = plan.bound.members.iter().filter(|(_, m)| (m.version == plan.to) == new);
        members.map(|(name, _)| name.clone()).collect()
    };
    let mut lines: Vec<String> = adoption
        .finished
        .iter()
        .map(|(database, check)| {
            format!("{database} has schema version {}: already migrated, no migration will run", check.after)
        })
        .collect();
    if !at(true).is_empty() {
        lines.push(format!(
            "{} at {}: only health-checked and enabled in the balancer",
            names(&at(true)),
            plan.to
        ));
    }
    if !at(false).is_empty() {
        lines.push(format!("{} at {}: drained and stopped first", names(&at(false)), plan.from));
    }
    for (balancer, servers) in &plan.bound.out {
        let out =
            servers.iter().map(|(member, state)| format!("{member} {state}")).collect::<Vec<_>>().join(", ");
        lines.push(format!(
            "already disabled in {balancer} before this plan, not reverted by an abort: {out}"
        ));
    }
    lines
}

/// Whom the plan is not about, and how many more may be left out while it is carried out.
pub(super) fn exclude(plan: &Plan) -> Vec<String> {
    let excluded: Vec<MemberName> = plan.bound.excluded.iter().cloned().collect();
    let mut lines = Vec::new();
    if !excluded.is_empty() {
        lines.push(format!(
            "already: {}; not upgraded, must stay off; lockkeeper include MEMBER brings one back afterwards",
            names(&excluded)
        ));
    }
    let (all, floor) = (plan.bound.members.len(), plan.policy.exclude_floor.unwrap_or(1));
    if all > 1 {
        lines.push(if usize::try_from(floor).is_ok_and(|floor| floor < all) {
            format!("an operator may exclude members while {floor} of {all} remain; fewer needs an admin")
        } else {
            "only an admin may exclude members".to_owned()
        });
    }
    lines
}

/// Where the steps have their times from, unless all are estimates.
pub(super) fn times(plan: &Plan) -> Vec<String> {
    let words = |from: &Rehearsed| {
        let (of, digest) = (plan.steps.len(), from.timings.0.get(..8).unwrap_or_default());
        let measured = format!("{} of {of} steps as measured on {}", from.steps, from.cluster);
        format!("{measured} (timings {digest}), the others estimated")
    };
    plan.bound.rehearsed.iter().map(words).collect()
}

pub(super) fn sets(plan: &Plan) -> Vec<String> {
    let set =
        |step: &Step| if let Action::Backup(backup) = &step.action { Some(backup.set.clone()) } else { None };
    plan.steps.iter().filter_map(set).collect()
}

fn holds(plan: &Plan, balancer: &crate::ids::BalancerName) -> bool {
    plan.targets.balancers.get(balancer).is_some_and(|spec| spec.hold.is_some())
}

/// What `policy.keep_upgrades` does when the rollout has ended.
pub(super) fn retention(plan: &Plan) -> Vec<String> {
    Vec::from_iter(plan.policy.keep_upgrades.map(|count| {
        let upgrades = if count == 1 { "upgrade".to_owned() } else { format!("{count} upgrades") };
        format!(
            "the backups, failed databases and old releases of the last {upgrades}; older ones are removed afterwards, \
             except failed databases that users may have written to"
        )
    }))
}
