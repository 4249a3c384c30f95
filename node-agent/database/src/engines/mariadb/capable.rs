//! Tries what a rollout needs of the server, by real but harmless operations. The upgrade is too late to learn that the
//! administrator may not create logins, or that the programs are older than the server.

use super::{
    Found, Maria, MariaDb,
    dump::{ActingAs, FILES},
    managed, marks, mysql,
    principals::{Lockout, harmed},
    restore::drop_database,
    session::MariadbSession,
    sql,
};
use crate::{
    Answer, DatabaseCode, Refusal,
    acts::{Checks, Dialect as _, Reach},
    advisory::{fencing_table::FencingTable as _, logins::Logins as _, session::Protocol as _},
    backup::space,
    lockout::{captured::CapturedLogins, native, principals::no_superusers},
    self_test::{
        managed::{SCRATCH_UPGRADE, scratch_upgrade},
        server::{end_sessions_of, new_login},
    },
    shared::{purpose::Purpose, workspace::Workspace},
};
use async_trait::async_trait;
use lockkeeper_core::cluster::DatabaseSpec;
use std::path::Path;

const LOGIN_MADE: &str = "a locked test login was created, granted the database's privileges, and dropped";

/// Rows of the table that is dumped and restored.
const ROWS: u32 = 100;

/// What accounts and databases of a check are called before their random part.
pub(super) const PREFIX: &str = "lk_check_";

/// The server's answer to what one of its options forbids, and whether the one for passwords is on.
const PREVENTED: u32 = 1290;
const STRICT: &str = "select @@strict_password_validation";

/// What a check that crashed left: databases of ours that are older than an hour. A check takes seconds.
const LEFT: &str = "
    select schema_name from information_schema.schemata where schema_name like 'lk\\\\_check\\\\_%'
        and schema_comment like 'lockkeeper check %'
        and cast(substring_index(schema_comment, ' ', -1) as unsigned) < unix_timestamp() - 3600";

/// The same for the logins whose session a check ends. Their names begin with the time.
const LEFT_LOGINS: &str = "
    select user from mysql.user where host = '%' and user regexp '^lk_check_[0-9]{10}_[0-9a-f]{8}$'
        and cast(substring(user, 10, 10) as unsigned) < unix_timestamp() - 3600";

/// Tables of the whole server beside what the server keeps in mind of them. A partition counts like a table.
pub(super) const TABLES: &str = "
    select greatest(
        (select count(*) from information_schema.tables
         where table_type = 'BASE TABLE' and table_schema not regexp '^lk_(check|trial)_'),
        (select count(*) from information_schema.innodb_sys_tables where name not regexp '^lk_(check|trial)_')),
        @@table_definition_cache";

#[async_trait]
impl Checks for MariaDb {
    async fn try_out(&self, found: &Found, restores: bool) -> Vec<(&'static str, Answer<String>)> {
        let mut acts = vec![
            ("create and drop a login", self.make_login(found).await),
            ("lock out all clients", self.keep_out(found).await),
            ("find the application's account", self.heir(&found.server.session).await),
            ("end a session", self.end_others_session(found).await),
            ("see every write", see_writes(&found.server.session).await),
            ("dump and restore a table", self.dump_and_restore(found).await),
        ];
        if restores {
            acts.push(("dump and restore the structure", self.structure(found).await));
        }
        acts.push(("disk space for two copies", self.room(found).await));
        // For the copy, or for the test restore of a dump.
        if let Err(refusal) =
            async { super::disks::server_room(&found.server.session, self.size(found).await?).await }.await
        {
            acts.push(("disk space on the server", Err(refusal)));
        }
        // Without an answer the database is dumped.
        acts.extend(self.try_method(found).await.ok().flatten().map(|(act, seen)| (act, Ok(seen))));
        if let Err(refusal) = super::invokers::none_in_views(&found.server.session, &self.spec.name).await {
            acts.push(("keep its rights from the application", Err(refusal)));
        }
        let topology = super::topology::check(&found.server).await.transpose();
        acts.extend(topology.map(|seen| ("work with its replication", seen)));
        if restores {
            acts.extend(self.try_managed(found).await);
        }
        acts
    }
}

