//! A real upgrader is killed in the middle of its migration: with the tool, or without it.

use crate::unattended::PATIENCE;
use anyhow::{Context as _, Result, ensure};
use lockkeeper_tests::{
    bed::{process::wait_for, tools::script},
    kills::{
        rollout::{apply, approve, carry_out, finish, plan, status},
        site::{KillSite, NAMES},
    },
};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::fs;

/// Takes the place of the site's migration and notes who runs it. The first run stands still before the real
/// one for as long as `standing` is there; where `half` is, it has changed the schema by then.
const TOOL: &str = r#"#!/bin/sh
root=$1
echo "$LOCKKEEPER_MEMBER" >>"$root/runs"
if mkdir "$root/first" 2>/dev/null; then
  [ ! -e "$root/half" ] || sqlite3 "$2" 'update schema_version set version = 0' || exit 1
  echo "$PPID $$" >"$root/standing.new" && mv "$root/standing.new" "$root/standing"
  while [ -e "$root/standing" ]; do sleep 0.1; done
fi
exec "$root/migrate.real" "$@"
"#;

/// A site whose first migration stands still, with one thing changed in its cluster file, and its release.
fn prepare(from: &str, to: &str) -> Result<(KillSite, String)> {
    let site = KillSite::start()?;
    let next = site.prepare_next()?;
    let file = site.path().join("cluster.toml");
    let text = fs::read_to_string(&file)?;
    ensure!(text.contains(from), "{from:?} is not in\n{text}");
    fs::write(&file, text.replace(from, to))?;
    site.group.must(&["cluster", "apply", &file.display().to_string()])?;
    fs::rename(site.path().join("migrate.sh"), site.path().join("migrate.real"))?;
    script(&site.path().join("migrate.sh"), TOOL)?;
    Ok((site, next))
}

/// The tool's runner and the tool, once that stands still.
fn standing(site: &KillSite) -> Result<Vec<Pid>> {
    let file = site.path().join("standing");
    let text = wait_for("the migration to stand still", PATIENCE, || Ok(fs::read_to_string(&file).ok()))?;
    let pid = |word: &str| -> Result<Pid> { Pid::from_raw(word.parse()?).context("a process id") };
    text.split_whitespace().map(pid).collect()
}

/// Which agent holds the grant.
fn migrating_node(site: &KillSite) -> Result<usize> {
    let grant = status(site)?["rollout"]["grant"]["main"].clone();
    NAMES.iter().position(|name| grant["member"] == *name).context("somebody holds the grant")
}

/// The rollout's only step of a kind.
fn step(site: &KillSite, action: &str) -> Result<Value> {
    let seen = status(site)?;
    let steps = seen["rollout"]["steps"].as_array().context("steps")?;
    steps.iter().find(|step| step["action"] == action).cloned().with_context(|| format!("no {action}"))
}

/// Who ran the migration, in order.
fn runs(site: &KillSite) -> Result<Vec<String>> {
    let text = fs::read_to_string(site.path().join("runs"))?;
    Ok(text.lines().map(str::to_owned).collect())
}

#[test]
fn a_half_upgraded_database_is_put_back_and_upgraded_without_a_person() -> Result<()> {
    let policy = "[policy]\non_upgrader_loss = \"restore-and-regrant\"\n";
    let (mut site, to) = prepare("[policy]\n", policy)?;
    fs::write(site.path().join("half"), "")?;
    println!("{}", plan(&site.group, &["--to", &to])?);
    approve(&site.group)?;
    apply(&site.group)?;

    let tool = standing(&site)?;
    let lost = migrating_node(&site)?;
    // The agent first: it would tell that the tool failed, and that is left to a person.
    site.group.agents[lost].end(Signal::KILL)?;
    for process in tool {
        kill_process(process, Signal::KILL)?;
    }
    // Two of three are enough for that; the lost one's own application needs its agent again.
    let next = wait_for("another member to upgrade it", PATIENCE, || {
        let rollout = status(&site)?["rollout"].clone();
        let grant = &rollout["grant"]["main"];
        let through = grant["member"] != NAMES[lost] && grant["state"] == "closed";
        ensure!(through, "{}: {grant}, {:#}", rollout["state"], rollout["why"]);
        Ok(grant["member"].as_str().map(str::to_owned))
    })?;
    let helped = finish(&mut site, &to)?;
    ensure!(helped.is_empty(), "people had to help: {helped:?}");
    let (runs, restore) = (runs(&site)?, step(&site, "restore-database")?);
    ensure!(runs == [NAMES[lost], next.as_str()], "the migration was run by {runs:?}");
    ensure!(restore["state"] == "done" && restore["attempts"] == 1, "{restore:#}");
    println!("{} was lost, {next} upgraded it after: {}", NAMES[lost], restore["text"]);
    Ok(())
}

