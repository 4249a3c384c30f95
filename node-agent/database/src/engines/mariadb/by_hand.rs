//! MariaDB and MySQL by hand, with their own programs. The `.cnf` that each line names holds the password, so that no line does.

use super::{
    Flavor,
    dump::{FILES, loading},
    principals::Lockout,
    sql,
};
use crate::{
    Answer,
    acts::repair::{forget_attempt, row},
    lockout::{
        captured::CapturedLogins,
        fencing_table::{GrantRow, LockoutRow},
        login::login_name,
    },
    shared::shell::{first_instance, word},
};
use lockkeeper_core::{
    cluster::{BackupMethod, DatabaseSpec},
    ids::{DatabaseName, Token},
};

/// Where a person keeps the password while working by hand.
const OPTIONS: &str = "$HOME/.lockkeeper.cnf";

/// A program of the engine with everything it needs to log in.
fn client(program: fn(Flavor) -> &'static str, spec: &DatabaseSpec) -> String {
    let flavor = Flavor::declared(spec);
    let program = program(flavor);
    let tls = match &spec.tls {
        Some(tls) if flavor == Flavor::MySql => {
            let mode = if tls.any_name { "VERIFY_CA" } else { "VERIFY_IDENTITY" };
            format!(" --ssl-mode={mode} --ssl-ca={}", word(&tls.ca))
        }
        Some(tls) => format!(" --ssl-verify-server-cert --ssl-ca={}", word(&tls.ca)),
        // MySQL's programs use TLS if it is offered, and MariaDB's only from 10.10 on.
        None => flavor.pick(" --ssl", "").to_owned(),
    };
    let (host, port) = first_instance(spec, "3306");
    let user = spec.admin.as_ref().map(|admin| admin.user.as_str()).unwrap_or("root");
    format!(
        "{program} --defaults-file=\"{OPTIONS}\" -h {} -P {} -u {}{tls}",
        word(host),
        word(port),
        word(user)
    )
}

/// One statement.
pub fn ask(spec: &DatabaseSpec, database: &str, statement: &str) -> String {
    let database = if database.is_empty() { String::new() } else { format!(" -D {}", word(database)) };
    format!("{}{database} -e {}", client(Flavor::client, spec), word(statement))
}

/// What to do before the first line.
fn password(spec: &DatabaseSpec) -> Vec<String> {
    let Some(admin) = &spec.admin else { return Vec::new() };
    vec![
        format!(
            "# password of {}: {} on the executor's host. Write it into {OPTIONS}, mode 0600:",
            admin.user, admin.password.0
        ),
        "# [client]".to_owned(),
        "# password=\"PASSWORD\"".to_owned(),
    ]
}

pub fn sessions(spec: &DatabaseSpec) -> Vec<String> {
    let mut lines = password(spec);
    if spec.instances.len() > 1 {
        lines.push(format!(
            "# Galera nodes {}: list and kill sessions on each; run the rest on one that is Synced",
            spec.instances.join(" ")
        ));
    }
    lines.push(ask(
        spec,
        "",
        "select id, user, host, db, command, time from information_schema.processlist where id <> connection_id()",
    ));
    lines.push(ask(
        spec,
        "",
        "select @@event_scheduler, event_schema, event_name, definer, status from information_schema.events",
    ));
    lines
}

/// A set of one's own, in `set`. In one file: by hand it is loaded into an empty database.
pub fn backup(spec: &DatabaseSpec, set: &str) -> Vec<String> {
    let mut lines = password(spec);
    lines.push("# a dump writes six digits of a FLOAT; these columns need a copy of their own, as cast(... as double):".to_owned());
    let floats = format!(
        "select table_name, column_name from information_schema.columns where data_type = 'float' and table_schema = {}",
        sql::literal(&spec.name)
    );
    lines.push(ask(spec, "", &floats));
    lines.push(format!(
        "{}{} --single-transaction --routines --triggers --events --result-file={} {}",
        client(Flavor::dumper, spec),
        Flavor::declared(spec).dump_options().iter().flat_map(|option| [" ", *option]).collect::<String>(),
        word(&format!("{set}/database.sql")),
        word(&spec.name)
    ));
    lines
}

