//! A rollout in a real browser: `tests/system/scripts/console.py` clicks, real agents do.

use anyhow::{Context as _, Result, ensure};
use lockkeeper_tests::{
    bed::{
        process::{run, wait_for},
        tools::{browser, path, script, scripts, shots},
    },
    kills::{
        rollout::{finish, plan, status},
        site::{KillSite, NAMES},
    },
    loopback::CLUSTER,
};
use serde_json::{Value, json};
use std::{collections::BTreeMap, fs, thread, time::Duration};

/// Everything that is looked at, on a machine that builds beside us.
const ROLLOUT_WITHIN: Duration = Duration::from_secs(300);
/// For agents to announce what they know, so that the group may use it.
const KNOWN_WITHIN: Duration = Duration::from_secs(60);
/// A stage as somebody may name it in a profile.
const NAME: &str = "<script>alert('stage')</script> & up";
/// A reason as somebody may type it.
const TYPED: &str = "He said \"stop\"\n  <img src=x onerror=alert('reason')>\n& went";
/// The migration, which waits for as long as `hold` is there.
const HELD: &str =
    "#!/bin/sh\nwhile [ -e \"$1/hold\" ]; do sleep 0.1; done\nexec \"$1/migrate.real\" \"$@\"\n";

#[test]
fn people_follow_a_rollout_and_decide_in_a_browser() -> Result<()> {
    let mut site = KillSite::start()?;
    let (holds, went_on) = (site.path().join("hold"), site.path().join("went_on"));
    fs::rename(site.path().join("migrate.sh"), site.path().join("migrate.real"))?;
    script(&site.path().join("migrate.sh"), HELD)?;
    fs::write(&holds, "")?;
    let to = site.prepare_next()?;
    let receivers = site.group.addresses(2)?;
    reword(&site, &receivers[0], &receivers[1])?;
    plan(&site.group, &["--to", &to])?;
    // A name as somebody may give a file.
    let file = site.path().join("<b>night<b>.plan");
    fs::rename(site.path().join("night.plan"), &file)?;

    let led = status(&site)?["leader"].as_str().context("somebody leads")?.to_owned();
    let at = NAMES.iter().position(|name| *name == led).context("a member leads")?;
    let (leader, other) = (site.group.agents[at].address.clone(), (at + 1) % NAMES.len());
    let links = BTreeMap::from([
        ("rita", link(&site, "rita", Some("approver"), &leader)?),
        ("olga", link(&site, "olga", Some("operator"), &leader)?),
        ("vera", link(&site, "vera", Some("viewer"), &leader)?),
        // Of the admin, for a shared screen.
        ("phone", link(&site, "admin", None, &site.group.agents[other].address)?),
    ]);
    let mut agents = BTreeMap::new();
    for agent in &site.group.agents {
        agents.insert(agent.address.clone(), agent.pid()?.as_raw_nonzero().get());
    }
    let scenario = json!({
        "plan": file, "links": links, "agents": agents, "leader": leader, "led": led, "shots": shots()?,
        "typed": TYPED, "name": NAME, "holds": holds, "went_on": went_on, "mail": receivers[0], "chat": receivers[1],
        "program": site.group.binary, "context": site.group.context(),
    });
    let words = [
        path(&browser()?)?.to_owned(),
        path(&scripts().join("console.py"))?.to_owned(),
        scenario.to_string(),
    ];
    let people = thread::spawn(move || {
        run(ROLLOUT_WITHIN, &words.each_ref().map(String::as_str)).and_then(|ran| ran.ok())
    });
    wait_for("people to go home", ROLLOUT_WITHIN, || {
        // As a supervisor does, but not before everybody has seen how it is without the leader.
        if went_on.exists() && site.group.agents[at].has_ended()? {
            site.group.spawn(at)?;
        }
        Ok(people.is_finished().then_some(()))
    })?;
    let told = people.join().map_err(|_| anyhow::anyhow!("the browser's thread broke"))??;
    println!("{told}");
    let told: Value = serde_json::from_str(&told)?;
    let late = told["late_ms"]["median"].as_u64().context("lateness was measured")?;
    ensure!(late < 1_000, "an event was seen {late} ms after its entry");
    let mail = told["mails"][0].to_string();
    ensure!(mail.contains("loopback: completed, 1.0 → 2.0") && mail.contains("https://127.0.0.1:"), "{mail}");
    ensure!(told["chats"][0]["blocks"][0]["type"] == "header", "{:#}", told["chats"]);

    finish(&mut site, &to)?;
    let id = status(&site)?["rollout"]["id"].to_string();
    let file = site.path().join("report.html");
    site.group.must(&["history", "--report", &id, "-o", &file.display().to_string()])?;
    let mode = std::os::unix::fs::MetadataExt::mode(&std::fs::metadata(&file)?);
    ensure!(mode & 0o777 == 0o600, "a report holds what commands printed, and has mode {mode:o}");
    let report = std::fs::read_to_string(file)?;
    for part in [
        "CHG-4711",
        "rita",
        "He said &quot;stop&quot;\n  &lt;img src=x onerror=alert(&#39;reason&#39;)&gt;\n&amp; went",
    ] {
        ensure!(report.contains(part), "{part:?} is not in the report");
    }
    Ok(())
}

