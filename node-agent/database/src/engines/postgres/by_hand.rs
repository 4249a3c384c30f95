//! PostgreSQL's lockout: who may connect to one database. Logins stay enabled, as they may use other databases.

use super::{
    sql,
    taken::{PUBLIC, Taken},
    watch,
};
use crate::{
    Answer,
    acts::repair::{forget_attempt, row},
    lockout::{
        fencing_table::{GrantRow, LockoutRow},
        login::login_name,
    },
    shared::shell::{first_instance, word},
};
use lockkeeper_core::{
    cluster::{BackupMethod, DatabaseSpec},
    ids::{ClusterId, DatabaseName, Token},
};

/// `psql` on the first instance. With several the primary is the one that answers `f` to `pg_is_in_recovery()`.
pub fn psql(spec: &DatabaseSpec, database: &str, statement: &str) -> String {
    format!("{} -X -v ON_ERROR_STOP=1 -d {} -c {}", client("psql", spec), word(database), word(statement))
}

/// A program with where and as whom it logs in.
pub fn client(program: &str, spec: &DatabaseSpec) -> String {
    let (host, port) = first_instance(spec, "5432");
    let user = spec.admin.as_ref().map(|admin| admin.user.as_str()).unwrap_or("postgres");
    let tls = spec.tls.as_ref().map(|tls| {
        let mode = if tls.any_name { "verify-ca" } else { "verify-full" };
        format!("PGSSLMODE={mode} PGSSLROOTCERT={} ", word(&tls.ca))
    });
    format!("{}{program} -h {} -p {} -U {}", tls.unwrap_or_default(), word(host), word(port), word(user))
}

/// The site's backup program with its first arguments.
fn program(command: &[String]) -> String {
    command.iter().map(|part| word(part)).collect::<Vec<_>>().join(" ")
}

/// A dump, a restore point, or a copy at the server while nobody is in.
pub fn backup(spec: &DatabaseSpec, dump: &str) -> String {
    match &spec.backup_method {
        BackupMethod::Program(command) => {
            format!("{} save by_hand_$(date +%s)   # write down the POINT that it prints", program(command))
        }
        BackupMethod::Dump
        | BackupMethod::Auto
        | BackupMethod::Snapshot
        | BackupMethod::Tablespaces { .. } => {
            let program = client("pg_dump", spec);
            format!("{program} --format=custom --file={} {}", word(dump), word(&spec.name))
        }
        BackupMethod::Copy => {
            let copy = sql::name(&format!("{}_by_hand", spec.name));
            psql(spec, "postgres", &format!("create database {copy} template {}", sql::name(&spec.name)))
        }
    }
}

/// Brings what a set holds back as the database `restored`.
pub fn restored(spec: &DatabaseSpec, restored: &str, dump: &str) -> Vec<String> {
    let name = sql::name(restored);
    match &spec.backup_method {
        BackupMethod::Program(command) => {
            let (program, dump) = (program(command), format!("{}/{restored}.dump", spec.backups));
            let by_dump = DatabaseSpec { backup_method: BackupMethod::Dump, ..spec.clone() };
            let mut lines = vec![
                format!(
                    "{program} open POINT   # \"point\" under \"make\" in the manifest; it prints PORT or HOST:PORT"
                ),
                format!("{} -p PORT   # and -h HOST", backup(&by_dump, &dump)),
                format!("{program} close POINT"),
            ];
            lines.extend(self::restored(&by_dump, restored, &dump));
            lines
        }
        BackupMethod::Dump
        | BackupMethod::Auto
        | BackupMethod::Snapshot
        | BackupMethod::Tablespaces { .. } => vec![
            "# OWNER, ENCODING, COLLATE, CTYPE: under \"make\" in the manifest".to_owned(),
            psql(
                spec,
                "postgres",
                &format!(
                    "create database {name} owner \"OWNER\" template template0 encoding 'ENCODING' \
                     lc_collate 'COLLATE' lc_ctype 'CTYPE'"
                ),
            ),
            format!(
                "{} --exit-on-error --no-subscriptions --jobs=2 --dbname={} {}",
                client("pg_restore", spec),
                word(restored),
                word(dump)
            ),
        ],
        BackupMethod::Copy => vec![
            "# OWNER and COPY, the database that holds the backup: under \"make\" in the manifest".to_owned(),
            psql(spec, "postgres", &format!("create database {name} owner \"OWNER\" template \"COPY\"")),
        ],
    }
}

/// Who may connect to a database, as PostgreSQL writes it.
fn privileges(spec: &DatabaseSpec) -> String {
    psql(
        spec,
        "postgres",
        &format!(
            "select datname, datacl, datistemplate from pg_database where datname = {}",
            sql::literal(&spec.name)
        ),
    )
}

/// Takes the privilege to connect to `database` from everybody. Superusers pass all the same.
pub fn close(spec: &DatabaseSpec, database: &str) -> String {
    let statement = format!(
        "do $$ declare who text; begin for who in select distinct case a.grantee when 0 then {public} else \
         quote_ident(pg_get_userbyid(a.grantee)) end from pg_database d, aclexplode(coalesce(d.datacl, \
         acldefault({kind}, d.datdba))) a where d.datname = {name} and a.privilege_type = {connect} loop execute \
         format({revoke}, {name}, who); end loop; end $$",
        public = sql::literal(PUBLIC),
        kind = sql::literal("d"),
        name = sql::literal(database),
        connect = sql::literal("CONNECT"),
        revoke = sql::literal("revoke connect on database %I from %s cascade"),
    );
    psql(spec, "postgres", &statement)
}

