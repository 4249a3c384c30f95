//! What a person types when Lockkeeper cannot act: the vendors' own commands for the actions of a plan.
//!
//! Knows the words of HAProxy, PostgreSQL, SQLite, links and processes. Runs nothing, and decides nothing: which
//! action is due, and with which captured value, is the caller's. A line that begins with `#` is for the reader; every
//! other line may be pasted into a shell of the host that the caller names. No line holds a secret.

mod balancer;
mod release;
mod service;
mod setting;

pub use balancer::answer as maintenance;
pub use database::{lock_out_migration, restore};

use crate::spawn::UNIT_MARK;
use lockkeeper_core::{
    ids::{RolloutId, StepId},
    plan::{
        Action, Plan,
        action::{Probe, RunCommand},
    },
};
use lockkeeper_database::{dispatch::by_hand as database, shared::shell};

/// The lines that stop what any attempt at this step has left running: its processes carry the unit's name in their environment.
pub fn stop_unit(rollout: RolloutId, step: StepId) -> Vec<String> {
    let found = format!(
        "grep -lsz '^{UNIT_MARK}=.*/r{}-s{}-a' /proc/[0-9]*/environ | cut -d/ -f3",
        rollout.0, step.0
    );
    vec![
        "# the first start may still be in service; stop it and wait until it exits".to_owned(),
        format!("{found} | xargs -r kill"),
        format!("while [ -n \"$({found})\" ]; do sleep 1; done"),
    ]
}

/// The lines that do `action` by hand. `captured` is the value to restore when the action reverts a temporary change;
/// without it the action is done as the plan has it.
pub fn act(plan: &Plan, action: &Action, captured: Option<&str>) -> Vec<String> {
    match action {
        Action::StageRelease(stage) => release::stage(stage),
        Action::SwitchRelease(switch) => release::switch(switch, captured),
        Action::Drain(server) => balancer::drain(&plan.targets, server),
        Action::Admit(server) => balancer::admit(&plan.targets, server, captured),
        Action::MaintenanceOn(server) => balancer::answer(&plan.targets, server, "ready"),
        Action::MaintenanceOff(server) => {
            balancer::answer(&plan.targets, server, captured.unwrap_or("maint"))
        }
        Action::WaitForJobs(service) => service::jobs(plan, service),
        Action::StopService(service) => {
            let before = service.jobs.iter().flat_map(|jobs| &jobs.before_stop);
            before.map(|command| shell::command(plan, command)).chain(service::stop(plan, service)).collect()
        }
        Action::StartService(service) => {
            let after = service.jobs.iter().flat_map(|jobs| &jobs.after_start);
            let after =
                after.map(|command| format!("{}   # once it is healthy", shell::command(plan, command)));
            service::start(plan, service, captured).into_iter().chain(after).collect()
        }
        Action::ProveNoWriters(act) => database::sessions(plan, &act.database),
        Action::Backup(act) | Action::ProveBackup(act) => database::backup(plan, act),
        Action::LockOut(act) => database::lock_out(plan, &act.database),
        Action::CreateLogin(_) => {
            vec!["# nothing to do: only Lockkeeper needs the temporary login".to_owned()]
        }
        Action::AdmitMigration(act) => database::admit(plan, &act.database),
        Action::UpgradeDatabase(upgrade) => {
            let install = upgrade
                .installs
                .iter()
                .flat_map(|new| release::task(&crate::release::Task::Switch(new.clone())));
            let built_in = crate::release::Task::of_migration(upgrade).map(|task| release::task(&task));
            install.chain(built_in.unwrap_or_else(|| database::upgrade(plan, upgrade))).collect()
        }
        Action::CloseGrant(_) => vec![
            "# nothing to do, unless the migrating node must still be locked out: a manual migration has no \
         temporary login"
                .to_owned(),
        ],
        Action::RestoreDatabase(act) => database::restore(plan, &act.database, &act.set),
        Action::CheckSchema(check) => vec![probe(
            plan,
            &Probe::Sql {
                database: check.database.clone(),
                query: check.schema.query.clone(),
                equals: check.schema.after.clone(),
            },
        )],
        Action::Unlock(act) => database::open(plan, &act.database, captured),
        Action::Prove(prove) => {
            let acts = prove.by_hand.iter().map(|act| format!("# {act}"));
            acts.chain(prove.probes.iter().map(|p| probe(plan, p))).collect()
        }
        Action::Run(run) => command(plan, run),
        Action::CopyFiles(copy) => release::copy(copy),
        Action::CleanUp(gone) => release::remove(&plan.targets, gone),
        Action::ChangeSetting(setting) => setting::write(plan, setting, &setting.value),
        Action::RestoreSetting(setting) => {
            match captured.or(Some(&*setting.before).filter(|b| !b.is_empty())) {
                Some(before) => setting::write(plan, setting, before),
                None => vec![format!("# {} was not changed: nothing to revert", setting.name)],
            }
        }
        Action::KeepSetting(setting) => vec![format!("# {} stays {}", setting.name, setting.value)],
    }
}

fn command(plan: &Plan, run: &RunCommand) -> Vec<String> {
    let acts = (!run.only_looks()).then(|| shell::command(plan, &run.command));
    acts.into_iter().chain(run.done.iter().map(|p| probe(plan, p))).collect()
}

/// A probe as a line that shows what it looks at.
fn probe(plan: &Plan, probe: &Probe) -> String {
    match probe {
        Probe::Http { url, status, contains, https, .. } => {
            let body =
                if contains.is_empty() { String::new() } else { format!(", body contains {contains:?}") };
            // curl has no simple way to verify another name than the URL's.
            let trust = match https {
                _ if https.unverified || !https.server_name.is_empty() => "-k ".to_owned(),
                _ if https.ca.is_empty() => String::new(),
                _ => format!("--cacert {} ", shell::word(&https.ca)),
            };
            format!("curl -sS -i {trust}{}   # expect {status}{body}", shell::word(url))
        }
        Probe::Tcp { address, .. } => {
            format!("socat -u /dev/null TCP:{}   # expect exit 0", shell::word(address))
        }
        Probe::Sql { database, query, equals } => {
            format!("{}   # expect {equals}", database::ask(plan, database, query))
        }
        Probe::Command { command, contains } => {
            let said =
                if contains.is_empty() { String::new() } else { format!(", output contains {contains:?}") };
            format!("{}   # expect success{said}", shell::command(plan, command))
        }
        Probe::Log { file, must, must_not, harmless } => {
            let but = if harmless.is_empty() { String::new() } else { format!(" but {harmless:?}") };
            if file.is_empty() {
                return format!("# in the command's output expect {must:?}, and none of {must_not:?}{but}");
            }
            format!("tail -n 200 {}   # expect {must:?}, and none of {must_not:?}{but}", shell::word(file))
        }
        Probe::Settings { file, values } => {
            format!("grep -v '^#' {}   # expect {values:?}", shell::word(file))
        }
        Probe::Unused { directory } => format!("lsof +D {}   # expect nothing", shell::word(directory)),
    }
}