/// `tests/system/scripts/console_proxy.py` is the people and the proxies; this is the supervisor of the agents that it kills.
#[test]
fn behind_nginx_people_approve_retry_and_roll_back() -> Result<()> {
    let mut site = KillSite::start()?;
    site.prepare_next()?;
    let agents: BTreeMap<_, _> =
        site.group.agents.iter().map(|agent| (agent.name.clone(), agent.address.clone())).collect();
    let setup = json!({
        "root": site.path(), "program": site.group.binary, "context": site.group.context(), "agents": agents,
        "proxies": site.group.addresses(2)?, "shots": shots()?,
    });
    let words = [
        path(&browser()?)?.to_owned(),
        path(&scripts().join("console_proxy.py"))?.to_owned(),
        setup.to_string(),
    ];
    let write_pid = |site: &KillSite, at: usize| -> Result<()> {
        Ok(fs::write(
            site.path().join(NAMES[at]).join("pid"),
            site.group.agents[at].pid()?.as_raw_nonzero().to_string(),
        )?)
    };
    (0..NAMES.len()).try_for_each(|at| write_pid(&site, at))?;
    let within = 2 * ROLLOUT_WITHIN;
    let people =
        thread::spawn(move || run(within, &words.each_ref().map(String::as_str)).and_then(|ran| ran.ok()));
    wait_for("the browser to finish", within, || {
        for at in 0..NAMES.len() {
            if !site.path().join("keep-down").exists() && site.group.agents[at].has_ended()? {
                site.group.spawn(at)?;
                write_pid(&site, at)?;
            }
        }
        Ok(people.is_finished().then_some(()))
    })?;
    println!("{}", people.join().map_err(|_| anyhow::anyhow!("the browser's thread broke"))??);
    // Schema and releases are those of version 1 again.
    site.verify()
}

/// Somebody else than who starts it has to approve, a stage has a name of its own, and who is away is told of the end.
fn reword(site: &KillSite, mail: &str, chat: &str) -> Result<()> {
    let named = |text: &str, from: &str, to: &str| -> Result<String> {
        ensure!(text.contains(from), "{from:?} is not in\n{text}");
        Ok(text.replacen(from, to, 1))
    };
    let generic = site.group.must(&["profile", "show", "generic"])?.stdout;
    let profile = named(&generic, "profile  = \"generic\"", "profile  = \"ours\"")?;
    let stage = format!("name = {}", toml::Value::String(NAME.to_owned()));
    let profile = named(&profile, "name   = \"upgrade\"", &stage)?;
    let (cluster, ours) = (site.path().join("cluster.toml"), site.path().join("ours.toml"));
    let text = named(&fs::read_to_string(&cluster)?, "profile = \"generic\"", "profile = \"ours\"")?;
    let text = named(&text, "four_eyes  = false\napprovals  = 0", "four_eyes  = true\napprovals  = 1")?;
    // The killed leader has steps to do, and is started again only after people's clicks.
    let text = named(&text, "lost_after = \"10s\"", "lost_after = \"5min\"")?;
    let notify = format!(
        "[[notify]]\non = [\"done\"]\nmail = [\"ada@example.com\"]\nfrom = \"lk@example.com\"\nserver = \"{mail}\"\n\
         [[notify]]\non = [\"done\"]\nwebhook = \"http://{chat}/\"\nformat = \"slack\"\n"
    );
    fs::write(&ours, profile)?;
    fs::write(&cluster, text + &notify)?;
    let (cluster, ours) = (cluster.display().to_string(), ours.display().to_string());
    wait_for("the cluster file to be taken", KNOWN_WITHIN, || {
        site.group.must(&["cluster", "apply", &cluster, "--profile", &ours]).map(Some)
    })?;
    Ok(())
}

/// What `lockkeeper console` prints for this agent, to a person of this role; without one to the admin, to be shown to others.
fn link(site: &KillSite, who: &str, role: Option<&str>, agent: &str) -> Result<String> {
    let told = match role {
        Some(role) => {
            let home = site.path().join(who).display().to_string();
            site.group.must(&["operator", "create", who, "--role", role, "-o", &home])?;
            site.group.json(&["--context", &format!("{home}/{CLUSTER}.toml"), "console", "--json"])?
        }
        None => site.group.json(&["console", "--role", "viewer", "--json"])?,
    };
    let links = told["links"].as_array().context("links")?;
    let link = links.iter().filter_map(Value::as_str).find(|link| link.contains(agent));
    link.map(str::to_owned).with_context(|| format!("no link to {agent}: {told:#}"))
}
