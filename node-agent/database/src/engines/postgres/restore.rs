//! Restoring a set beside the live database: a new database of a new name, never over one that is there.

use super::{
    Postgres,
    extensions::{self, LeftOut},
    fencing_table::ServerSession,
    managed,
    session::{Instance, Login, PostgresSession, Purpose},
    settings::written,
    sql, timescale,
    trial::lasts,
};
use crate::{
    Answer, DatabaseCode, acts::Reach, backup::set::BackupSet, lockout::sessions::SAMPLE_GAP,
    shared::blocking,
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::ids::ClusterId;
use std::{collections::BTreeMap, path::Path, time::Duration};
use tokio::time::{Instant, sleep};

/// The dump inside a set.
pub(super) const DUMP: &str = "database.dump";

/// Names, in what a database was made with, the SQL that takes the lockout off a restored copy.
pub(super) const UNLOCK: &str = "unlock";

/// What the database was made with, and what a dump leaves out.
const MADE_WITH: &str = "
    select pg_encoding_to_char(d.encoding), d.datcollate::text, d.datctype::text, pg_get_userbyid(d.datdba)::text,
           coalesce(to_jsonb(d)->>'datlocprovider', 'c'),
           coalesce(to_jsonb(d)->>'datlocale', to_jsonb(d)->>'daticulocale', ''),
           to_jsonb(d)->>'daticurules',
           (select s.spcname::text from pg_tablespace s where s.oid = d.dattablespace and s.spcname <> 'pg_default'),
           concat_ws(';', case when to_regnamespace('public') is null then 'drop schema public' end,
                     case when not exists (select from pg_extension where extname = 'plpgsql')
                          then 'drop extension plpgsql' end)
    from pg_database d where d.datname = current_database()";

/// Settings of the database, for everybody or for one role.
const SETTINGS: &str = "
    select coalesce(r.rolname::text, ''), split_part(line, '=', 1), substr(line, strpos(line, '=') + 1)
    from pg_db_role_setting s join pg_database d on d.oid = s.setdatabase
    left join pg_roles r on r.oid = s.setrole, unnest(s.setconfig) with ordinality as l (line, place)
    where d.datname = current_database() and {lasts} order by 1, l.place";

/// Privileges on the database, when they are not the default ones.
const PRIVILEGES: &str = "
    select case a.grantee when 0 then '' else pg_get_userbyid(a.grantee)::text end, a.privilege_type,
           a.is_grantable::text
    from pg_database d, aclexplode(d.datacl) a where d.datname = current_database() and {lasts} order by 1, 2";

/// What a database is made with, and statements for what a dump leaves out.
pub(super) async fn properties(target: &PostgresSession) -> Answer<(BTreeMap<String, String>, Vec<String>)> {
    let rows = target.rows(MADE_WITH, &[]).await?;
    let values = rows.into_iter().next().and_then(|row| <[Option<String>; 9]>::try_from(row).ok());
    let Some([encoding, collate, ctype, owner, provider, locale, rules, tablespace, drop]) = values else {
        return Err(DatabaseCode::QueryShape.refuse("cannot read the creation options of the database"));
    };
    let mut make: BTreeMap<String, String> = [
        ("encoding", encoding),
        ("collate", collate),
        ("ctype", ctype),
        ("owner", owner),
        ("provider", provider),
        ("locale", locale),
        ("rules", rules),
        ("tablespace", tablespace),
        ("drop", drop),
    ]
    .into_iter()
    .map(|(key, value)| (key.to_owned(), value.unwrap_or_default()))
    .collect();
    make.extend(extensions::noted(target).await?);
    let mut statements = Vec::new();
    for row in target.rows(&SETTINGS.replace("{lasts}", &lasts("s.setrole")), &[]).await? {
        let [Some(role), Some(key), Some(value)] = row.as_slice() else { continue };
        let value = written(key, value);
        statements.push(if role.is_empty() {
            format!("alter database {{database}} set {} to {value}", sql::name(key))
        } else {
            format!(
                "alter role {} in database {{database}} set {} to {value}",
                sql::name(role),
                sql::name(key)
            )
        });
    }
    let privileges = target.rows(&PRIVILEGES.replace("{lasts}", &lasts("a.grantee")), &[]).await?;
    let owner = "select pg_get_userbyid(datdba)::text from pg_database where datname = current_database() and datacl is not null";
    if let [owner] = target.column(owner, &[]).await?.as_slice() {
        statements.push(format!("revoke all on database {{database}} from public, {}", sql::name(owner)));
    }
    for row in privileges {
        let [Some(grantee), Some(privilege), Some(grantable)] = row.as_slice() else { continue };
        let grantee = if grantee.is_empty() { "public".to_owned() } else { sql::name(grantee) };
        let option = if grantable == "true" { " with grant option" } else { "" };
        statements.push(format!("grant {privilege} on database {{database}} to {grantee}{option}"));
    }
    Ok((make, statements))
}

/// What a copy is made from: a dump, and what a dump does not hold.
#[derive(Debug, Clone, Copy)]
pub(super) struct Source<'a> {
    pub dump: &'a Path,
    /// What the database was made with.
    pub make: &'a BTreeMap<String, String>,
    /// Statements for what a dump leaves out.
    pub properties: &'a [String],
}

