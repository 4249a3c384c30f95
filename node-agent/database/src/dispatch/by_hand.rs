//! What a person types to do a database step by hand, with the engine's own programs.

use crate::{
    engines::{
        mariadb::by_hand as mariadb,
        postgres::{
            by_hand::{self as postgres, psql},
            sql,
        },
        sqlserver::by_hand as sqlserver,
    },
    shared::{
        fingerprint,
        shell::{self, word},
    },
};
use lockkeeper_core::{
    cluster::{BackupMethod, DatabaseSpec, Engine},
    ids::{DatabaseName, Token},
    plan::{
        Plan,
        action::{CredentialDelivery, DatabaseAction, UpgradeDatabase},
    },
};

/// The dump inside a set of PostgreSQL.
const DUMP: &str = "database.dump";
/// The copy inside a set of SQLite.
const COPY: &str = "database.db";

fn spec<'a>(plan: &'a Plan, name: &DatabaseName) -> Option<&'a DatabaseSpec> {
    plan.targets.databases.get(name)
}

fn unknown(name: &DatabaseName) -> Vec<String> {
    vec![format!("# database {name} is not among the plan's targets")]
}

fn directory(spec: &DatabaseSpec) -> &str {
    spec.instances.first().map(String::as_str).unwrap_or_default()
}

/// What to know before the first `psql`.
fn password(spec: &DatabaseSpec, lines: &mut Vec<String>) {
    if let Some(admin) = &spec.admin {
        lines.push(format!("# password of {}: {} on the executor's host", admin.user, admin.password.0));
    }
    if spec.instances.len() > 1 {
        lines.push(format!(
            "# instances {}: act on the one where `select pg_is_in_recovery()` says f",
            spec.instances.join(" ")
        ));
    }
}

/// One value by SQL.
pub fn ask(plan: &Plan, name: &DatabaseName, query: &str) -> String {
    match spec(plan, name) {
        None => format!("# database {name} is not among the plan's targets"),
        Some(spec) => match spec.engine {
            Engine::Postgres => psql(spec, &spec.name, query),
            Engine::Mariadb | Engine::Mysql => mariadb::ask(spec, &spec.name, query),
            Engine::Sqlserver => sqlserver::ask(spec, &spec.name, query),
            Engine::Sqlite => {
                format!("sqlite3 -readonly {} {}", word(&format!("{}/current", directory(spec))), word(query))
            }
        },
    }
}

pub fn sessions(plan: &Plan, name: &DatabaseName) -> Vec<String> {
    let Some(spec) = spec(plan, name) else { return unknown(name) };
    match spec.engine {
        Engine::Postgres => {
            let mut lines = Vec::new();
            password(spec, &mut lines);
            lines.push(psql(
                spec,
                "postgres",
                &format!(
                    "select pid, usename, client_addr, application_name, backend_start from pg_stat_activity \
                     where datname = {} and pid <> pg_backend_pid()",
                    sql::literal(&spec.name)
                ),
            ));
            lines
        }
        Engine::Mariadb | Engine::Mysql => mariadb::sessions(spec),
        Engine::Sqlserver => sqlserver::sessions(spec),
        Engine::Sqlite => {
            vec![format!(
                "fuser -v {}   # must list no process",
                word(&format!("{}/current", directory(spec)))
            )]
        }
    }
}

/// A set of one's own.
pub fn backup(plan: &Plan, action: &DatabaseAction) -> Vec<String> {
    let Some(spec) = spec(plan, &action.database) else { return unknown(&action.database) };
    let set = format!("{}/{}-by-hand", spec.backups, action.set);
    let mut lines = vec![format!("mkdir -m 0700 {}", word(&set))];
    match spec.engine {
        Engine::Postgres => {
            password(spec, &mut lines);
            lines.push(postgres::backup(spec, &format!("{set}/{DUMP}")));
        }
        Engine::Mariadb | Engine::Mysql => lines.extend(mariadb::backup(spec, &set)),
        Engine::Sqlserver => lines.extend(sqlserver::backup(spec, &set)),
        Engine::Sqlite => lines.push(format!(
            "sqlite3 {} {}",
            word(&format!("{}/current", directory(spec))),
            word(&format!("vacuum into '{set}/{COPY}'"))
        )),
    }
    lines
}

/// Everybody out.
pub fn lock_out(plan: &Plan, name: &DatabaseName) -> Vec<String> {
    let Some(spec) = spec(plan, name) else { return unknown(name) };
    match spec.engine {
        Engine::Postgres => {
            let mut lines = sessions(plan, name);
            lines.extend(postgres::lock_out(spec, end_sessions(spec, None)));
            lines
        }
        Engine::Mariadb | Engine::Mysql => mariadb::lock_out(spec),
        Engine::Sqlserver => sqlserver::lock_out(spec),
        Engine::Sqlite => {
            let link = word(&format!("{}/current", directory(spec)));
            vec![format!("readlink {link}   # write it down"), format!("rm {link}")]
        }
    }
}

