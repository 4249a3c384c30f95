//! An upgrade is tried beforehand: on a copy, under load, and without changing anything else.

use anyhow::{Result, ensure};
use lockkeeper_tests::bed::{
    Bed, NEW, Options,
    host::Daemon,
    kinto::Member,
    postgres::{APP, DATABASE, Postgres},
    process::wait_for,
    site::{OLA, Site},
};
use std::{fs, time::Duration};

const LOOK_WITHIN: Duration = Duration::from_secs(60);

/// What others see of the server beside rows, which its users change all the time.
pub const SERVER: &str = "
    select string_agg(line, E'\\n' order by line) from (
        select 'database ' || datname || ' ' || pg_get_userbyid(datdba) || ' ' || coalesce(datacl::text, '-')
               || ' ' || datconnlimit as line from pg_database
        union all select 'role ' || rolname || ' ' || rolcanlogin from pg_roles
        union all select 'member ' || roleid::regrole || ' ' || member::regrole from pg_auth_members
        union all select 'setting ' || setdatabase || ' ' || setrole || ' ' || setconfig::text from pg_db_role_setting) all_of_it";

/// The files of a member, without the agent's own.
fn files(member: &Member) -> Result<String> {
    let sums = "find /etc /opt /run -type f -not -path '*lockkeeper*' -not -name '*.pyc' -not -name '*.log' -exec sha256sum {} + | sort -k 2";
    member.host.run(LOOK_WITHIN, &["sh", "-c", sums])?.ok()
}

/// Some applications build indexes in the background. That says nothing about the backup or the upgrade.
fn indexes_that_are_added_meanwhile_leave_it_open(bed: &Bed, site: &Site) -> Result<()> {
    let mut added = Vec::new();
    let ran = std::thread::scope(|scope| {
        let trial =
            scope.spawn(|| site.as_person(bed, 0, OLA, &["trial", "--to", NEW, "--on", "n3", "--json"]));
        while !trial.is_finished() {
            let name = format!("later_{}", added.len());
            bed.postgres
                .ask(DATABASE, &format!("create index {name} on metadata (name); select pg_sleep(0.1)"))?;
            added.push(name);
        }
        trial.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })?;
    ensure!(ran.code == 2 && ran.stdout.contains("LK5012"), "{ran:?}");
    bed.postgres.ask(DATABASE, &format!("drop index {}", added.join(", "))).map(drop)
}