/// Everybody out; `end` is the line that ends sessions.
pub fn lock_out(spec: &DatabaseSpec, end: String) -> Vec<String> {
    let mut lines = vec![
        "# write down who may connect (an empty datacl: everybody); you restore it at the end:".to_owned(),
        privileges(spec),
        close(spec, &spec.name),
    ];
    lines.extend(alter_superuser(spec, "nologin"));
    lines.push(end);
    lines
}

/// Changes the application's login, if that is a superuser.
fn alter_superuser(spec: &DatabaseSpec, attribute: &str) -> Option<String> {
    let login = sql::name(spec.access.superuser()?);
    Some(psql(spec, "postgres", &format!("alter role {login} {attribute}")))
}

/// By hand the upgrader enters as itself.
pub fn admit(spec: &DatabaseSpec) -> Vec<String> {
    vec![
        "# by hand the tool uses a login of its own, the only one that may connect:".to_owned(),
        psql(spec, "postgres", &format!("grant connect on database {} to \"LOGIN\"", sql::name(&spec.name))),
    ]
}

/// Gives back what was captured, and shows it.
pub fn open(
    spec: &DatabaseSpec,
    group: &ClusterId,
    name: &DatabaseName,
    captured: Option<&str>,
) -> Vec<String> {
    let taken = match captured.map(Taken::parse) {
        Some(Ok(taken)) => taken,
        Some(Err(_)) => return vec![format!("# the saved value cannot be read: {captured:?}")],
        None => {
            let listed = format!("# `lockkeeper changes` lists the revoked privileges under {name}/door");
            return [listed].into_iter().chain(alter_superuser(spec, "login")).collect();
        }
    };
    let mut statements = vec![crate::engines::postgres::watch::release(&spec.name)];
    let database = sql::name(&spec.name);
    if taken.template == Some(false) || taken.in_fencing_table.is_some() {
        statements.push(format!("alter database {database} is_template false"));
    }
    statements.extend(taken.grants(&database));
    let logins = taken.logins.iter().flatten();
    statements.extend(logins.map(|login| format!("alter role {} login", sql::name(login))));
    let mut lines: Vec<String> =
        statements.iter().map(|statement| psql(spec, "postgres", statement)).collect();
    if taken.in_fencing_table.is_some() {
        lines.push("# the list was too long for the log; the fencing table has it:".to_owned());
        lines.push(psql(spec, "lockkeeper", &from_fencing_table(spec, group)));
        lines.extend(alter_superuser(spec, "login"));
    }
    lines.push(privileges(spec));
    lines
}

/// Restores each role's privileges from the fencing table, as the owner. The rows are found by name: a backup that was
/// restored by hand has another identity.
fn from_fencing_table(spec: &DatabaseSpec, group: &ClusterId) -> String {
    format!(
        "do $$ declare way jsonb; who text; begin for way in select jsonb_array_elements(d.captured::jsonb->{connect}) from \
         (select captured from ledger_1.door join ledger_1.target using (system, database) where grp = {group} and name = {name} \
         order by generation desc, idx desc limit 1) d loop \
         who := coalesce(way->>{to}, way#>>{whole}); execute format({grant}, {name}, case who when {public} then who else \
         quote_ident(who) end, case way->>{option} when {yes} then {passing} else {nothing} end); end loop; end $$",
        connect = sql::literal("connect"),
        group = sql::literal(&group.0),
        name = sql::literal(&spec.name),
        to = sql::literal("to"),
        whole = sql::literal("{}"),
        grant = sql::literal("grant connect on database %I to %s%s"),
        public = sql::literal(PUBLIC),
        option = sql::literal("option"),
        yes = sql::literal("true"),
        passing = sql::literal(" with grant option"),
        nothing = sql::literal(""),
    )
}

/// Revokes the migration's access; `end` makes the line that ends the sessions of a login.
pub fn lock_out_migration(
    spec: &DatabaseSpec,
    name: &DatabaseName,
    token: Token,
    end: impl Fn(&str) -> String,
) -> Vec<String> {
    match login_name(name, token) {
        Ok(login) => {
            vec![psql(spec, "postgres", &format!("alter role {} nologin", sql::name(&login))), end(&login)]
        }
        Err(refusal) => vec![format!("# {refusal}")],
    }
}

/// The command that removes the temporary login of an attempt that is not closed.
pub(super) fn remove_login(spec: &DatabaseSpec, attempt: &GrantRow, login: &str) -> String {
    let (role, database) = (sql::name(login), sql::name(&spec.name));
    let statements = format!(
        "do $lk$ begin revoke connect on database {database} from {role} cascade; drop role {role}; exception when undefined_object \
         then null; when dependent_objects_still_exist then alter role {role} nologin; end $lk$; {}",
        forget_attempt(attempt, "ledger_1.upgrade_grant", &sql::literal(&attempt.group.0))
    );
    psql(spec, "lockkeeper", &statements)
}

/// The command that ends a lockout outside of a rollout.
pub(super) fn unlock(_name: &DatabaseName, spec: &DatabaseSpec, lockout: &LockoutRow) -> Answer<String> {
    let mut taken = Taken::parse(&lockout.captured)?;
    taken.connect.get_or_insert_default().append(&mut taken.since);
    let logins: Vec<String> = taken
        .logins
        .iter()
        .flatten()
        .map(|login| format!(" alter role {} login;", sql::name(login)))
        .collect();
    // One transaction, which fails if it is run again during a later rollout.
    let statements = format!(
        "do $lk$ begin update ledger_1.door set state = 'open' {}; if not found then raise 'this lockout has ended'; end if; end $lk$; {}; {}{}",
        row(&sql::literal(&lockout.group.0), lockout.token),
        watch::release(&spec.name),
        taken.unlocking().replace("{database}", &sql::name(&spec.name)),
        logins.concat()
    );
    Ok(psql(spec, "lockkeeper", &statements))
}