impl MariaDb {
    async fn try_managed(&self, found: &Found) -> Option<(&'static str, Answer<String>)> {
        let session = &found.server.session;
        let prepared = async {
            let Some(provider) = managed::provider(session).await? else { return Ok(None) };
            Maria::make(&found.server, &found.login).await.map(|()| Some(provider))
        };
        Some((
            SCRATCH_UPGRADE,
            match prepared.await.transpose()? {
                Ok(provider) => scratch_upgrade(provider, self).await,
                Err(refusal) => Err(refusal),
            },
        ))
    }

    /// Everybody may end the sessions of the own login, so this is one of a login that is made for it and may enter no database.
    async fn end_others_session(&self, found: &Found) -> Answer<String> {
        let session = &found.server.session;
        let now: u64 = session.value("select unix_timestamp()").await?.parse().unwrap_or_default();
        let login = new_login(format!("{PREFIX}{now:010}_{:08x}", rand::random::<u32>()));
        let made = async {
            for left in session.column(LEFT_LOGINS).await? {
                drop_login(session, &left).await?;
            }
            let spec = DatabaseSpec { name: login.user.clone(), owner: String::new(), ..self.spec.clone() };
            let verifier = Maria::verifier_for(&spec)(&login.password);
            for statement in
                Maria::made(&spec, &login.user, &verifier).into_iter().chain([Maria::on(&login.user)])
            {
                session.run(&statement).await?;
            }
            Answer::Ok(())
        };
        if made.await.is_err() {
            // Another act says why, and blocks the upgrade.
            let _may_be_denied = drop_login(session, &login.user).await;
            return self.end_session(found, "select connection_id()", "PROCESS").await;
        }
        let ended = async {
            let client = Maria::open(&found.server.instance, None, &login, Purpose::Inspect).await?;
            let client = client.ok_or_else(|| DatabaseCode::Admin.refuse("the test login was refused"))?;
            end_sessions_of(session, &login.user, &client).await
        };
        let ended = ended.await;
        drop_login(session, &login.user).await?;
        ended
    }

    /// Locked from its first moment to its last: nobody can use it. Its password is known to nobody.
    async fn make_login(&self, found: &Found) -> Answer<String> {
        let session = &found.server.session;
        if session.is_mysql() {
            return self.make_mysql_login(session).await;
        }
        let account = sql::account(&format!("{PREFIX}{}", uuid::Uuid::now_v7().simple()));
        let verifier = native::of_nobody();
        let create = format!(
            "create user {account} identified via mysql_native_password using {} account lock",
            sql::literal(&verifier)
        );
        match session.try_rows(&create).await? {
            Ok(_) => {}
            Err(PREVENTED) if session.value(STRICT).await? != "0" => {
                return Err(DatabaseCode::Unsupported.refuse(
                    "the server has a password validation plugin and strict_password_validation = ON, so \
                     it rejects password hashes, and Lockkeeper never sends a plain password. Set \
                     strict_password_validation to OFF; plain passwords are still validated",
                ));
            }
            Err(_) => session.run(&create).await?,
        }
        let grant = format!("grant all privileges on {}.* to {account}", sql::pattern(&self.spec.name));
        let granted = session.run(&grant).await;
        session.run(&format!("drop user {account}")).await?;
        granted.map(|()| LOGIN_MADE.to_owned())
    }

    async fn make_mysql_login(&self, session: &MariadbSession) -> Answer<String> {
        mysql::accounts::check_name(&self.name)?;
        let login = format!("{PREFIX}{:016x}", rand::random::<u64>());
        let verifier = mysql::password::verifier(&format!("{:x}", rand::random::<u128>()).into());
        let mut made = Ok(());
        for statement in mysql::accounts::create(&self.spec, &login, &verifier) {
            made = session.run(&statement).await;
            if made.is_err() {
                break;
            }
        }
        let dropped = session.run(&format!("drop user if exists {}", sql::account(&login))).await;
        made.and(dropped).map(|()| LOGIN_MADE.to_owned())
    }

    /// Checks who would be locked out, and how.
    async fn keep_out(&self, found: &Found) -> Answer<String> {
        let sorted = self.sorted(found, None).await?;
        no_superusers(&sorted)?;
        CapturedLogins { logins: sorted.disable.clone() }.to_text()?;
        let apart = |name: &&String| Lockout::of(name, &self.spec.name).1 == Lockout::Take;
        let apart = sorted.disable.iter().filter(apart).count();
        let harmed = harmed(&found.server.session, &self.spec.name).await?;
        let harmed: Vec<String> = harmed.into_iter().filter(|name| sorted.disable.contains(name)).collect();
        let mut told = format!(
            "{} accounts would be locked, {apart} that use other databases too would only lose their \
             privileges on this one",
            sorted.disable.len() - apart
        );
        if !harmed.is_empty() {
            told.push_str(&format!(
                "; locked out of other databases as well, as views, routines, triggers or events here \
                 have them as definer: {}",
                harmed.join(", ")
            ));
        }
        Ok(told)
    }

