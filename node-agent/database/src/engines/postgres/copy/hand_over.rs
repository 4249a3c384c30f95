//! Makes a restored copy fit for a trial: its owner has the live owner's rights in it, and nothing leads out of it.

use super::{Locks, vanished};
use crate::{
    Answer, DatabaseCode,
    acts::Admits as _,
    engines::postgres::{
        ConnectedServers, Postgres, invalid,
        relay::{Relay, RelayNames},
        session::{Login, PostgresSession, Purpose},
        settings::{LoginSettings, written},
        shared, sql,
    },
    lockout::scram,
    trial::{
        random,
        relay::{ClientTls, RelayRefusals, Route},
    },
};
use secrecy::SecretString;
use std::{collections::BTreeSet, sync::Arc};

/// What the role `$1` owns in the session's database, as `alter … owner` names it. A column's sequence goes with its table, and the
/// owner of an extension cannot be changed. The server records no owner where that is its first superuser, so what a superuser owns
/// is read from the catalogs, without the server's own objects and those of extensions.
const OWNED: &str = "
    with o as (select oid, rolsuper from pg_roles where rolname = $1), d (classid, objid) as (
        select classid, objid from o, pg_shdepend where not o.rolsuper and deptype = 'o' and refclassid = 'pg_authid'::regclass
           and refobjid = o.oid and dbid = (select oid from pg_database where datname = current_database())
        union all select x.tableoid, x.oid from o, (
            select tableoid, oid, nspowner from pg_namespace where nspname !~ '^pg_'
            union all select tableoid, oid, relowner from pg_class where relkind in ('r', 'p', 'v', 'm', 'S', 'f')
            union all select tableoid, oid, proowner from pg_proc
            union all select tableoid, oid, typowner from pg_type
            union all select tableoid, oid, collowner from pg_collation
            union all select tableoid, oid, oprowner from pg_operator
            union all select tableoid, oid, stxowner from pg_statistic_ext
            union all select tableoid, oid, cfgowner from pg_ts_config
            union all select tableoid, oid, dictowner from pg_ts_dict
            union all select 'pg_largeobject'::regclass::oid, oid, lomowner from pg_largeobject_metadata) x (tableoid, oid, owner)
        where o.rolsuper and x.owner = o.oid and (x.oid >= 16384 or x.oid = to_regnamespace('public')::oid)
          and not exists (select from pg_depend e where e.classid = x.tableoid and e.objid = x.oid and e.objsubid = 0
                          and e.deptype in ('e', 'i')))
    select format('alter %s %s owner to ', case
               when i.type in ('function', 'procedure', 'aggregate') then 'routine'
               when i.type = 'composite type' then 'type'
               when i.type = 'statistics object' then 'statistics'
               when i.type = 'procedural language' then 'language'
               else i.type end, i.identity)
    from d, lateral pg_identify_object(d.classid, d.objid, 0) i
    where i.type not in ('extension', 'default acl', 'user mapping', 'subscription', 'foreign-data wrapper', 'event trigger')
      and not exists (select from pg_depend o where o.classid = d.classid and o.objid = d.objid and o.deptype in ('a', 'i')
                      and o.classid = 'pg_class'::regclass and o.refclassid = 'pg_class'::regclass and o.refobjsubid > 0)
    order by i.type <> 'schema', 1";

/// What others let the role `$1` do with their objects. On schemas that includes what it has by other roles, such as a provider's.
const GRANTED: &str = "
    with o as (select oid from pg_roles where rolname = $1)
    select format('grant %s on %s %s to ', a.privilege_type, case c.relkind when 'S' then 'sequence' else 'table' end,
                  c.oid::regclass)
    from o, pg_class c, aclexplode(c.relacl) a where a.grantee = o.oid and c.relowner <> o.oid
    union all
    select format('grant %s on schema %I to ', a.privilege_type, n.nspname)
    from o, pg_namespace n, aclexplode(n.nspacl) a
    where a.grantee <> 0 and pg_has_role(o.oid, a.grantee, 'usage') and n.nspowner <> o.oid and n.nspname !~ '^pg_'
    union all
    select format('grant %s on routine %s to ', a.privilege_type, p.oid::regprocedure)
    from o, pg_proc p, aclexplode(p.proacl) a where a.grantee = o.oid and p.proowner <> o.oid";

/// Roles that the role `$1` acts as besides.
const MEMBER_OF: &str = "
    select pg_get_userbyid(roleid)::text from pg_auth_members where member = (select oid from pg_roles where rolname = $1)";