#[test]
fn an_upgrade_is_tried_on_a_copy_and_nobody_notices() -> Result<()> {
    let mut bed = Bed::start(Options { rate: 50, ..Options::default() })?;
    let mut site = Site::start(&bed, env!("CARGO_BIN_EXE_otlp-receiver"))?;
    let load = bed.start_load(50)?;
    let schema = bed.postgres.schema_version()?;
    let server = bed.postgres.ask("postgres", SERVER)?;
    let before = bed.members.iter().map(files).collect::<Result<Vec<_>>>()?;
    a_broken_configuration_fails_the_start(&bed, &site)?;
    indexes_that_are_added_meanwhile_leave_it_open(&bed, &site)?;

    let words = ["trial", "--to", NEW, "--on", "n2"];

    let ran = site.as_person(&bed, 0, OLA, &[&words[..], &["--rate", "2"]].concat())?;
    println!("{}{}", ran.stderr, ran.stdout);
    ensure!(ran.stdout.contains("at 2 MB/s"), "{}{}", ran.stdout, ran.stderr);
    ensure!(ran.code == 0, "the trial ended with {}:\n{}{}", ran.code, ran.stdout, ran.stderr);
    ensure!(ran.stdout.contains("on n2: passed") && ran.stdout.contains("schema 23 -> 26"), "{}", ran.stdout);

    let report = &site.json(&bed, 0, &["trial", "--json"])?["trials"]["main"]["report"];
    ensure!(
        report["start"] == "healthy"
            && report["changes"].as_array().is_some_and(|all| all.iter().any(|one| one["kind"] == "index")),
        "{report:#}"
    );

    // What this very data does to the migration is known before the upgrade.
    bed.postgres.break_migration(25)?;
    let broken = bed.postgres.ask("postgres", SERVER)?;
    let ran = site.as_person(&bed, 0, OLA, &words)?;
    println!("{}{}", ran.stderr, ran.stdout);
    ensure!(
        ran.code == 3 && ran.stdout.contains("FAILED"),
        "exit {}:\n{}{}",
        ran.code,
        ran.stdout,
        ran.stderr
    );
    ensure!(bed.postgres.ask("postgres", SERVER)? == broken, "the failed trial left something");

    // Of the server's disk only a person knows.
    let ran = site.as_person(&bed, 0, OLA, &[&words[..], &["--room", "1MB"]].concat())?;
    println!("{}{}", ran.stderr, ran.stdout);
    ensure!(ran.code == 2 && ran.stdout.contains("LK5013"), "{}{}", ran.stdout, ran.stderr);
    ensure!(ran.stdout.contains("not started:") && ran.stdout.contains("1 MB available"), "{}", ran.stdout);

    load.wait_acknowledged(50)?;
    load.stop()?;
    let (_, failed) = bed.requests()?;
    ensure!(failed.is_empty(), "requests failed: {failed:#?}");
    ensure!(
        bed.postgres.ask("postgres", SERVER)? == server,
        "the server has other databases, roles or settings"
    );
    ensure!(bed.postgres.schema_version()? == schema, "the live database was upgraded");
    for (member, before) in bed.members.iter().zip(before) {
        let after = files(member)?;
        let other = after.lines().find(|line| !before.lines().any(|known| known == *line));
        ensure!(other.is_none() && after == before, "{} has other files: {other:?}", member.name());
    }
    the_failure_outlives_what_its_host_knows(&bed, &mut site)?;
    bed.passed();
    Ok(())
}

/// The migration has a file of its own, so only the start can tell.
fn a_broken_configuration_fails_the_start(bed: &Bed, site: &Site) -> Result<()> {
    let edit = |how| bed.members[2].host.run(LOOK_WITHIN, &["sed", "-i", how, "/etc/kinto/kinto.ini"])?.ok();
    edit("s/kinto.core.storage/kinto.gone.storage/")?;
    let ran = site.as_person(bed, 0, OLA, &["trial", "--to", NEW, "--on", "n3", "--json"])?;
    edit("s/kinto.gone.storage/kinto.core.storage/")?;
    let report = &serde_json::from_str::<serde_json::Value>(&ran.stdout)?["trials"]["main"]["report"];

    ensure!(
        ran.code == 3
            && report["start"] == "unhealthy"
            && report["errors"].to_string().contains("kinto.gone"),
        "{ran:?}"
    );
    ensure!(site.operator(bed, &["trial", "--output"])?.contains("Traceback"));
    Ok(())
}