#[test]
fn a_retry_while_the_migration_outlives_its_agent_starts_nothing_twice() -> Result<()> {
    // However slow this machine is, nobody takes the upgrader for lost while it is down.
    let (mut site, to) = prepare("lost_after = \"10s\"", "lost_after = \"5min\"")?;
    carry_out(&site, &["--to", &to])?;
    standing(&site)?;
    let at = migrating_node(&site)?;
    let upgrade = step(&site, "upgrade-database")?["id"].to_string();
    let retry = |site: &KillSite| -> Result<()> {
        let ran = site.group.run(&["retry", &upgrade])?;
        let refused = ran.code == 4 && ran.stderr.contains("[LK3012]");
        ensure!(refused, "retry ended with {}:\n{}{}", ran.code, ran.stdout, ran.stderr);
        Ok(())
    };

    site.group.agents[at].end(Signal::KILL)?;
    retry(&site)?;
    site.group.spawn(at)?;
    let socket = site.group.agents[at].socket().display().to_string();
    wait_for("its agent to be back", PATIENCE, || {
        let seen = site.group.json(&["--socket", &socket, "status", "--json"])?;
        Ok((seen["source"] == NAMES[at] && seen["stale"] == false).then_some(()))
    })?;
    retry(&site)?;

    fs::remove_file(site.path().join("standing"))?;
    let helped = finish(&mut site, &to)?;
    ensure!(helped.is_empty(), "people had to help: {helped:?}");
    let runs = runs(&site)?;
    ensure!(runs == [NAMES[at]], "the migration was run by {runs:?}");
    Ok(())
}

/// Commits its first step and ends before it would write the schema's version.
const BREAKS: &str = "#!/bin/sh\necho \"$LOCKKEEPER_MEMBER\" >>\"$1/runs\"\nsqlite3 \"$2\" 'update prices set amount = amount * 100' && exit 7\n";

#[test]
fn a_committed_first_step_is_not_made_again() -> Result<()> {
    // Whatever the plan allows without a person, it rests on an untouched database.
    let (site, to) = prepare("[policy]\n", "[policy]\non_upgrader_loss = \"regrant-if-untouched\"\n")?;
    let prices = |sql: &str| -> Result<String> {
        let live = site.path().join("db/current").display().to_string();
        let ran = std::process::Command::new("sqlite3").args([&live, sql]).output()?;
        ensure!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
        Ok(String::from_utf8_lossy(&ran.stdout).trim().to_owned())
    };
    prices("create table prices (amount int); insert into prices values (500)")?;
    script(&site.path().join("migrate.sh"), BREAKS)?;
    carry_out(&site, &["--to", &to])?;
    let halted = wait_for("the database to be judged", PATIENCE, || {
        let rollout = status(&site)?["rollout"].clone();
        let checked = rollout["state"] == "halted" && rollout["grant"]["main"]["state"] == "closed";
        Ok(checked.then_some(rollout))
    })?;
    let why = halted["why"].to_string();
    ensure!(why.contains("may be partly migrated") && why.contains("lockkeeper rollback"), "{why}");
    let upgrade = step(&site, "upgrade-database")?["id"].to_string();
    ensure!(!why.contains(&format!("retry {upgrade}")), "{why}");
    for refused in [&["retry", &upgrade][..], &["takeover", "main", "--reason", "once more"]] {
        let ran = site.group.run(refused)?;
        ensure!(
            ran.code == 4 && ran.stderr.contains("[LK3019]"),
            "{refused:?}: {}\n{}",
            ran.code,
            ran.stderr
        );
    }
    site.group.must(&["restore", "--reason", "the tool broke"])?;
    wait_for("the old state", PATIENCE, || {
        let rollout = status(&site)?["rollout"].clone();
        ensure!(rollout["state"] != "halted", "halted: {:#}", rollout["why"]);
        Ok((rollout["state"] == "restored").then_some(()))
    })?;
    ensure!(prices("select amount from prices")? == "500", "the old rows are there");
    let runs = runs(&site)?;
    ensure!(runs.len() == 1, "the migration was run by {runs:?}");
    Ok(())
}