/// Those of the roles `$1` that own nothing outside of a single database.
const HARMLESS: &str = "
    select r.rolname::text from pg_roles r where r.rolname = any ($1::text[]) and not exists (
  select from pg_roles m where pg_has_role(r.oid, m.oid, 'member')
    and (m.rolcanlogin or m.rolsuper or m.rolcreaterole or m.rolname ~ '^pg_(signal|execute|write|read_server|checkpoint|maintain|create)'
         or m.oid in (select datdba from pg_database) or m.oid in (select spcowner from pg_tablespace)))";

/// Who may enter the database `$1`, beside its owner.
const MAY_ENTER: &str = "
    select distinct case a.grantee when 0 then 'public' else quote_ident(pg_get_userbyid(a.grantee)) end
    from pg_database d, aclexplode(coalesce(d.datacl, acldefault('d', d.datdba))) a where d.datname = $1";

/// With these a statement in the copy could reach another server.
const MAPPINGS: &str =
    "select format('drop user mapping for %s server %I', case u.umuser when 0 then 'public'
    else quote_ident(u.usename) end, u.srvname) from pg_user_mappings u";

/// Functions by which the server itself can reach production, each with the statement that makes it fail instead.
const OUTWARD: &str = "
select coalesce('extension ' || x.extname, 'language ' || l.lanname),
       format('create or replace %s %s.%I(%s) %s language plpgsql as %L', case p.prokind when 'p' then 'procedure' else 'function' end,
              p.pronamespace::regnamespace, p.proname, pg_get_function_arguments(p.oid), 'returns ' || pg_get_function_result(p.oid),
              format('begin raise insufficient_privilege using message = %L; end', 'a trial of Lockkeeper does not run ' || p.proname))
from pg_proc p join pg_language l on l.oid = p.prolang
     left join pg_depend e on e.classid = 'pg_proc'::regclass and e.objid = p.oid and e.deptype = 'e'
     left join pg_extension x on x.oid = e.refobjid
where l.lanispl and not l.lanpltrusted
   or l.lanname = 'c' and p.proname !~ '_validator$' and p.probin ~ '(^|/)(dblink|http|pg_net|pg_background|aws_s3|aws_lambda)$'";

/// What the role `$1` may do with the database `$2`.
const ON_DATABASE: &str = "
select 'own' from pg_database where datname = $2::text and pg_has_role($1::text::name, datdba, 'usage')
union all select p from unnest(array['create', 'temporary']) p where has_database_privilege($1::text::name, $2::text, p)";

/// The settings of the login `{login}`.
const SETTINGS: &str = "
select split_part(s, '=', 1), substr(s, strpos(s, '=') + 1) from pg_db_role_setting, unnest(setconfig) s
where pg_get_userbyid(setrole) = {login} and s !~ '^role='";

/// The role that owns in the copy of the trial `id` what the application owns.
pub(super) fn stand_in(id: &str) -> String {
    format!("lk_trial_owner_{id}")
}