/// After a trial that succeeded, one that failed and one that told nothing, all on the second member.
fn the_failure_outlives_what_its_host_knows(bed: &Bed, site: &mut Site) -> Result<()> {
    wait_for("three trials in the audit", LOOK_WITHIN, || {
        let audit = site.operator(bed, &["audit", "show"])?;
        let told = |verdict: &&str| audit.matches(&format!("on n2 for ola: {verdict}")).count() == 1;
        ensure!(["succeeded", "failed", "open"].iter().all(told), "{audit}");
        Ok(Some(()))
    })?;
    site.kill_agent(1)?;
    fs::remove_file(bed.members[1].host.directory().join("lib/lockkeeper/trials.json"))?;
    site.start_agent(bed, 1)?;
    let shown = site.operator(bed, &["trial"])?;
    let earlier = shown.split_once("earlier trials that still count").map(|(_, earlier)| earlier);
    ensure!(earlier.is_some_and(|earlier| earlier.contains("on n2: FAILED")), "{shown}");
    let file = "/etc/lockkeeper/night.plan";
    wait_for("a plan", LOOK_WITHIN, || site.plan(bed, file, &[]).map(Some))?;
    site.approve(bed, file)?;
    // The trial is asked about last, so this must not be in the way.
    let _session = session_from_a_second_address(bed)?;
    let ran = site.as_person(bed, 0, OLA, &["apply", file, "--yes"])?;
    let said = ran.stdout + &ran.stderr;
    ensure!(ran.code != 0 && said.contains("was tried on a copy on n2 and failed"), "{said}");
    ensure!(site.as_person(bed, 0, OLA, &["apply", file, "--yes", "--skip", "LK8011:other"])?.code == 4);
    site.operator(bed, &["apply", file, "--yes", "--skip", "lk8011:main"])?;
    wait_for("the audit to name what was skipped", LOOK_WITHIN, || {
        Ok(site.operator(bed, &["audit", "show", "--json"])?.contains("LK8011:main").then_some(()))
    })?;
    Ok(())
}

/// The third member reaches its database from an address that no file names.
fn session_from_a_second_address(bed: &Bed) -> Result<Daemon> {
    let (host, server, second) = (&bed.members[2].host, bed.postgres.address()?, "10.77.0.77");
    let route = format!("ip address add {second}/24 dev eth0 && ip route add {server} dev eth0 src {second}");
    host.run(LOOK_WITHIN, &["sh", "-c", &route])?.ok()?;
    let url = format!("postgresql://{}:{}@{server}/{DATABASE}", APP.0, APP.1);
    let session = host.daemon("psql", &["psql", "-X", &url, "-c", "select pg_sleep(600)"])?;
    let there = format!(
        "select count(*) > 0 from pg_stat_activity where client_addr = '{second}' and application_name = 'psql'"
    );
    wait_for("its session", LOOK_WITHIN, || {
        Ok((bed.postgres.ask("postgres", &there)?.trim() == "t").then_some(()))
    })?;
    Ok(session)
}

/// Begins a trial on the second member and waits until its copy is upgraded.
fn begun(bed: &Bed, site: &Site, name: &str, more: &[&str]) -> Result<Daemon> {
    let words = [&["trial", "--to", NEW, "--on", "n2"], more].concat();
    let daemon = bed.members[0].host.daemon(name, &site.argv(OLA, &words))?;
    wait_for("the copy to be upgraded", LOOK_WITHIN, || {
        let known = &site.json(bed, 0, &["trial", "--json"])?["trials"]["main"];
        Ok((known["part"] == "upgrade-database" && known["end"].is_null()).then_some(()))
    })?;
    Ok(daemon)
}

