//! SQL Server by hand, with `sqlcmd`. It takes the password from `SQLCMDPASSWORD`, so that no line holds it.

use super::sql;
use crate::{
    lockout::{captured::CapturedLogins, login::login_name},
    shared::shell::{first_instance, word},
};
use lockkeeper_core::{
    cluster::{BackupMethod, DatabaseSpec},
    ids::{DatabaseName, Token},
};

/// One statement.
pub fn ask(spec: &DatabaseSpec, database: &str, statement: &str) -> String {
    let (host, port) = first_instance(spec, "1433");
    let server = spec.named_instance().map_or_else(|| format!("{host},{port}"), |named| named.to_string());
    let user = spec.admin.as_ref().map(|admin| admin.user.as_str()).unwrap_or("sa");
    // An account of Windows is that of whoever types it.
    let login = if user.contains('\\') { "-E".to_owned() } else { format!("-U {}", word(user)) };
    // With `-b` an error is seen in the exit status, with `-I` a text in double quotes is a name.
    format!(
        "sqlcmd -N -I -b -S {} {login} -d {} -Q {}",
        word(&format!("tcp:{server}")),
        word(database),
        word(statement)
    )
}

/// What to do before the first line.
fn password(spec: &DatabaseSpec) -> Vec<String> {
    let Some(admin) = &spec.admin else { return Vec::new() };
    vec![
        format!("# password of {}: {} on the executor's host. Then:", admin.user, admin.password.0),
        "read -rs SQLCMDPASSWORD && export SQLCMDPASSWORD".to_owned(),
        "# sqlcmd trusts the certificate authorities of this host, and not those of the cluster file"
            .to_owned(),
    ]
}

pub fn sessions(spec: &DatabaseSpec) -> Vec<String> {
    let mut lines = password(spec);
    lines.push(ask(
        spec,
        "master",
        &format!(
            "select session_id, original_login_name, host_name, program_name, db_name(database_id), status \
             from sys.dm_exec_sessions where is_user_process = 1 and session_id in \
             (select request_session_id from sys.dm_tran_locks where resource_database_id = db_id({}))",
            sql::literal(&spec.name)
        ),
    ));
    lines
}

/// A backup of one's own, among the server's own.
pub fn backup(spec: &DatabaseSpec, set: &str) -> Vec<String> {
    let mut lines = password(spec);
    let file = format!("{}.bak", set.rsplit('/').next().unwrap_or(set));
    lines.push("# on the server's host, in its backup directory:".to_owned());
    lines.push(ask(
        spec,
        "master",
        &format!(
            "backup database {} to disk = {} with copy_only, checksum, format",
            sql::name(&spec.name),
            sql::literal(&file)
        ),
    ));
    lines
}

/// Everybody out.
pub fn lock_out(spec: &DatabaseSpec) -> Vec<String> {
    let mut lines = sessions(spec);
    lines.push("# for every login of the application, then for every session of it:".to_owned());
    lines.push(ask(spec, "master", "alter login [LOGIN] disable"));
    lines.push("# a group cannot be disabled:".to_owned());
    lines.push(ask(spec, "master", "revoke connect sql from [GROUP]"));
    lines.push(ask(spec, "master", "kill ID"));
    lines
}

/// By hand the upgrader enters as itself.
pub fn admit(spec: &DatabaseSpec) -> Vec<String> {
    let mut lines = vec![
        "# by hand the tool uses a login of its own, the only one that may connect:".to_owned(),
        ask(spec, "master", "alter login [LOGIN] enable"),
    ];
    if !spec.access.accept_sysadmin.is_empty() {
        lines.push("# that login must be a sysadmin".to_owned());
    }
    if !spec.access.service_login.is_empty() {
        lines.push("# the tool also needs the service login:".to_owned());
        lines.push(ask(spec, "master", &sql::on(&spec.access.service_login)));
    }
    lines
}

/// The logins that were taken are given back, and read back.
pub fn open(spec: &DatabaseSpec, name: &DatabaseName, captured: Option<&str>) -> Vec<String> {
    let mut lines = password(spec);
    match captured.map(CapturedLogins::parse) {
        Some(Ok(captured)) => {
            lines.extend(captured.logins.iter().map(|login| ask(spec, "master", &sql::on(login))));
            lines.push(ask(
                spec,
                "master",
                "select name, type_desc, is_disabled from sys.server_principals where type in ('S', 'U', 'G', 'E', 'X')",
            ));
        }
        Some(Err(_)) => lines.push(format!("# the saved value is not a list of logins: {captured:?}")),
        None => lines.push(format!("# `lockkeeper changes` lists the disabled logins under {name}/door")),
    }
    lines
}