/// Everybody out.
pub fn lock_out(spec: &DatabaseSpec) -> Vec<String> {
    let mut lines = sessions(spec);
    lines.push("# for every account of the application, then for every session of it:".to_owned());
    lines.push(ask(spec, "", "alter user 'LOGIN'@'HOST' account lock"));
    lines.push(ask(spec, "", "kill ID"));
    lines
}

/// By hand the upgrader enters as itself.
pub fn admit(spec: &DatabaseSpec) -> Vec<String> {
    vec![
        "# by hand the tool uses an account of its own, the only one that may connect:".to_owned(),
        ask(spec, "", "alter user 'LOGIN'@'HOST' account unlock"),
    ]
}

/// The accounts that were locked are given back, and read back.
pub fn open(spec: &DatabaseSpec, name: &DatabaseName, captured: Option<&str>) -> Vec<String> {
    let mut lines = password(spec);
    match captured.map(CapturedLogins::parse) {
        Some(Ok(captured)) => {
            let locked = captured.logins.iter().map(|name| Lockout::of(name, &spec.name));
            for (account, _) in locked.filter(|(_, way)| *way == Lockout::Lock) {
                lines.push(ask(spec, "", &format!("alter user {} account unlock", sql::account(account))));
            }
            // What was taken from accounts that use other databases too, and what a restore dropped.
            let taken = format!(
                "select concat(statement, ';') from lockkeeper.taken_1 where name = {} order by id",
                sql::literal(&spec.name)
            );
            let client = client(Flavor::client, spec);
            lines.push(format!("{client} -N -r -e {} | {client} --force", word(&taken)));
            lines.push(ask(
                spec,
                "",
                Flavor::declared(spec).pick(
                    "select user, host, json_value(priv, '$.account_locked') locked from mysql.global_priv",
                    "select user, host, account_locked from mysql.user",
                ),
            ));
        }
        Some(Err(_)) => lines.push(format!("# the saved value is not a list of accounts: {captured:?}")),
        None => lines.push(format!("# `lockkeeper changes` lists the locked accounts under {name}/door")),
    }
    lines
}

/// Revokes the migration's access.
pub fn lock_out_migration(spec: &DatabaseSpec, name: &DatabaseName, token: Token) -> Vec<String> {
    let mut lines = password(spec);
    match login_name(name, token) {
        Ok(login) => {
            lines.push(ask(spec, "", &format!("alter user if exists {} account lock", sql::account(&login))));
            // By this name, and not by the account's, whose host is a pattern, the server finds every session.
            lines.push(kill_sessions(spec, &login));
            let left = format!(
                "select id, host from information_schema.processlist where user = {}",
                sql::literal(&login)
            );
            lines.push(format!("{}   # repeat until no session is listed", ask(spec, "", &left)));
        }
        Err(refusal) => lines.push(format!("# {refusal}")),
    }
    lines
}

fn kill_sessions(spec: &DatabaseSpec, login: &str) -> String {
    let login = sql::literal(login);
    if Flavor::declared(spec) == Flavor::MariaDb {
        return ask(spec, "", &format!("kill user {login}"));
    }
    let kills =
        format!("select concat('kill ', id, ';') from information_schema.processlist where user = {login}");
    let client = client(Flavor::client, spec);
    format!("{client} -N -e {} | {client} --force", word(&kills))
}