/// Ctrl-C, too little room, and an agent that dies in the middle: the copy goes, and the next trial begins. Two at once would be in each other's way.
#[test]
fn a_trial_that_is_broken_off_leaves_nothing() -> Result<()> {
    let bed = Bed::start(Options::default())?;
    let mut site = Site::start(&bed, env!("CARGO_BIN_EXE_otlp-receiver"))?;
    let server = bed.postgres.ask("postgres", SERVER)?;
    let as_before = || {
        wait_for("the copy to be gone", LOOK_WITHIN, || {
            let now = bed.postgres.ask("postgres", SERVER)?;
            ensure!(now == server, "{now}");
            Ok(Some(()))
        })
    };
    bed.postgres.hold_migration()?;
    let first = begun(&bed, &site, "first", &[])?;
    let other = site.as_person(&bed, 0, OLA, &["trial", "--to", NEW, "--on", "n1"])?;
    ensure!(other.code == 2 && other.stdout.contains("another host"), "{}{}", other.stdout, other.stderr);
    first.signal("INT")?;
    first.wait(LOOK_WITHIN)?;
    as_before()?;
    let told = site.json(&bed, 0, &["trial", "--json"])?;
    ensure!(told["trials"]["main"]["end"]["verdict"] == "open", "{told:#}");

    // Users write so much to the server's log that the room is gone.
    let full = begun(&bed, &site, "full", &["--room", "100MB"])?;
    bed.postgres.ask("postgres", "select pg_logical_emit_message(true, 'users', repeat('x', 100000000))")?;
    full.wait(LOOK_WITHIN)?;
    let end = &site.json(&bed, 0, &["trial", "--json"])?["trials"]["main"]["end"];
    ensure!(end["verdict"] == "open" && end["told"].to_string().contains("100 MB available"), "{end:#}");
    as_before()?;

    let _second = begun(&bed, &site, "second", &[])?;
    site.kill_agent(1)?;
    site.start_agent(&bed, 1)?;
    as_before()?;
    // Not the one before it, which whoever follows this one would take for its result.
    wait_for("the trial's end", LOOK_WITHIN, || {
        let end = &site.json(&bed, 0, &["trial", "--on", "n2", "--json"])?["trials"]["main"]["end"];
        ensure!(end["told"] == "its agent exited", "{end:#}");
        Ok(Some(()))
    })?;
    bed.postgres.release_migration()?;
    the_live_server_gets_no_database_beside_a_trial_server(&bed, &site)?;
    site.stop_agents()?;
    bed.passed();
    Ok(())
}

/// The vendor's tool is set up for the live server all the same. An unreachable trial server does not count against the upgrade.
fn the_live_server_gets_no_database_beside_a_trial_server(bed: &Bed, site: &Site) -> Result<()> {
    let (there, file) = bed.start_trial_server(bed.path(), None)?;
    site.put_cluster(bed, &file)?;
    let (before, schema) = (there.ask("postgres", SERVER)?, bed.postgres.schema_version()?);
    let made = |server: &Postgres| -> Result<usize> {
        let log = fs::read_to_string(server.host.directory().join("log/postgresql/postgresql.csv"))?;
        Ok(log.matches("statement: create database").count())
    };
    let made_before = made(&bed.postgres)?;
    let words = ["trial", "--to", NEW, "--on", "n2"];
    let ran = site.as_person(bed, 0, OLA, &words)?;
    let told =
        ["schema 23 -> 26", "trial server 10.77.0.29:5432"].iter().all(|words| ran.stdout.contains(words));
    ensure!(ran.code == 0 && told, "exit {}:\n{}{}", ran.code, ran.stdout, ran.stderr);
    ensure!(made(&there)? > 0 && made(&bed.postgres)? == made_before, "the live server made a database");
    ensure!(there.ask("postgres", SERVER)? == before, "something is left on the trial server");
    ensure!(bed.postgres.schema_version()? == schema, "the live database was upgraded");
    there.hold_migration()?;
    let held = begun(bed, site, "held", &[])?;
    let migrates = "select count(*) from pg_stat_activity where wait_event = 'PgSleep'";
    wait_for("the migration", LOOK_WITHIN, || {
        Ok((there.ask("postgres", migrates)?.trim() == "1").then_some(()))
    })?;
    let _host = there.stop()?;
    held.wait(LOOK_WITHIN)?;
    let end = &site.json(bed, 0, &["trial", "--json"])?["trials"]["main"]["end"];
    // Either the tool notices first, or who watches the server's room.
    let noticed = ["LK5240", "LK5013"].iter().any(|code| end["told"].to_string().contains(code));
    ensure!(end["verdict"] == "open" && noticed, "{end:#}");
    let ran = site.as_person(bed, 0, OLA, &words)?;
    ensure!(
        ran.code == 2 && ran.stdout.contains("LK5240"),
        "exit {}:\n{}{}",
        ran.code,
        ran.stdout,
        ran.stderr
    );
    Ok(())
}