impl Source<'_> {
    fn made(&self, key: &str) -> &str {
        self.make.get(key).map(String::as_str).unwrap_or_default()
    }

    /// The statement that makes the database as the first one was made. From 15 on the provider of its locale is named, as
    /// another one sorts in another way; the default tablespace is not, as naming it takes a right.
    fn create(&self, name: &str, version: u32) -> String {
        let (locale, rules) = (sql::literal(self.made("locale")), self.made("rules"));
        let mut with = match self.made("provider") {
            _only_libc if version < 15 => String::new(),
            "i" => format!(" locale_provider icu icu_locale {locale}"),
            "b" => format!(" locale_provider builtin builtin_locale {locale}"),
            _libc => " locale_provider libc".to_owned(),
        };
        if !rules.is_empty() {
            with.push_str(&format!(" icu_rules {}", sql::literal(rules)));
        }
        if !self.made("tablespace").is_empty() {
            with.push_str(&format!(" tablespace {}", sql::name(self.made("tablespace"))));
        }
        format!(
            "create database {name} template template0 encoding {} lc_collate {} lc_ctype {}{with} owner {} \
             connection limit 0",
            sql::literal(self.made("encoding")),
            sql::literal(self.made("collate")),
            sql::literal(self.made("ctype")),
            sql::name(self.made("owner")),
        )
    }

    /// Gives a copy of files its settings and its owner: it belongs to whoever made it.
    pub(super) async fn give_back(&self, server: &PostgresSession, admin: &Login, name: &str) -> Answer<()> {
        timescale::keep_scheduler_out(server, self.make, name, false).await?;
        give_settings(server, admin, self.properties, name).await?;
        let owner = format!("alter database {} owner to {}", sql::name(name), sql::name(self.made("owner")));
        server.run(&owner).await
    }
}

/// Gives the database `name` the settings among these properties.
pub(super) async fn give_settings(
    server: &PostgresSession,
    admin: &Login,
    properties: &[String],
    name: &str,
) -> Answer<()> {
    for statement in properties.iter().filter(|statement| !is_privilege(statement)) {
        let Err(refusal) = server.run(&statement.replace("{database}", &sql::name(name))).await else {
            continue;
        };
        let role =
            statement.strip_prefix("alter role ").and_then(|rest| rest.split_once(" in database {database}"));
        return Err(match role {
            // From 16 on CREATEROLE reaches only the roles that the login administers.
            Some((role, _)) if refusal.code == DatabaseCode::Admin && server.version >= 16 => {
                refusal.code.refuse(format!(
                    "a restore cannot bring back the settings of role {role} in this database: {}. Reset \
                 them; or, unless they or the role are a superuser's, run: grant {role} to {} with admin \
                 true, inherit false, set false",
                    refusal.text,
                    sql::name(&admin.user)
                ))
            }
            Some(_) | None => refusal,
        });
    }
    Ok(())
}

