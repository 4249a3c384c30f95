//! What the cluster file must say before a database is migrated, and what its consent weakens.

use super::{Action, Plan, PlanInput, Step, action::UpgradeDatabase};
use crate::fault::{Fault, FaultCode, Report};

/// Where the packages up to 0.5.0 had the script that dropped a publication.
const REMOVED_SCRIPT: &str = "/lockkeeper/examples/replication/sqlserver";

fn migrations(steps: &[Step]) -> impl Iterator<Item = &UpgradeDatabase> {
    steps.iter().filter_map(|step| match &step.action {
        Action::UpgradeDatabase(upgrade) => Some(upgrade),
        _ => None,
    })
}

/// Refuses a migration that would fail during the outage.
pub(super) fn check(input: &PlanInput<'_>, steps: &[Step]) -> Result<(), Report> {
    let mut faults = Vec::from_iter(removed_script(steps));
    for UpgradeDatabase { database, schema, .. } in migrations(steps) {
        let lacks_consent = input.cluster.databases.get(database).is_some_and(|spec| {
            spec.engine.capabilities().sysadmin && spec.access.accept_sysadmin.is_empty()
        });
        if input.profile.needs_sysadmin && lacks_consent {
            let text = format!("profile {} needs a sysadmin login to migrate {database}", input.profile.name);
            faults.push(Fault::new(FaultCode::SysadminNeeded, text).help(format!(
                "read lockkeeper explain LK2081, write accept_sysadmin = \"WHO ACCEPTS IT, AND WHY\" in \
                 [databases.{database}], apply the cluster file, then plan again"
            )));
        }
        if schema.by_fingerprint() && !schema.after.is_empty() {
            faults.push(
                Fault::new(
                    FaultCode::AfterWithoutQuery,
                    format!("{database} has schema.after but no schema.query"),
                )
                .help("set schema.query or delete schema.after, apply the cluster file, then plan again"),
            );
        }
    }
    if faults.is_empty() { Ok(()) } else { Err(Report::new(faults, String::new())) }
}

fn removed_script(steps: &[Step]) -> Option<Fault> {
    let settings = steps.iter().filter_map(|step| match &step.action {
        Action::ChangeSetting(setting) => Some(setting),
        _ => None,
    });
    let path =
        settings.flat_map(|setting| &setting.write.argv).find(|word| word.ends_with(REMOVED_SCRIPT))?;
    Some(Fault::new(FaultCode::Removed, format!("the script {path} was removed")).help(
        "replace [parameters.replication] by the key replication of each database, which takes the same off.sql and \
         on.sql; apply the cluster file, then plan again",
    ))
}

/// One warning for each database that a single agent migrates, locks and backs up.
pub(super) fn sole_agent_warnings(plan: &Plan) -> impl Iterator<Item = Fault> {
    plan.policy.sole_agents().map(|(database, member)| {
        let text = format!(
            "{database}: {member} both migrates it and manages its lockout. If {member} hangs or is lost, nobody locks its \
             migration out, continues or rolls back until it is back, and a backup on {member} is lost with it"
        );
        let help = "keep a backup on another host; these guarantees need a second agent under executors";
        Fault::new(FaultCode::SoleAgent, text).help(help)
    })
}

/// One warning for each database that is migrated by a sysadmin.
pub(super) fn sysadmin_warnings(plan: &Plan) -> impl Iterator<Item = Fault> {
    migrations(&plan.steps).filter_map(|UpgradeDatabase { database, .. }| {
        let access = &plan.targets.databases.get(database)?.access;
        if access.accept_sysadmin.is_empty() {
            return None;
        }
        if let Some(login) = access.superuser() {
            let text = format!(
                "{database}: the migration acts as the superuser {login}, so it can lift the lockout, edit the fencing table \
                 and change other databases; accepted: {:?}",
                access.accept_sysadmin
            );
            let help = format!(
                "during the lockout {login} cannot log in to any database of the server; a rollback restores only this \
                 database, not the server's roles or settings"
            );
            return Some(Fault::new(FaultCode::SysadminMigration, text).help(help));
        }
        let text = format!(
            "{database}: the migration runs as sysadmin, so it can lift the lockout, edit the fencing table and change \
             other databases; accepted: {:?}",
            access.accept_sysadmin
        );
        let service = match access.service_login.as_str() {
            "" => String::new(),
            login => format!("; during the migration {login} can connect from any host"),
        };
        let help = format!("a rollback restores only this database, not the server's logins, jobs or settings{service}");
        Some(Fault::new(FaultCode::SysadminMigration, text).help(help))
    })
}
