//! A login that is made, used once and dropped: whether a new one gets in from this host is known by `pg_hba.conf` alone, and
//! the server reads that at a log-in and nowhere else.

use super::{
    ConnectedServers, Postgres,
    admit::{join_temporary_group, role_of},
    login_triggers,
    session::{Instance, Login, PostgresSession, Purpose},
    settings::LoginSettings,
    shared, sql,
};
use crate::{
    Answer, DatabaseCode, Refusal,
    acts::{Admits, Reach},
    lockout::{login::login_name, scram},
    self_test::server::end_sessions_of,
    trial::random,
};
use lockkeeper_core::{
    ids::{Generation, LogIndex, Token},
    spec::TEMPORARY_GROUP,
};
use secrecy::SecretString;
use std::{
    collections::BTreeSet,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

/// What a trial login says of itself, before its time.
const SAYS: &str = "lockkeeper check ";

/// What a check that crashed left is removed by a later one after this long; a check takes seconds.
const LEFT_AFTER: Duration = Duration::from_secs(3_600);

/// How long a standby may take to hear of the new login before it counts as refused there.
const REPLAYED_WITHIN: Duration = Duration::from_secs(5);

/// Time between two tries at a standby.
const TRY_EVERY: Duration = Duration::from_millis(200);

/// Trial logins that are there, with what they say of themselves.
const LEFT: &str = "
    select rolname::text, shobj_description(oid, 'pg_authid') from pg_roles
    where shobj_description(oid, 'pg_authid') like 'lockkeeper check %'";

/// SQL that is true unless the role with this number is a trial login. One comes and goes whenever some agent checks, so what it has
/// in a database is no part of it: a copy that names it could not be restored a moment later.
pub(super) fn lasts(role: &str) -> String {
    format!("coalesce(shobj_description({role}, 'pg_authid'), '') not like '{SAYS}%'")
}

/// Tables that the session's user may change, all of them, whom it acts as, and who owns the others.
const TABLES: &str = "
    select count(*) filter (where own)::text, count(*)::text, quote_ident(current_user),
           string_agg(distinct owner, ', ') filter (where not own)
    from (select pg_has_role(c.relowner, 'usage') as own, quote_ident(pg_get_userbyid(c.relowner)) as owner
          from pg_class c join pg_namespace n on n.oid = c.relnamespace
          where c.relkind in ('r', 'p') and c.relpersistence <> 't' and n.nspname !~ '^pg_' and n.nspname <> 'information_schema'
            and not exists (select from pg_depend e where e.classid = 'pg_class'::regclass and e.objid = c.oid and e.deptype = 'e')) t";

/// Whether a client uses the database `$1` by TCP without TLS.
const IN_CLEAR: &str = "
    select exists (select from pg_stat_activity join pg_stat_ssl using (pid) where datname = $1 and client_addr is not null and not ssl)::text";

/// Where a session comes from, as `pg_hba.conf` has it.
const FROM: &str = "select coalesce(host(inet_client_addr()), 'local')";

impl Postgres {
    /// Makes a login like that of an upgrade, enters every instance with it from here, and drops it.
    pub(super) async fn try_login(&self) -> Answer<String> {
        let found = self.find().await?;
        // No grant has such a token, and `pg_hba.conf` may tell logins by how their names begin.
        let token = Token { generation: Generation(0), index: LogIndex(rand::random::<u32>().into()) };
        let user = login_name(&self.name, token)?;
        let login = Login::new(user, SecretString::from(random(32)));
        let session = &found.primary.session;
        sweep(session, &self.spec.name).await?;
        let tried = match self.make(session, &found, &login).await {
            Ok(told) => self.enter(&found, &login).await.map(|path| format!("{path}{told}")),
            Err(refusal) => Err(refusal),
        };
        unmake(session, &self.spec.name, &login.user).await?;
        tried
    }

    async fn make(
        &self,
        session: &PostgresSession,
        found: &ConnectedServers,
        login: &Login,
    ) -> Answer<String> {
        let owner = self.owner(session).await?;
        let path = self.usual_path(found).await?;
        let admin = &found.login.user;
        let settings =
            LoginSettings::of_application(session, &self.spec, admin, &owner, &path, &BTreeSet::new())
                .await?;
        let (role, database) = (sql::name(&login.user), sql::name(&self.spec.name));
        let mark = sql::literal(&format!("{SAYS}{}", now().as_secs()));
        let mut statements = format!(
            "create role {role}; comment on role {role} is {mark}; {}; {}",
            super::admit::confined(session, &login.user).await?,
            self.as_upgrader(
                &login.user,
                &owner,
                &scram::salted(&login.password),
                &self.spec.name,
                &settings.statements(&login.user, &self.spec.name),
            )
        );
        if let Some(statement) = login_triggers::avoided_for(&login.user, &found.login) {
            statements.push_str(&format!("; {statement}"));
        }
        // A database with the default privileges keeps them: where everybody may connect, nothing is granted.
        if session.value(OPEN_TO_ALL, &[&self.spec.name]).await? != "true" {
            statements.push_str(&format!("; grant connect on database {database} to {role}"));
        }
        session.begin().await?;
        let made = async {
            shared::lock(session).await?;
            session.run(&statements).await?;
            join_temporary_group(session, &login.user).await
        };
        match made.await {
            Ok(()) => session.commit().await?,
            Err(refusal) => {
                session.rollback().await?;
                return Err(refusal);
            }
        }
        Ok(settings.told())
    }

    /// Any instance may be the primary during the upgrade.
    async fn enter(&self, found: &ConnectedServers, login: &Login) -> Answer<String> {
        let (mut path, mut but) = (String::new(), String::new());
        for server in std::iter::once(&found.primary).chain(&found.standbys) {
            let begun = Instant::now();
            let session = loop {
                match self.target(&server.instance, login, Purpose::Value).await {
                    Ok(session) => break session,
                    Err(_) if server.standby && begun.elapsed() < REPLAYED_WITHIN => {
                        tokio::time::sleep(TRY_EVERY).await;
                    }
                    Err(refusal) => {
                        return Err(self.kept_out(&server.session, &server.instance, refusal).await);
                    }
                }
            };
            path = session.value("show search_path", &[]).await?;
            if !server.standby {
                but = self.may_change(&session).await?;
                // Ending a session of the own login takes no privilege, so the lockout's act is tried on this one.
                end_sessions_of(&server.session, &login.user, &session).await?;
            }
        }
        Ok(format!("a new login can connect{but}; search path {path}"))
    }

    /// Refuses an upgrade's login that could change none of the application's tables; tells of those that it cannot change.
    async fn may_change(&self, upgrader: &PostgresSession) -> Answer<String> {
        let rows = upgrader.rows(TABLES, &[]).await?;
        let [Some(own), Some(all), acts_as, others] =
            rows.into_iter().next().and_then(|row| <[_; 4]>::try_from(row).ok()).unwrap_or_default()
        else {
            return Err(DatabaseCode::QueryShape.refuse("the server did not count the tables"));
        };
        let (acts_as, others) = (acts_as.unwrap_or_default(), others.unwrap_or_default());
        if own == all {
            return Ok(String::new());
        }
        if own != "0" {
            return Ok(format!(", but cannot change what belongs to {others}"));
        }
        Err(DatabaseCode::Unsupported.refuse(format!(
            "an upgrade of {0} acts as {acts_as}, which owns none of its {all} tables, so it could not change them. They belong to \
             {others}: write that role into the cluster file (databases.{1}: owner = \"ROLE\"), or give the tables to {acts_as}",
            self.spec.name, self.name
        )))
    }

    /// The server's own reason, and the line that would let new logins in.
    async fn kept_out(&self, admin: &PostgresSession, instance: &Instance, refusal: Refusal) -> Refusal {
        if refusal.code != DatabaseCode::Admin {
            return refusal;
        }
        // The migration connects as the application does.
        let needs_tls = admin.value(IN_CLEAR, &[&self.spec.name]).await.is_ok_and(|some| some == "false");
        DatabaseCode::Admin.refuse(format!(
            "{}. The migration uses a temporary login, created during the upgrade: {}. The role {TEMPORARY_GROUP} must exist, without \
             privileges, and Lockkeeper's login must be able to grant it",
            refusal.text,
            way_in(admin, instance, &sql::name(&self.spec.name), &format!("+{TEMPORARY_GROUP}"), needs_tls).await
        ))
    }

    /// Whether the administrator's login gets into databases that are not there yet: copies lie in some of their own.
    pub(super) async fn enters_copies(&self, found: &ConnectedServers) -> Answer<()> {
        let (instance, login) = (&found.primary.instance, &found.login);
        let copy = format!("lk_check_{}", uuid::Uuid::now_v7().simple());
        match PostgresSession::open(instance, &copy, login, Purpose::Inspect).await {
            Ok(_) => Ok(()),
            Err(refusal) if refusal.code == DatabaseCode::Admin => Err(DatabaseCode::Admin.refuse(format!(
                "{}. Copies are separate databases: {}",
                refusal.text,
                way_in(&found.primary.session, instance, "all", &sql::name(&login.user), true).await
            ))),
            Err(refusal) => Err(refusal),
        }
    }
}

/// What lets `user` into `database` from where the session comes. `needs_tls` counts only if the server offers it.
async fn way_in(
    session: &PostgresSession,
    instance: &Instance,
    database: &str,
    user: &str,
    needs_tls: bool,
) -> String {
    let from = session.value(FROM, &[]).await.unwrap_or_default();
    let (kind, from) = match (from.as_str(), needs_tls && session.is_encrypted()) {
        ("local", _) => ("local", String::new()),
        (address, tls) => {
            let bits = if address.contains(':') { 128 } else { 32 };
            (if tls { "hostssl" } else { "host" }, format!("{address}/{bits}  "))
        }
    };
    format!(
        "write `{kind}  {database}  {user}  {from}scram-sha-256` into pg_hba.conf of {instance}, above the line that refuses it, and \
         reload the server"
    )
}

/// Whether everybody may connect to the database `$1`.
const OPEN_TO_ALL: &str = "
    select exists (select from pg_database d, aclexplode(coalesce(d.datacl, acldefault('d', d.datdba))) a
                   where d.datname = $1 and a.grantee = 0 and a.privilege_type = 'CONNECT')::text";

/// Drops a trial login, if it was made.
async fn unmake(session: &PostgresSession, database: &str, login: &str) -> Answer<()> {
    let Some((_can_login, comment)) = role_of(session, login).await? else { return Ok(()) };
    if !comment.starts_with(SAYS) {
        return Ok(());
    }
    let (role, database) = (sql::name(login), sql::name(database));
    let own = "select exists (select from pg_database d, aclexplode(d.datacl) a where a.grantee = $1::text::regrole)::text";
    let revoke = match session.value(own, &[&role]).await?.as_str() {
        "true" => format!("revoke connect on database {database} from {role}; "),
        _ => String::new(),
    };
    session.run(&format!("{revoke}drop role {role}")).await
}

async fn sweep(session: &PostgresSession, database: &str) -> Answer<()> {
    for row in session.rows(LEFT, &[]).await? {
        let [Some(login), Some(text)] = row.as_slice() else { continue };
        let made = text.rsplit(' ').next().and_then(|seconds| seconds.parse().ok()).map(Duration::from_secs);
        if made.is_some_and(|made| now().saturating_sub(made) > LEFT_AFTER) {
            unmake(session, database, login).await?;
        }
    }
    Ok(())
}

#[expect(clippy::disallowed_methods, reason = "compared with the time in a login's name, of an earlier run")]
fn now() -> Duration {
    // A clock before 1970 makes everything young, so nothing is swept.
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}