/// Whether a statement of the properties is about privileges on the database. They come last: until then nobody but
/// Lockkeeper may enter.
fn is_privilege(statement: &str) -> bool {
    ["grant ", "revoke "].iter().any(|start| statement.starts_with(start))
}

impl BackupSet {
    /// What a copy is made from.
    pub(super) fn source<'a>(&'a self, dump: &'a Path) -> Source<'a> {
        Source { dump, make: &self.manifest.make, properties: &self.manifest.properties }
    }
}

impl Postgres {
    /// Restores the set in `directory` as a new database `new_name` on the primary. Fails when that name is taken,
    /// when the set is damaged, or when anything in it cannot be restored; then the new database is dropped again.
    pub async fn restore_beside(
        &self,
        directory: &Path,
        new_name: &str,
        group: &ClusterId,
    ) -> Result<(), Failure> {
        let Some(set) = BackupSet::open(directory)? else {
            let why = format!("{} holds no backup", directory.display());
            return Err(DatabaseCode::BackupDamaged.refuse(why).into());
        };
        let checked = set.clone();
        blocking(move || checked.verify()).await?;
        let found = self.find().await?;
        let (instance, dump) = (&found.primary.instance, set.directory.join(DUMP));
        let server = ServerSession::open(instance, &found.login, Purpose::Restore).await?;
        let (source, mark) = (set.source(&dump), self.scratch_mark(group));
        self.restore_as(&server.session, instance, &found.login, source, new_name, &mark).await?;
        settle(&server.session, &found.login, source, new_name).await?;
        Ok(server.session.run(&source.made(UNLOCK).replace("{database}", &sql::name(new_name))).await?)
    }

    /// Makes the database, fills it and gives it its settings. Nobody but Lockkeeper and superusers may enter it until
    /// [`settle`]. Answers which extensions it could not have.
    pub(super) async fn restore_as(
        &self,
        session: &PostgresSession,
        instance: &Instance,
        login: &Login,
        source: Source<'_>,
        new_name: &str,
        mark: &str,
    ) -> Answer<Vec<LeftOut>> {
        let name = sql::name(new_name);
        session.run(&source.create(&name, session.version)).await?;
        let filled = self.fill(session, instance, login, source, new_name, mark).await;
        if filled.is_err() {
            drop_database(session, new_name).await?;
        }
        filled
    }

    async fn fill(
        &self,
        session: &PostgresSession,
        instance: &Instance,
        login: &Login,
        source: Source<'_>,
        new_name: &str,
        mark: &str,
    ) -> Answer<Vec<LeftOut>> {
        let name = sql::name(new_name);
        // A limit of no connections keeps everybody out but superusers, and the login need not be one. So the privilege to
        // enter is taken from all others, the owner as well, and only then the limit goes.
        for statement in [
            format!("comment on database {name} is {}", sql::literal(mark)),
            format!(
                "revoke connect, temporary on database {name} from public, {}",
                sql::name(source.made("owner"))
            ),
            format!("grant connect on database {name} to {}", sql::name(&login.user)),
            format!("alter database {name} connection limit -1"),
        ] {
            session.run(&statement).await?;
        }
        let open = async || {
            let vanished =
                || DatabaseCode::Statement.refuse(format!("{new_name} vanished while it was restored"));
            PostgresSession::open(instance, new_name, login, Purpose::Restore).await?.ok_or_else(vanished)
        };
        if timescale::is_in(source.make) {
            timescale::keep_scheduler_out(session, source.make, new_name, true).await?;
            timescale::before_restore(&open().await?, source.make).await?;
        }
        let copy = open().await?;
        let left_out = extensions::refused(&copy, source.make).await?;
        if !source.made("drop").is_empty() {
            copy.run(source.made("drop")).await?;
        }
        extensions::owned(&copy, source.make, &left_out).await?;
        self.load_in_parts(login, source, &copy, &left_out).await?;
        if timescale::is_in(source.make) {
            timescale::after_restore(&copy).await?;
            // Older versions set it to off.
            timescale::keep_scheduler_out(session, source.make, new_name, false).await?;
        }
        drop(copy);
        give_settings(session, login, source.properties, new_name).await?;
        Ok(left_out)
    }