/// Revokes the migration's access.
pub fn lock_out_migration(spec: &DatabaseSpec, name: &DatabaseName, token: Token) -> Vec<String> {
    let mut lines = password(spec);
    let logins: Vec<_> = if spec.access.migration_accounts.is_empty() {
        vec![login_name(name, token)]
    } else {
        spec.access.migration_accounts.values().cloned().map(Ok).collect()
    };
    for login in logins {
        match login {
            Ok(login) => {
                if !spec.access.accept_sysadmin.is_empty() {
                    lines.push(ask(spec, "master", &sql::demote(&login)));
                }
                lines.push(ask(spec, "master", &format!("alter login {} disable", sql::name(&login))));
                let left = format!(
                    "select session_id from sys.dm_exec_sessions where original_login_name = {}",
                    sql::literal(&login)
                );
                lines.push(format!("{}   # for each one:", ask(spec, "master", &left)));
                lines.push(ask(spec, "master", "kill ID"));
            }
            Err(refusal) => lines.push(format!("# {refusal}")),
        }
    }
    if !spec.access.service_login.is_empty() {
        lines.push("# stop the service that the tool may have started, then:".to_owned());
        lines.push(ask(spec, "master", &sql::off(&spec.access.service_login)));
    }
    lines
}

/// The backup is restored beside, then both change names; the failed one is kept.
pub fn restore(spec: &DatabaseSpec, set: &str) -> Vec<String> {
    let mut lines = password(spec);
    if spec.backup_method == BackupMethod::Snapshot {
        lines.push(format!(
            "# SNAPSHOT: under \"make\" in {set}/manifest.json; the failed database is overwritten"
        ));
        let revert =
            format!("restore database {} from database_snapshot = N'SNAPSHOT'", sql::name(&spec.name));
        lines.push(ask(spec, "master", &revert));
        lines.push(format!(
            "# a backup that was made by hand is restored like any other, once no snapshot of {} is left",
            spec.name
        ));
        return lines;
    }
    let (live, restored) = (&spec.name, format!("{}_restored", spec.name));
    let file = "disk = N'FILE'";
    lines.push(format!("# FILE: under \"make\" in {set}/manifest.json; it is on the server's host"));
    lines.push(ask(spec, "master", &format!("restore filelistonly from {file}")));
    lines.push(
        "# one MOVE for every logical name of that list, each to a file that does not exist yet:".to_owned(),
    );
    lines.push(ask(
        spec,
        "master",
        &format!(
            "restore database {} from {file} with checksum, move N'LOGICAL' to N'NEW FILE'",
            sql::name(&restored)
        ),
    ));
    lines.push(
        "# then run each statement under \"properties\" in the manifest on the restored database".to_owned(),
    );
    for (from, to) in [(live, &format!("{live}_failed")), (&restored, live)] {
        lines.push(ask(
            spec,
            "master",
            &format!("alter database {} modify name = {}", sql::name(from), sql::name(to)),
        ));
    }
    lines
}

#[cfg(test)]
#[path = "../../../tests/support/tsql.rs"]
mod tsql;

#[cfg(test)]
mod tests {
    use super::*;
    use lockkeeper_core::{
        cluster::{AdminLogin, Engine, LockoutMethod, SecretRef},
        ids::{Generation, LogIndex},
    };
    use std::process::Command;

    /// What `-Q` gets when a person pastes these lines.
    fn statements(lines: &[String]) -> Vec<String> {
        let typed: Vec<&str> =
            lines.iter().filter(|line| line.starts_with("sqlcmd ")).map(String::as_str).collect();
        let last = "sqlcmd() { while [ $# -gt 1 ]; do shift; done; printf '%s\\0' \"$1\"; }";
        let shell =
            Command::new("sh").arg("-c").arg(format!("{last}\n{}", typed.join("\n"))).output().unwrap();
        assert!(shell.status.success(), "{shell:?}");
        let text = String::from_utf8(shell.stdout).unwrap();
        // A person puts the numbers of sessions there.
        let said: Vec<String> =
            text.split_terminator('\0').map(|sql| sql.replace("kill ID", "kill 57")).collect();
        assert_eq!(said.len(), typed.len());
        said
    }

    #[test]
    fn the_vendors_parsers_take_what_people_paste() {
        let spec = DatabaseSpec {
            engine: Engine::Sqlserver,
            instances: vec!["10.0.0.9:1433".into()],
            name: "app's".into(),
            admin: Some(AdminLogin { user: "lockkeeper".into(), password: SecretRef("file:/pw".into()) }),
            tls: None,
            lockout: LockoutMethod::Login,
            owner: String::new(),
            infrastructure: Vec::new(),
            access: lockkeeper_core::cluster::Access {
                accept_sysadmin: "a test".into(),
                service_login: "app".into(),
                ..Default::default()
            },
            backups: "/srv".into(),
            executors: Vec::new(),
            backup_method: BackupMethod::Dump,
            jobs: None,
            trial_server: None,
            accept_differences: Vec::new(),
            unproven: "a test".into(),
        };
        let main = DatabaseName::new("main").unwrap();
        let captured = Some(r#"{"logins":["app","FIRM\\staff"]}"#);
        let grant = Token { generation: Generation(1), index: LogIndex(4) };
        let lines = [
            sessions(&spec),
            backup(&spec, "/srv/set-7"),
            lock_out(&spec),
            admit(&spec),
            vec![ask(&spec, "app", crate::shared::fingerprint::or_default(Engine::Sqlserver, ""))],
            open(&spec, &main, captured),
            lock_out_migration(&spec, &main, grant),
            restore(&spec, "/srv/set-7"),
            restore(&DatabaseSpec { backup_method: BackupMethod::Snapshot, ..spec.clone() }, "/srv/set-7"),
        ];
        assert_eq!(tsql::faults(&statements(&lines.concat())), None);
    }
}