/// A database cannot be renamed: the failed tables move to another one, which is kept, and the set is loaded into what is
/// empty then.
pub fn restore(spec: &DatabaseSpec, set: &str) -> Vec<String> {
    let mut lines = password(spec);
    let (live, failed) = (&spec.name, format!("{}__failed", spec.name));
    let literal = sql::literal(live);
    lines.push(
        "# a replica that gets only this database cannot follow the renaming of tables; with one, dump the tables and drop them instead"
            .to_owned(),
    );
    lines.push(ask(spec, "", &format!("create database {}", sql::name(&failed))));
    let mode = Flavor::declared(spec).pick("set sql_mode = oracle; ", "");
    let made = [
        format!(
            "select concat('drop trigger `', trigger_name, '`;') from information_schema.triggers where trigger_schema = {literal}"
        ),
        format!(
            "select concat('rename table `', table_name, '` to {}.`', table_name, '`;') from information_schema.tables \
             where table_schema = {literal} and table_type <> 'VIEW'",
            sql::name(&failed)
        ),
        format!(
            "select concat('drop view `', table_name, '`;') from information_schema.views where table_schema = {literal} \
             union all select concat('{mode}drop ', routine_type, ' `', routine_name, '`;') from information_schema.routines \
             where routine_schema = {literal} and routine_type <> 'PACKAGE BODY' \
             union all select concat('drop event `', event_name, '`;') from information_schema.events where event_schema = {literal}"
        ),
    ];
    let client = client(Flavor::client, spec);
    for statements in made {
        lines.push(format!("{client} -N -e {} | {client} -D {}", word(&statements), word(live)));
    }
    lines.push(
        "# CHARSET, COLLATION: under \"make\" in the manifest; the migration may have changed them"
            .to_owned(),
    );
    let made_like = format!("alter database {} character set 'CHARSET' collate 'COLLATION'", sql::name(live));
    lines.push(ask(spec, "", &made_like));
    let load = |files: &[&str]| {
        let files = Vec::from_iter(files.iter().map(|file| word(&format!("{set}/{file}"))));
        let options = loading(Flavor::declared(spec)).map(word).join(" ");
        format!("cat {} | {client} {options} -D {}", files.join(" "), word(live))
    };
    if matches!(spec.backup_method, BackupMethod::Tablespaces { .. }) {
        let moves = "select concat('rename table `COPY`.`', table_name, '` to `', table_name, '`;') \
                     from information_schema.tables where table_schema = 'COPY'";
        lines.extend([
            "# COPY: the database under \"make\", \"copy\" in the manifest; the dump lacks the rows of its large tables".to_owned(),
            format!("{client} -N -e {} | {client} -D {}", word(moves), word(live)),
            load(&FILES[1..]),
            "# only if the manifest names no copy, run this instead of the last two commands:".to_owned(),
            format!("# {}", load(&FILES)),
        ]);
    } else {
        lines.push(load(&FILES));
    }
    lines.push(
        "# after unlocking the database, run each statement under \"properties\" in the manifest, with \
         the database for {database}"
            .to_owned(),
    );
    lines
}

/// The command that removes the temporary login of an attempt that is not closed.
pub(super) fn remove_login(spec: &DatabaseSpec, attempt: &GrantRow, login: &str) -> String {
    let forget = forget_attempt(attempt, "upgrade_grant_1", &sql::literal(&attempt.group.0));
    // Views and triggers may name it as their definer.
    let statements = format!("alter user if exists {} account lock; {forget}", sql::account(login));
    ask(spec, "lockkeeper", &statements)
}

/// The command that ends a lockout outside of a rollout.
pub(super) fn unlock(name: &DatabaseName, spec: &DatabaseSpec, lockout: &LockoutRow) -> Answer<String> {
    let mut commands = open(spec, name, Some(&lockout.captured));
    commands.retain(|line| !line.starts_with('#'));
    let row = row(&sql::literal(&lockout.group.0), lockout.token);
    commands.push(ask(spec, "lockkeeper", &format!("update door_1 set state = 'open' {row}")));
    let (database, group) = (sql::literal(&spec.name), sql::literal(&lockout.group.0));
    let forget = format!("delete from taken_1 where name = {database} and grp = {group}");
    // That table exists only once a privilege was revoked.
    commands.push(format!("({} 2>/dev/null || true)", ask(spec, "lockkeeper", &forget)));
    Ok(commands.join(" && "))
}