fn end_sessions(spec: &DatabaseSpec, login: Option<&str>) -> String {
    // The owner's rights, with which a migration acts, reach across databases.
    let whose = match login {
        Some(login) => format!("usename = {}", sql::literal(login)),
        None => format!("datname = {}", sql::literal(&spec.name)),
    };
    psql(
        spec,
        "postgres",
        &format!(
            "select pid, pg_terminate_backend(pid) from pg_stat_activity where {whose} and \
             pid <> pg_backend_pid()"
        ),
    )
}

/// By hand the upgrader enters as itself.
pub fn admit(plan: &Plan, name: &DatabaseName) -> Vec<String> {
    let Some(spec) = spec(plan, name) else { return unknown(name) };
    match spec.engine {
        Engine::Postgres => postgres::admit(spec),
        Engine::Mariadb | Engine::Mysql => mariadb::admit(spec),
        Engine::Sqlserver => sqlserver::admit(spec),
        Engine::Sqlite => open(plan, name, None),
    }
}

fn read_version(plan: &Plan, upgrade: &UpgradeDatabase) -> Vec<String> {
    vec![
        "# ONCE, on one host, with every application stopped. Read the schema version:".to_owned(),
        ask(plan, &upgrade.database, &upgrade.schema.query),
        format!(
            "# {:?} before, {:?} after. Run the tool only at {:?}{}:",
            upgrade.schema.before,
            upgrade.schema.after,
            upgrade.schema.before,
            if upgrade.resumes {
                " (or in between: it resumes)"
            } else {
                "; in between: restore the backup first"
            }
        ),
    ]
}

fn read_fingerprint(plan: &Plan, upgrade: &UpgradeDatabase) -> Vec<String> {
    let Some(spec) = spec(plan, &upgrade.database) else { return unknown(&upgrade.database) };
    let query = fingerprint::or_default(spec.engine, "");
    let hash = if query == fingerprint::SQLITE {
        format!(" | sha256sum | cut -c-{}", fingerprint::DIGITS)
    } else {
        String::new()
    };
    let again = if upgrade.resumes { "it resumes" } else { "restore the backup first, whatever this reads" };
    vec![
        "# ONCE, on one host, with every application stopped. Read the catalog's fingerprint:".to_owned(),
        ask(plan, &upgrade.database, query) + &hash,
        format!("# It was {} when the plan was made, and does not show changed rows.", upgrade.schema.before),
        format!("# If the tool was started before and did not report success: {again}."),
    ]
}

/// The vendor's tool, once, on one host.
pub fn upgrade(plan: &Plan, upgrade: &UpgradeDatabase) -> Vec<String> {
    let mut lines = if upgrade.schema.by_fingerprint() {
        read_fingerprint(plan, upgrade)
    } else {
        read_version(plan, upgrade)
    };
    lines.extend(upgrade.by_hand.iter().map(|act| format!("# {act}")));
    let mut command = upgrade.command.clone();
    command.env.entry("LOCKKEEPER_MEMBER".to_owned()).or_insert_with(|| "by-hand".to_owned());
    if let CredentialDelivery::Environment { variables } = &upgrade.credential {
        command.env.extend(variables.clone());
    }
    if let CredentialDelivery::Application { unit, user, variables, .. } = &upgrade.credential {
        if !user.is_empty() {
            command.user.clone_from(user);
        }
        command.env.extend(variables.clone());
        lines.push(format!("# run it with the user and environment of the application {unit}, and a login that is not locked out"));
    }
    lines.push(shell::command(plan, &command));
    if upgrade.until.is_some() {
        lines.push("# it keeps serving: stop it (Ctrl-C) once it is up and its log is clean".to_owned());
    }
    if lines.iter().any(|line| line.contains("{credential.")) {
        lines.push("# fill {credential.…} with a login of your own".to_owned());
    }
    lines
}