    /// Drops what this group left of scratch databases of this database, whoever crashed over them.
    pub(super) async fn sweep_scratch(&self, session: &PostgresSession, group: &ClusterId) -> Answer<()> {
        for name in self.scratch_databases(session, group).await? {
            drop_database(session, &name).await?;
        }
        Ok(())
    }

    /// Their names.
    pub(super) async fn scratch_databases(
        &self,
        session: &PostgresSession,
        group: &ClusterId,
    ) -> Answer<Vec<String>> {
        self.own_databases(session, "scratch|restore", &self.scratch_mark(group)).await
    }

    /// The databases of these `kinds` with this `mark`. One that was never finished has no mark yet, and still admits nobody.
    pub(super) async fn own_databases(
        &self,
        session: &PostgresSession,
        kinds: &str,
        mark: &str,
    ) -> Answer<Vec<String>> {
        let ours =
            "select datname::text from pg_database where datname::text ~ $1 and pg_has_role(datdba, 'member')
                    and coalesce(shobj_description(oid, 'pg_database') = $2, datconnlimit = 0)";
        session.column(ours, &[&format!("^lk_({kinds})_{}_[0-9]+_[0-9]+(_s)?$", self.name), &mark]).await
    }

    /// What the scratch databases of this database say of themselves. Another database on the same server is proven at
    /// the same time, by the same group: its copy is not ours to drop.
    pub(super) fn scratch_mark(&self, group: &ClusterId) -> String {
        format!("restored by lockkeeper for group {group} from {}", self.name)
    }
}

/// Gives a restored database the privileges that the first one had. From then on its limit keeps everybody out.
pub(super) async fn settle(
    session: &PostgresSession,
    login: &Login,
    source: Source<'_>,
    new_name: &str,
) -> Answer<()> {
    let (name, owner) = (sql::name(new_name), sql::name(source.made("owner")));
    session.run(&format!("alter database {name} connection limit 0")).await?;
    session.run(&format!("revoke all on database {name} from {}", sql::name(&login.user))).await?;
    let noted: Vec<&String> = source.properties.iter().filter(|statement| is_privilege(statement)).collect();
    if noted.is_empty() {
        // Nobody ever changed them: these are the ones that a database is made with.
        session.run(&format!("grant all on database {name} to {owner}")).await?;
        session.run(&format!("grant connect, temporary on database {name} to public")).await?;
    }
    for statement in noted {
        session.run(&statement.replace("{database}", &name)).await?;
    }
    Ok(())
}

/// Drops a database of ours with the sessions in it. A provider's session cannot be ended, so it is waited for.
pub(super) async fn drop_database(session: &PostgresSession, name: &str) -> Answer<()> {
    const VISIT_MAX: Duration = Duration::from_secs(60);
    let (statement, began) =
        (format!("drop database if exists {} with (force)", sql::name(name)), Instant::now());
    loop {
        match session.run(&statement).await {
            Err(refusal)
                if refusal.code == DatabaseCode::Admin
                    && began.elapsed() < VISIT_MAX
                    && managed::provider(session).await?.is_some() =>
            {
                sleep(SAMPLE_GAP).await;
            }
            dropped => return dropped,
        }
    }
}