impl Postgres {
    /// Gives the copy to an owner of its own, and makes the login that acts as it. Also answers what the copy lacks.
    pub(super) async fn hand_over(
        &self,
        found: &ConnectedServers,
        locks: &Locks,
        name: &str,
        id: &str,
    ) -> Answer<(Relay, Vec<String>)> {
        let (live, server, (instance, admin)) = (&locks.live, locks.copies(), found.copies());
        let owner = self.owner(live).await?;
        let ours = stand_in(id);
        let login = Login::new(format!("lk_trial_{id}"), SecretString::from(random(32)));
        let path = self.usual_path(found).await?;
        let settings = LoginSettings::of_application(
            live,
            &self.spec,
            &found.login.user,
            &owner,
            &path,
            &BTreeSet::new(),
        )
        .await?;
        let (role, user, copy) = (sql::name(&ours), sql::name(&login.user), sql::name(name));
        let mark = sql::literal(&self.mark_beside(found));
        let mut statements = vec![
            format!("create role {role} nologin"),
            format!("comment on role {role} is {mark}"),
            format!("grant {role} to current_user"),
            format!("create role {user}"),
            format!("comment on role {user} is {mark}"),
        ];
        let mut others = live.column(MEMBER_OF, &[&owner]).await?;
        let mut withheld = others.clone();
        withheld.extend(self.spec.access.superuser().filter(|login| *login == owner).map(str::to_owned));
        // On a trial server the same name may be another role's.
        for each in [live].into_iter().chain(&locks.trial_server) {
            others = each.column(HARMLESS, &[&others]).await?;
        }
        statements.extend(others.iter().map(|other| format!("grant {} to {role}", sql::name(other))));
        if found.trial_server.is_some() {
            // The operator's query finds its tables as it does on the live server.
            let (admin, path) = (sql::name(&admin.user), written("search_path", &path));
            statements.push(format!("alter role {admin} in database {copy} set search_path to {path}"));
        }
        statements.push(self.as_upgrader(
            &login.user,
            &ours,
            &scram::salted(&login.password),
            name,
            &settings.statements(&login.user, name),
        ));
        // Whoever may enter the live database finds no second one.
        for other in server.column(MAY_ENTER, &[&name]).await? {
            statements.push(format!("revoke connect, temporary on database {copy} from {other}"));
        }
        statements.extend(live.column(ON_DATABASE, &[&owner, &self.spec.name]).await?.iter().map(|right| {
            match right.as_str() {
                "own" => format!("alter database {copy} owner to {role}"),
                right => format!("grant {right} on database {copy} to {role}"),
            }
        }));
        statements.extend([
            format!("grant connect on database {copy} to {user}, {}", sql::name(&admin.user)),
            format!("alter database {copy} connection limit -1"),
        ]);
        server.begin().await?;
        let made = async {
            shared::lock(server).await?;
            server.run(&statements.join("; ")).await?;
            crate::engines::postgres::admit::join_temporary_group(server, &login.user).await
        };
        match made.await {
            Ok(()) => server.commit().await?,
            Err(refusal) => {
                server.rollback().await?;
                return Err(refusal);
            }
        }
        let inside = PostgresSession::open(instance, name, admin, Purpose::Restore).await?;
        let inside = inside.ok_or_else(|| vanished(name))?;
        inside.without_event_triggers().await?;
        let mut lacks =
            cut_off(&self.target(&found.primary.instance, &found.login, Purpose::Inspect).await?, &inside)
                .await?;
        withheld.retain(|role| !others.contains(role));
        lacks.extend(withheld.iter().map(|role| {
            format!("the migration lacks the rights of the role {role}, which reach beyond the copy")
        }));
        let mut own = Vec::new();
        // An object can only be given to a role that may create in its schema.
        for question in [GRANTED, OWNED] {
            let of_owner = inside.column(question, &[&owner]).await?;
            own.extend(of_owner.into_iter().map(|statement| format!("{statement}{role}")));
        }
        inside.run_many(&own).await?;
        // Any denial may be for want of such a role.
        let mut denied = Vec::from_iter(withheld.first().map(|_| String::new()));
        denied.extend(inside.column("select extname::text from pg_extension", &[]).await?);
        let names = RelayNames::new([&self.spec.name, name], [&owner, &ours], &denied)
            .map_err(|error| DatabaseCode::Unsupported.refuse(error.to_string()))?;
        let sources = "select concat_ws(' set ', prosrc, array_to_string(proconfig, ' set ')) from pg_proc \
                       where oid >= 16384 and concat(prosrc, proconfig) ~* 'role|authorization'";
        let may_borrow =
            inside.column(sources, &[]).await?.iter().all(|source| names.keeps_role(source.as_bytes()));
        let route = Route {
            instance: instance.clone(),
            live: self.spec.name.clone(),
            copy: name.to_owned(),
            login: login.user.clone(),
            refused: RelayRefusals::default(),
            admits_application: Arc::default(),
            tls: ClientTls::default(),
        };
        let settings = inside.texts(&SETTINGS.replace("{login}", &sql::literal(&login.user))).await?;
        let encrypts = live.value("show ssl", &[]).await? == "on" || !self.spec.access.poolers.is_empty();
        Ok((
            Relay {
                encrypts,
                route,
                primary: found.primary.instance.clone(),
                socket: self.sockets(found).await?.into_iter().next(),
                login,
                admin: admin.clone(),
                may_borrow,
                settings,
                names,
            },
            lacks,
        ))
    }
}

/// Answers what the copy lacks from now on.
async fn cut_off(live: &PostgresSession, copy: &PostgresSession) -> Answer<Vec<String>> {
    let mut statements = copy.column(MAPPINGS, &[]).await?;
    let mut lacks = BTreeSet::from_iter(
        statements
            .first()
            .map(|_| "the copy has no user mappings, so its foreign tables cannot be used".to_owned()),
    );
    for [source, statement] in copy.texts(OUTWARD).await? {
        lacks.insert(format!(
            "functions of the {source} fail in the copy, because they could reach production"
        ));
        statements.push(statement);
    }
    for [index, statement] in invalid::indexes(live).await? {
        lacks.insert(format!("the index {index} is invalid; the copy has an empty one of that name"));
        statements.push(statement);
    }
    let listed = "select 'extension ' || extname from pg_extension union all select 'subscription ' || subname from pg_subscription \
                  where subdbid = (select oid from pg_database where datname = current_database())";
    let has = copy.column(listed, &[]).await?;
    lacks.extend(
        live.column(listed, &[])
            .await?
            .into_iter()
            .filter(|one| !has.contains(one))
            .map(|one| format!("the copy lacks the {one}")),
    );
    copy.run_many(&statements).await.map(|()| lacks.into_iter().collect())
}