    async fn dump_and_restore(&self, found: &Found) -> Answer<String> {
        let session = &found.server.session;
        for name in session.column(session.flavor().pick(LEFT, mysql::OLD_CHECKS)).await? {
            drop_database(session, &name).await?;
        }
        let (from, to) = check_names();
        in_databases(session, [&from, &to], self.through(found, &from, &to)).await
    }

    async fn through(&self, found: &Found, from: &str, to: &str) -> Answer<String> {
        let session = &found.server.session;
        let table = |name: &str| format!("{}.lk_check", sql::name(name));
        self.inside(found, from, Purpose::Restore)
            .await?
            .run(&format!("create table {} (id integer primary key, text text, share float)", table(from)))
            .await?;
        let rows: Vec<String> = (0..ROWS).map(|n| format!("({n}, md5({n}), {n} / 7)")).collect();
        session.run(&format!("insert into {} values {}", table(from), rows.join(", "))).await?;
        let workspace = Workspace::below(&self.means.data)?;
        let directory = workspace.path();
        self.dump(found, directory, from).await?;
        self.load(found, directory, &FILES, to, ActingAs::Dumped).await?;
        let sums = format!("checksum table {}, {} extended", table(from), table(to));
        match session.texts::<2>(&sums).await?.as_slice() {
            [[_, there], [_, here]] if there == here && !there.is_empty() => {
                Ok(format!("{ROWS} rows were restored unchanged"))
            }
            other => Err(DatabaseCode::BackupDiffers.refuse(format!("the copy differs: {other:?}"))),
        }
    }

    async fn room(&self, found: &Found) -> Answer<String> {
        let bytes = self.size(found).await?;
        let directory = self.backups()?;
        space::enough(&directory, bytes.saturating_mul(2))?;
        Ok(format!("{} has space for twice {} MB", directory.display(), bytes.div_ceil(1_000_000)))
    }
}

async fn drop_login(session: &MariadbSession, login: &str) -> Answer<()> {
    session.run(&format!("drop user if exists {}", sql::account(login))).await
}

pub(super) fn place(act: &str, directory: &Path, error: &std::io::Error) -> Refusal {
    DatabaseCode::BackupPlace.refuse(format!("cannot {act} {}: {error}", directory.display()))
}

/// New names for the two databases between which a check copies a table.
pub(super) fn check_names() -> (String, String) {
    let from = format!("{PREFIX}{}", uuid::Uuid::now_v7().simple());
    let to = format!("{from}_r");
    (from, to)
}

/// Creates these databases for a `check`, and drops them again whatever happens.
pub(super) async fn in_databases(
    session: &MariadbSession,
    names: [&str; 2],
    check: impl Future<Output = Answer<String>>,
) -> Answer<String> {
    let done = async {
        let now = session.value("select unix_timestamp()").await?;
        let comment = marks::comment(session, &format!("lockkeeper check {now}"));
        for name in names {
            session.run(&format!("create database {} {comment}", sql::name(name))).await?;
        }
        check.await
    };
    let done = done.await;
    for name in names {
        drop_database(session, name).await?;
    }
    done
}

/// When a table falls out of the cache, the server forgets when it was written, and a good backup is called stale.
async fn see_writes(session: &MariadbSession) -> Answer<String> {
    let found = session.texts::<2>(&session.flavor().system_views(TABLES)).await?;
    let numbers = found.first().map(|row| row.each_ref().map(|text| text.parse::<u64>().unwrap_or_default()));
    match numbers {
        Some([tables, cache]) if tables < cache => {
            Ok(format!("{tables} tables and partitions fit the server's table_definition_cache of {cache}"))
        }
        Some([tables, cache]) => Err(DatabaseCode::Unsupported.refuse(format!(
            "the server has {tables} tables and partitions and a table_definition_cache of {cache}; it would forget when one was \
             written, and a good backup would be refused. Copies and databases that rollbacks have kept count too. Raise it, and in the \
             server's configuration as well: set global table_definition_cache = {}",
            tables * 3
        ))),
        None => Err(DatabaseCode::QueryShape.refuse("the server did not count its tables")),
    }
}