/// The ways in that were taken are given back, and read back.
pub fn open(plan: &Plan, name: &DatabaseName, captured: Option<&str>) -> Vec<String> {
    let Some(spec) = spec(plan, name) else { return unknown(name) };
    match spec.engine {
        Engine::Postgres => {
            let mut lines = Vec::new();
            password(spec, &mut lines);
            lines.extend(postgres::open(spec, &plan.bound.cluster_id, name, captured));
            lines
        }
        Engine::Mariadb | Engine::Mysql => mariadb::open(spec, name, captured),
        Engine::Sqlserver => sqlserver::open(spec, name, captured),
        Engine::Sqlite => {
            let directory = directory(spec);
            let query = format!(
                "select live from door_1 where stem = '{}' order by generation desc, idx desc limit 1",
                spec.name.replace('\'', "''")
            );
            let fencing_table = word(&format!("{directory}/ledger.db"));
            vec![
                format!("ls -l {}   # the files; .fenced ones are never linked again", word(directory)),
                format!(
                    "test -e {link} || ln -s \"$(sqlite3 -readonly {fencing_table} {})\" {link}",
                    word(&query),
                    link = word(&format!("{directory}/current"))
                ),
                format!("readlink {}", word(&format!("{directory}/current"))),
            ]
        }
    }
}

/// Revokes the migration's access. This comes before any other access is restored.
pub fn lock_out_migration(plan: &Plan, name: &DatabaseName, token: Token) -> Vec<String> {
    let Some(spec) = spec(plan, name) else { return unknown(name) };
    match spec.engine {
        Engine::Postgres => {
            let mut lines = Vec::new();
            password(spec, &mut lines);
            lines.extend(postgres::lock_out_migration(spec, name, token, |login| {
                end_sessions(spec, Some(login))
            }));
            lines
        }
        Engine::Mariadb | Engine::Mysql => mariadb::lock_out_migration(spec, name, token),
        Engine::Sqlserver => sqlserver::lock_out_migration(spec, name, token),
        Engine::Sqlite => {
            let file =
                format!("{}/{}-{}-{}.db", directory(spec), spec.name, token.generation.0, token.index.0);
            vec![format!(
                "fuser -v {}   # must list no process; stop any that it lists (kill PID)",
                word(&file)
            )]
        }
    }
}

/// The set is restored beside, names are swapped, the failed one is kept.
pub fn restore(plan: &Plan, name: &DatabaseName, set: &str) -> Vec<String> {
    let Some(spec) = spec(plan, name) else { return unknown(name) };
    let mut lines = vec![
        "# stop every application, lock out the migrating node, check that no session is left; then:"
            .to_owned(),
        format!(
            "cat {}   # the files of the backup, with sizes and BLAKE3",
            word(&format!("{set}/manifest.json"))
        ),
    ];
    if matches!(spec.backup_method, BackupMethod::Copy | BackupMethod::Tablespaces { .. }) {
        lines.push(format!(
            "# if the copy on the server is gone, restore its dump instead, which is in {set}-dump"
        ));
    }
    match spec.engine {
        Engine::Postgres => {
            password(spec, &mut lines);
            let (restored, failed) = (format!("{}_restored", spec.name), format!("{}_failed", spec.name));
            lines.extend(postgres::restored(spec, &restored, &format!("{set}/{DUMP}")));
            lines.push(
                "# then run each statement under \"properties\" in the manifest on the restored \
                 database, and keep clients locked out:"
                    .to_owned(),
            );
            lines.push(postgres::close(spec, &restored));
            lines.push(psql(
                spec,
                "postgres",
                // A monitor that is declared comes back at once; the new name must be faster.
                &format!(
                    "select pg_terminate_backend(pid) from pg_stat_activity where datname = {}; \
                     alter database {} rename to {}",
                    sql::literal(&spec.name),
                    sql::name(&spec.name),
                    sql::name(&failed)
                ),
            ));
            lines.push(psql(
                spec,
                "postgres",
                &format!("alter database {} rename to {}", sql::name(&restored), sql::name(&spec.name)),
            ));
            lines.push("# clear the template flag, so that this database can be dropped later:".to_owned());
            lines.push(psql(
                spec,
                "postgres",
                &format!("alter database {} is_template false", sql::name(&failed)),
            ));
        }
        Engine::Mariadb | Engine::Mysql => lines.extend(mariadb::restore(spec, set)),
        Engine::Sqlserver => lines.extend(sqlserver::restore(spec, set)),
        Engine::Sqlite => {
            let directory = directory(spec);
            let restored = format!("{}-restored.db", spec.name);
            let file = word(&format!("{directory}/{restored}"));
            let link = format!("{directory}/current");
            lines.push(format!("cp -n {} {file}", word(&format!("{set}/{COPY}"))));
            lines.push(format!("sqlite3 {file} 'pragma integrity_check'   # expect ok"));
            lines.push(format!(
                "ln -sfn {} {beside} && mv -T {beside} {}",
                word(&restored),
                word(&link),
                beside = word(&format!("{link}.by-hand"))
            ));
        }
    }
    lines
}
