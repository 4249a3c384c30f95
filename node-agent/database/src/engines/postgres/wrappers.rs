//! Keeps the administrator's rights from the application's functions while a dump is restored.
//!
//! Only the administrator can restore everything, and `pg_hba.conf` admits nobody else to a copy. So each function that the restore can run is
//! replaced for that time by a SECURITY DEFINER wrapper. It calls the original as the function's owner, keeps the result, and rolls back all
//! else: otherwise the original could alter its wrapper, or leave a trigger or cursor that runs at the administrator's commit.
//!
//! The server's own functions cannot be wrapped. Only a check constraint can call those that do harm, so such constraints are refused.

use super::{catalog::own, session::PostgresSession, sql};
use crate::{Answer, DatabaseCode, trial::random};

/// Each original moves to a schema of its own, whose comment keeps its definition. The server does that by itself, because a definition need
/// not be valid UTF-8. The wrapper is immutable even if the original is not: an index may rely on the original being inlined.
const WRAP: &str = "
do $do$
declare f record; hidden text; called text; body text; done integer := 0;
begin
    for f in
        select p.oid, p.proname, p.prorettype, pg_get_functiondef(p.oid) as definition, format('%I.%I', n.nspname, p.proname) as name,
               case when t.typtype = 'b' and t.typnamespace = 'pg_catalog'::regnamespace then format('pg_catalog.%I', t.typname) end as plain,
               a.arguments, a.outputs, a.aliases, a.assignments
        from pg_proc p join pg_namespace n on n.oid = p.pronamespace join pg_type t on t.oid = p.prorettype
             join pg_language l on l.oid = p.prolang join pg_roles r on r.oid = p.proowner,
             lateral (select string_agg(concat(case mode when 'v' then 'variadic ' end, '$', place), ', ' order by place)
                                 filter (where mode <> 'o') as arguments,
                             count(*) filter (where mode in ('o', 'b')) as outputs,
                             string_agg('c' || place, ', ' order by place) filter (where mode in ('o', 'b')) as aliases,
                             string_agg(format('$%s := lk_result.c%1$s;', place), ' ') filter (where mode in ('o', 'b')) as assignments
                      from unnest(coalesce(p.proargmodes::text[], array_fill('i'::text, array[p.pronargs::integer])))
                           with ordinality as each (mode, place)) a
        where p.prokind = 'f' and not p.proretset and t.typname not in ('trigger', 'event_trigger') and l.lanname not in ('c', 'internal')
          and not r.rolsuper and r.rolname <> current_user and pg_has_role(r.oid, 'usage') and {own}
          and to_regnamespace({prefix} || p.oid) is null
          and ({all} or p.provolatile = 'i' or exists (select from pg_depend d where d.refclassid = 'pg_proc'::regclass and d.refobjid = p.oid
               and d.classid in ('pg_constraint'::regclass, 'pg_operator'::regclass, 'pg_cast'::regclass)))
        order by p.oid
    loop
        hidden := {prefix} || f.oid;
        execute format('create schema %1$I; grant usage on schema %1$I to public; comment on schema %1$I is %2$L', hidden, f.definition);
        execute format('create function %I.%I', hidden, f.proname) || substr(f.definition, length('CREATE OR REPLACE FUNCTION ' || f.name) + 1);
        execute format('alter function %1$I.%2$I security invoker; grant execute on function %1$I.%2$I to public', hidden, f.proname);
        called := format('%I.%I(%s)', hidden, f.proname, f.arguments);
        body := format($body$declare lk_result %s;
            begin begin %s; raise sqlstate 'LK000'; exception when sqlstate 'LK000' then null; end; %s end$body$,
            case when f.outputs = 0 and f.plain is not null then f.plain else 'record' end,
            case when f.outputs > 1 then format('select * into lk_result from %s lk_row (%s)', called, f.aliases)
                 when f.outputs = 0 and f.plain is not null then 'lk_result := ' || called
                 else format('select %s as %s into lk_result', called, coalesce(f.aliases, 'c1')) end,
            case when f.outputs > 0 then f.assignments when f.prorettype = 'void'::regtype then ''
                 when f.plain is not null then 'return lk_result;' else 'return lk_result.c1;' end);
        execute format('create or replace function %s(%s) returns %s language plpgsql immutable security definer as %L',
                       f.name, pg_get_function_arguments(f.oid), pg_get_function_result(f.oid), body);
        done := done + 1;
        if done % 100 = 0 then commit; end if;
    end loop;
end $do$";

/// A definition may hold a literal of a domain, so the functions that domains call are put back last.
const UNWRAP: &str = "
do $do$
declare s record; done integer := 0;
begin
    for s in
        select n.nspname, obj_description(n.oid, 'pg_namespace') as definition from pg_namespace n
        where starts_with(n.nspname::text, {prefix})
        order by n.nspname::text in (select {prefix} || d.refobjid from pg_depend d
                                     left join pg_constraint k on d.classid = 'pg_constraint'::regclass and k.oid = d.objid
                                     where d.refclassid = 'pg_proc'::regclass
                                       and (k.contypid <> 0 or d.classid = 'pg_operator'::regclass)), n.oid desc
    loop
        execute s.definition;
        execute format('drop schema %I cascade', s.nspname);
        done := done + 1;
        if done % 100 = 0 then commit; end if;
    end loop;
