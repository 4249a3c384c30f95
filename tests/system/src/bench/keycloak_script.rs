//! The steps of Keycloak's outage as an administrator would script them: no log, no journal, no tokens, and no way on after a crash.

use crate::{
    bed::{haproxy::Admin, host::Host},
    keycloak::{CONTROL, DATABASE, Keycloak, NEW},
};
use anyhow::{Context as _, Result, ensure};
use std::time::{Duration, Instant};

const WITHIN: Duration = Duration::from_secs(1800);
const DUMP: &str = "/var/lib/postgresql/by-hand.dump";
const READY: &str = "curl -sf -o /dev/null http://127.0.0.1:9000/health/ready";
const SERVES: &str = "curl -sf -o /dev/null http://127.0.0.1:8080/realms/master";

/// A digest of every table's rows.
const ROWS: &str = "select md5(string_agg(query_to_xml(
    format('select count(*), sum(hashtextextended(t::text, 0)::numeric) from %I t', tablename), false, false, '')::text,
    '' order by tablename)) from pg_tables where schemaname = 'public'";

/// When each part of the outage ended, from its begin. The parts are those of the rollout, in its order.
pub fn ends() -> Result<Vec<Duration>> {
    let bed = Keycloak::start()?;
    let first = bed.members.first().context("it has members")?;
    let sql = |statement: &str| bed.postgres.ask("postgres", statement).map(drop);
    let parts: [&dyn Fn() -> Result<()>; 10] = [
        &|| drain_and_stop(&bed),
        &|| prove_quiet(&bed),
        &|| sql(&format!("alter role {DATABASE} nologin")).and_then(|()| prove_quiet(&bed)),
        &|| shell(&bed.postgres.host, &format!("pg_dump -U postgres -Fc -Z1 -f {DUMP} {DATABASE}")),
        &|| test_the_dump(&bed),
        &|| {
            sql(&format!(
                "create role upgrader login password 'by-hand' in role {DATABASE}; alter role upgrader set role {DATABASE}"
            ))
        },
        &|| {
            let start = format!("KC_DB_USERNAME=upgrader KC_DB_PASSWORD=by-hand {CONTROL} start keycloak");
            let polls = format!("until {READY}; do sleep 0.1; done");
            shell(first, &format!("ln -sfn {NEW} /opt/keycloak/current; {start}; {polls}"))
        },
        &|| sql(&format!("alter role {DATABASE} login")),
        &|| shell(first, &format!("{READY}; {SERVES}")),
        &|| bed.haproxy.set(first.name(), Admin::Ready),
    ];
    let begun = Instant::now();
    let ends = parts.iter().map(|part| part().map(|()| begun.elapsed())).collect::<Result<_>>()?;
    let version = "select version from migration_model order by update_time desc limit 1";
    ensure!(bed.postgres.ask(DATABASE, version)?.trim() == NEW, "the script has not migrated the database");
    bed.passed();
    Ok(ends)
}

fn shell(host: &Host, lines: &str) -> Result<()> {
    host.run(WITHIN, &["sh", "-ec", lines])?.ok().map(drop)
}

fn drain_and_stop(bed: &Keycloak) -> Result<()> {
    bed.members.iter().try_for_each(|host| bed.haproxy.set(host.name(), Admin::Maint))?;
    let stops = bed.members.iter().map(|host| host.daemon("stop", &[CONTROL, "stop", "keycloak"]));
    stops.collect::<Result<Vec<_>>>()?.into_iter().try_for_each(|stop| stop.wait(WITHIN).map(drop))
}

fn prove_quiet(bed: &Keycloak) -> Result<()> {
    let reading = format!(
        "do $$ begin
           assert not exists (select from pg_stat_activity where datname = '{DATABASE}' and backend_type = 'client backend');
         end $$"
    );
    bed.postgres.ask("postgres", &reading).map(drop)
}

fn test_the_dump(bed: &Keycloak) -> Result<()> {
    let restore = format!("createdb -U postgres beside; pg_restore -U postgres -j2 -d beside {DUMP}");
    shell(&bed.postgres.host, &restore)?;
    ensure!(
        bed.postgres.ask("beside", ROWS)? == bed.postgres.ask(DATABASE, ROWS)?,
        "the dump has other rows"
    );
    bed.postgres.ask("postgres", "drop database beside").map(drop)
}