end $do$";

/// Functions of the server or of an extension that act with their caller's rights: those that may have effects, except a few that
/// constraints do use, and those that read any table.
const PRIVILEGED: &str = "
    select p.oid, p.proname from pg_proc p join pg_language l on l.oid = p.prolang
    where (l.lanname in ('c', 'internal') or p.pronamespace = 'pg_catalog'::regnamespace or not {own})
      and (p.provolatile = 'v' or p.proname ~ '^(table|schema|database)_to_xml')
      and p.proname !~ '^(clock_timestamp|timeofday|random|random_normal|gen_random_uuid|uuidv[47]|uuid_generate_v.*|currval|lastval|pg_sleep)$'";

/// Check constraints that call one of them, and operators by which they could.
const CALLERS: &str = "
    with privileged as ({privileged})
    select format('check %I of %s calls %s', k.conname,
                  case when k.conrelid <> 0 then k.conrelid::regclass::text else k.contypid::regtype::text end, p.proname)
    from pg_constraint k, regexp_matches(k.conbin::text, ':(?:op)?funcid ([0-9]+)', 'g') called, privileged p
    where k.contype = 'c' and p.oid = called[1]::oid and {of_application}
    union
    select format('operator %s calls %s', o.oid::regoperator, p.proname) from pg_operator o join privileged p on p.oid = o.oprcode::oid
    where o.oid >= 16384 and {own_operator} order by 1 limit 6";

fn privileged() -> String {
    PRIVILEGED.replace("not {own}", &format!("not ({})", own("pg_proc", "p.oid")))
}

fn refusal(callers: &[String]) -> Answer<()> {
    if callers.is_empty() {
        return Ok(());
    }
    Err(DatabaseCode::Unsupported.refuse(format!(
        "no dump of it is restored: {}, which a restore would run with the administrator's rights. Move the call into a function of \
         the application, or let the server copy the files: backup_method = \"copy\"",
        callers.join(", ")
    )))
}

/// Refuses the session's database if restoring it would run a function of the server for the application.
pub(super) async fn no_privileged_calls(session: &PostgresSession) -> Answer<()> {
    let of_application = format!("{} and {}", own("pg_class", "k.conrelid"), own("pg_type", "k.contypid"));
    let query = CALLERS
        .replace("{privileged}", &privileged())
        .replace("{of_application}", &of_application)
        .replace("{own_operator}", &own("pg_operator", "o.oid"));
    refusal(&session.column(&query, &[]).await?)
}

/// The same for the `script` of constraints that the session's database does not have yet.
pub(super) async fn no_privileged_calls_in(session: &PostgresSession, script: &str) -> Answer<()> {
    // Every script begins with this.
    let script = script.replacen("SELECT pg_catalog.set_config('search_path', '', false);", "", 1);
    let query = format!("select distinct quote_ident(proname) from ({}) privileged", privileged());
    let mut names = session.column(&query, &[]).await?;
    names.retain(|name| {
        let is_whole = |(at, _)| !script[..at].ends_with(|c: char| c.is_alphanumeric() || c == '_');
        script.match_indices(&format!("{name}(")).any(is_whole)
    });
    refusal(&names.iter().map(|name| format!("a check calls {name}")).collect::<Vec<_>>())
}

/// The wrappers in one copy.
pub(super) struct Wrappers<'s> {
    copy: &'s PostgresSession,
    /// Begins the names of the originals' schemas. A dump cannot guess it.
    prefix: String,
    /// Whether the database lacks the wrappers' language otherwise.
    lends_language: bool,
}

impl<'s> Wrappers<'s> {
    /// For the session's database, which is still empty.
    pub async fn begin(copy: &'s PostgresSession) -> Answer<Self> {
        copy.without_event_triggers().await?;
        copy.run("set check_function_bodies = off; set client_min_messages = warning").await?;
        Ok(Self { copy, prefix: sql::literal(&format!("lk_original_{}_", random(8))), lends_language: false })
    }

    /// Wraps what is there by now: immutable functions and those of constraints, operators and casts, or `all` that return one value.
    pub async fn wrap(&mut self, all: bool) -> Answer<()> {
        if self
            .copy
            .column("select lanname::text from pg_language where lanname = 'plpgsql'", &[])
            .await?
            .is_empty()
        {
            self.copy.run("create extension plpgsql").await?;
            self.lends_language = true;
        }
        let wrap = WRAP.replace("{prefix}", &self.prefix).replace("{all}", &all.to_string());
        self.copy.run(&wrap.replace("{own}", &own("pg_proc", "p.oid"))).await
    }

    /// Makes every function what the dump says.
    pub async fn remove(self) -> Answer<()> {
        self.copy.run(&UNWRAP.replace("{prefix}", &self.prefix)).await?;
        if self.lends_language { self.copy.run("drop extension plpgsql").await } else { Ok(()) }
    }
}
