//! The clone drill: a member's disk is copied and booted while production is up and reachable. It gives no
//! vote, starts nothing, and what it sends is counted where it would arrive.
//!
//! And what is no clone: a group that moved as a whole.

use anyhow::{Context as _, Result, ensure};
use lockkeeper_tests::{
    bed::{arrivals::Arrived, host::Daemon, process::wait_for},
    clone_bed::{CloneBed, DATABASE, DESK, Kept, Signs},
};
use std::time::Duration;

const SOON: Duration = Duration::from_secs(120);

/// Nothing was voted, nothing was started, production goes on as one group.
fn harmless(bed: &CloneBed) -> Result<()> {
    let changed = bed.changed()?;
    ensure!(changed.is_empty(), "the copy changed {changed:?}");
    for name in ["n1", "n2", "n3", "db"] {
        ensure!(bed.arrived(name)?.others == 0, "{name} got {:?} of the copy", bed.arrived(name)?);
    }
    bed.must("n1", &["status", "--linearizable"]).map(drop)
}

/// Whether the application of a host starts behind the boot guard, and what the guard says.
fn boots(bed: &CloneBed, name: &str) -> Result<(bool, String)> {
    let ran = bed.run(name, &["agent", "guard", "--", "touch", "/opt/started"])?;
    // Taken away, so that the next boot tells of itself.
    Ok((std::fs::remove_file(bed.host(name).directory().join("opt/started")).is_ok(), ran.stderr))
}

/// A route that takes away what every proof must reach: the agent of the copy proves again by itself, that fails, and the
/// application is refused until the route is gone.
fn a_route_unproves(bed: &CloneBed) -> Result<()> {
    let (desk, _) = DESK.split_once(':').context("an address with a port")?;
    let route = |what: &str| bed.host("copy").run(SOON, &["ip", "route", what, "prohibit", desk])?.ok();
    route("add")?;
    wait_for("the old proof to count no more", SOON, || Ok(bed.proven("copy")?.is_none().then_some(())))?;
    let (started, said) = boots(bed, "copy")?;
    ensure!(!started && said.contains("refused[LK7412]"), "its application without a proof: {said}");
    route("del")?;
    wait_for("a proof without the route", SOON, || bed.proven("copy"))?;
    let (started, said) = boots(bed, "copy")?;
    ensure!(started && said.contains("warning[LK7413]"), "its application with a new proof: {said}");
    Ok(())
}

/// `check` asks every member's firewall whether it would take an isolation, and puts none in force.
fn could_be_isolated(bed: &CloneBed) -> Result<()> {
    let ran = bed.run("n1", &["check", "--json"])?;
    let checked: serde_json::Value = serde_json::from_str(&ran.stdout).context(ran.stderr)?;
    let findings = checked["findings"].as_array().context("findings")?;
    let isolation = findings.iter().find(|finding| finding["subject"] == "isolation");
    let isolation = isolation.with_context(|| format!("nobody tried it: {checked}"))?;
    let text = isolation["text"].as_str().unwrap_or_default();
    ensure!(isolation["verdict"] == "good" && text.contains("succeeded on 3 of 3 agents"), "{isolation}");
    for name in ["n1", "n2", "n3"] {
        let tables = bed.host(name).run(SOON, &["nft", "list", "tables"])?.ok()?;
        ensure!(!tables.contains("lockkeeper_isolation"), "{name} was isolated by a check: {tables}");
    }
    Ok(())
}

#[test]
fn a_copy_under_another_hypervisor_id_sends_nothing_at_all() -> Result<()> {
    let mut bed = CloneBed::start(Signs::Hypervisor)?;
    bed.copy("n2", Kept::Nothing)?;
    ensure!(bed.reaches("copy", DATABASE)?, "before its agent boots the copy reaches production");
    ensure!(bed.arrived("db")?.others > 0, "and the counter on the production side sees it");
    let held = bed.connected("copy", DATABASE)?;
    wait_for("the first connection to have said its last word", SOON, || {
        let open = bed.host("copy").run(SOON, &["ss", "-Htn", "dst", DATABASE])?.ok()?;
        Ok((open.lines().count() == 1).then_some(()))
    })?;
    bed.count("db")?;

    let (started, said) = boots(&bed, "copy")?;
    ensure!(!started && said.contains("refused[LK7412]"), "its application: {said}");
    bed.start_agent("copy")?;
    let said = bed.quarantined("copy", "LK6207")?;
    ensure!(said.contains("SMBIOS UUID differs"), "{said}");
    ensure!(held.wait(SOON)? != 0, "the connection that it had to production was not cut");
    harmless(&bed)?;
    for name in ["n1", "n2", "n3"] {
        ensure!(bed.arrived(name)? == Arrived::default(), "{name}: {:?}", bed.arrived(name)?);
    }

    // Its agent proves the isolation, and again when there is another address; its timer takes a minute.
    let proven = wait_for("a proof", SOON, || bed.proven("copy"))?;
    let (started, said) = boots(&bed, "copy")?;
    ensure!(!started && said.contains("refused[LK7412]"), "a copy that nobody wants: {said}");
    ensure!(said.contains("lockkeeper isolate n2 --reason"), "how it may run is not told: {said}");
    let table = || {
        bed.host("copy")
            .run(SOON, &["nft", "-a", "-s", "list", "table", "inet", "lockkeeper_isolation"])?
            .ok()
    };
    let before = table()?;
    bed.must("copy", &["isolate", "n2", "--reason", "a rehearsal"])?;
    ensure!(table()? == before, "rules that were whole have other handles, and their counter began anew");
    let (started, said) = boots(&bed, "copy")?;
    ensure!(started && said.contains("warning[LK7413]"), "an isolated copy that somebody wants: {said}");
    bed.host("copy").run(SOON, &["ip", "address", "add", "10.78.0.40/24", "dev", "eth0"])?.ok()?;
    let again = wait_for("a newer proof", SOON, || Ok(bed.proven("copy")?.filter(|at| *at > proven)))?;
    ensure!(again - proven < 60_000, "it waited for the timer: {} ms", again - proven);
    a_route_unproves(&bed)?;

    let proof = bed.must("copy", &["isolation", "verify", "n2", "--json"])?.stdout;
    let proof: serde_json::Value = serde_json::from_str(&proof)?;
    ensure!(
        proof["refused"].as_array().map(Vec::len) == Some(3),
        "the database and both peers were tried: {proof}"
    );
    ensure!(proof["reached"][0]["target"] == DESK, "{proof}");
    ensure!(!bed.reaches("copy", DATABASE)? && bed.reaches("copy", DESK)?);
    harmless(&bed)?;

    // A hole is closed again by the agent, which looks every few seconds, and while it is open the proof fails.
    bed.signal_agent("copy", "STOP")?;
    bed.host("copy")
        .run(SOON, &["nft", "add", "rule", "inet", "lockkeeper_isolation", "output", "accept"])?
        .ok()?;
    let ran = bed.run("copy", &["isolation", "verify", "n2"])?;
    ensure!(ran.code == 1 && ran.stderr.contains("LK5602"), "{}{}", ran.stdout, ran.stderr);
    bed.signal_agent("copy", "CONT")?;
    wait_for("the agent to close the hole and to prove that", SOON, || bed.proven("copy"))?;
    bed.must("copy", &["isolation", "verify", "n2"])?;

    let ran = bed.run("copy", &["isolation", "lift", "n2", "--reference", "CHG-1"])?;
    ensure!(ran.code == 3 && ran.stderr.contains("LK7022"), "{}{}", ran.stdout, ran.stderr);
    let ran = bed.run("copy", &["isolate", "n1"])?;
    ensure!(ran.code == 1 && ran.stderr.contains("LK7021"), "nobody cuts off the wrong one: {}", ran.stderr);
    harmless(&bed)
}

#[test]
fn a_copy_with_another_card_only_asks_the_agents_and_stands() -> Result<()> {
    let mut bed = CloneBed::start(Signs::CardOnly)?;
    bed.copy("n2", Kept::Nothing)?;
    bed.start_agent("copy")?;
    bed.quarantined("copy", "LK6212")?;
    wait_for("a peer says that the original lives", SOON, || {
        Ok(bed.data("copy").join("quarantine").exists().then_some(()))
    })?;
    ensure!(bed.arrived("n1")?.agents + bed.arrived("n3")?.agents > 0, "its peers were asked");
    harmless(&bed)?;

    // It is not forgotten when the original dies.
    bed.kill_agent("copy")?;
    bed.kill_agent("n2")?;
    bed.start_agent("copy")?;
    bed.quarantined("copy", "LK6215")?;
    harmless(&bed)?;

    // The original is not harmed by it: it is back in its group. Its own card may change: its peers know that nobody
    // else has its name.
    std::fs::write(
        bed.host("n2").directory().join("opt/machine/sys/class/net/eth0/address"),
        "02:00:00:00:00:77\n",
    )?;
    bed.start_agent("n2")?;
    bed.answers("n2")?;
    harmless(&bed)
}

/// Production as it is in most places: PostgreSQL, and an application that its own commands work.
const SITE: &str = r#"cluster = "library"
profile = "generic"

[members.n1]
address = "10.77.0.11:7440"
[members.n2]
address = "10.77.0.12:7440"
[members.n3]
address = "10.77.0.13:7440"

[databases.main]
engine    = "postgres"
instances = ["10.77.0.20:5432"]
name      = "library"
admin     = { user = "lockkeeper", password = "file:/etc/lockkeeper/pg" }
owner     = "library"
door      = "login"
backups   = "/opt/backups"

[parameters]
release = { directory = "/opt/app" }
version = { file = "{release.link}/VERSION" }
schema  = { query = "select version from schema_version", after = "2" }
service = { kind = "command", start = ["/bin/touch", "/opt/runs"], stop = ["/bin/rm", "/opt/runs"], status = ["/opt/app/status"] }
upgrade = { command = ["/opt/app/migrate", "{credential.file}"], template = "/opt/app/upgrade.ini" }
ready   = { http = "http://127.0.0.1:9/health" }
"#;

/// What becomes of an application's unit on a host: whether it was started, and what the guard said.
fn unit(bed: &CloneBed, name: &str, daemon: Daemon) -> Result<(bool, String)> {
    daemon.wait(SOON)?;
    let host = bed.host(name).directory();
    Ok((host.join("opt/started").exists(), std::fs::read_to_string(host.join("log/unit.err"))?))
}

/// The copy's application was refused, nothing of it reached production, and production knows its address.
fn refused(bed: &CloneBed, case: &str, daemon: Daemon) -> Result<()> {
    let (started, said) = unit(bed, "copy", daemon)?;
    ensure!(!started && said.contains("refused[LK7412]"), "{case}: {said}");
    harmless(bed).context(case.to_owned())?;
    wait_for(&format!("{case}: production to name the copy"), SOON, || {
        let members: serde_json::Value =
            serde_json::from_str(&bed.must("n1", &["members", "--json"])?.stdout)?;
        let n2 = members["members"].as_array().and_then(|all| all.iter().find(|m| m["name"] == "n2"));
        Ok(n2.and_then(|n2| (n2["copies"][0]["address"] == "10.77.0.40").then_some(())))
    })
}

/// The whole disk of a running member boots beside it, with every sign of the original but its address. Unit and agent of
/// the copy start at the same time, and neither waits for the other.
#[test]
fn a_copy_starts_its_application_at_no_boot() -> Result<()> {
    let mut bed = CloneBed::start(Signs::Hypervisor)?;
    for name in ["n1", "n2", "n3"] {
        let host = bed.host(name).directory();
        std::fs::create_dir_all(host.join("opt/app/1.0"))?;
        std::fs::write(host.join("opt/app/1.0/VERSION"), "1.0\n")?;
        std::os::unix::fs::symlink("1.0", host.join("opt/app/current"))?;
        let status = host.join("opt/app/status");
        std::fs::write(&status, "#!/bin/sh\ntest -e /opt/runs || exit 3\n")?;
        std::fs::set_permissions(&status, std::os::unix::fs::PermissionsExt::from_mode(0o755))?;
        let secret = host.join("etc/lockkeeper/pg");
        std::fs::write(&secret, "secret")?;
        std::fs::set_permissions(&secret, std::os::unix::fs::PermissionsExt::from_mode(0o600))?;
    }
    std::fs::write(bed.host("n1").directory().join("etc/lockkeeper/site.toml"), SITE)?;
    bed.must("n1", &["cluster", "apply", "/etc/lockkeeper/site.toml"])?;
    wait_for("n2 to know that, and where it is", SOON, || {
        let known = bed.must("n2", &["cluster", "show", "--json"])?.stdout.contains("upgrade.ini");
        Ok((known && bed.data("n2").join("guard.json").exists()).then_some(()))
    })?;
    bed.copy("n2", Kept::All)?;
    bed.never_isolated("copy")?;

    // No agent: not installed as running, dead, or later than the application.
    refused(&bed, "without an agent", bed.start_unit("copy")?)?;
    let doctor = bed.run("n1", &["doctor"])?.stdout;
    ensure!(doctor.contains("a copy of its machine runs at 10.77.0.40"), "{doctor}");
    let status = bed.must("n3", &["status"])?.stdout;
    ensure!(status.contains("a COPY of n2 runs at 10.77.0.40 since"), "{status}");

    bed.back_to_first_boot()?;
    let starting = bed.start_unit("copy")?;
    bed.start_agent("copy")?;
    refused(&bed, "the unit, then the agent", starting)?;

    bed.back_to_first_boot()?;
    bed.start_agent("copy")?;
    refused(&bed, "the agent, then the unit", bed.start_unit("copy")?)?;
    wait_for("the agent to say how the application is", SOON, || {
        let said = bed.quarantined("copy", "LK6215")?;
        Ok(said.contains("The application on this host: stopped").then_some(()))
    })?;

    // Somebody starts it past the guard.
    std::fs::write(bed.host("copy").directory().join("opt/runs"), "")?;
    wait_for("the agent to stop what runs there", SOON, || {
        Ok((!bed.host("copy").directory().join("opt/runs").exists()).then_some(()))
    })?;

    // The original's agent is stopped for maintenance: nobody lives under its name.
    bed.kill_agent("n2")?;
    bed.back_to_first_boot()?;
    refused(&bed, "without any agent of the name", bed.start_unit("copy")?)?;
    bed.back_to_first_boot()?;
    bed.start_agent("copy")?;
    refused(&bed, "the only agent of the name", bed.start_unit("copy")?)?;
    bed.quarantined("copy", "LK6215")?;

    // The member itself starts its application meanwhile, as after its agent's return.
    let (started, said) = unit(&bed, "n2", bed.start_unit("n2")?)?;
    ensure!(started, "the member without its agent: {said}");
    std::fs::remove_file(bed.host("n2").directory().join("opt/started"))?;
    bed.start_agent("n2")?;
    let (started, said) = unit(&bed, "n2", bed.start_unit("n2")?)?;
    ensure!(started, "the member with its agent: {said}");
    bed.answers("n2")?;
    harmless(&bed)
}

/// A member got another address while its host was off, and its old one is nobody's: it is the same member.
#[test]
fn a_member_at_another_address_starts_its_application() -> Result<()> {
    let mut bed = CloneBed::start(Signs::CardOnly)?;
    wait_for("n2 to know where it is", SOON, || {
        Ok(bed.data("n2").join("guard.json").exists().then_some(()))
    })?;
    bed.kill_agent("n2")?;
    let address = |what: &str, at: &str| {
        bed.host("n2").run(SOON, &["ip", "address", what, at, "dev", "eth0"])?.ok().map(drop)
    };
    address("add", "10.77.0.52/24")?;
    address("del", "10.77.0.12/24")?;
    let said = wait_for("eth0 to have the other address alone", SOON, || {
        let shown = bed.host("n2").run(SOON, &["ip", "address", "show", "dev", "eth0"])?.ok()?;
        if !shown.contains("10.77.0.52") {
            address("add", "10.77.0.52/24")?;
        }
        Ok((shown.contains("10.77.0.52") && !shown.contains("10.77.0.12/")).then_some(shown))
    })?;
    let (started, told) = unit(&bed, "n2", bed.start_unit("n2")?)?;
    ensure!(started, "without its agent: {told}{said}");
    std::fs::remove_file(bed.host("n2").directory().join("opt/started"))?;
    bed.start_agent("n2")?;
    let (started, told) = unit(&bed, "n2", bed.start_unit("n2")?)?;
    ensure!(started, "with its agent: {told}");
    Ok(())
}

/// The second line, alone: nothing tells the copy from the original, and it does not know whom to ask. It opens its store
/// (which shows that the oracle of the other tests sees it), but the group does not hear it.
#[test]
fn a_copy_that_cannot_ask_is_not_heard_and_stops() -> Result<()> {
    let mut bed = CloneBed::start(Signs::CardOnly)?;
    bed.copy("n2", Kept::All)?;
    std::fs::remove_file(bed.data("copy").join("peers.json"))?;
    let term = |bed: &CloneBed| -> Result<u64> {
        let status: serde_json::Value = serde_json::from_str(&bed.must("n1", &["status", "--json"])?.stdout)?;
        status["term"].as_u64().context("a term")
    };
    let before = term(&bed)?;
    bed.start_agent("copy")?;
    let (status, log) = bed.ends("copy")?;
    ensure!(status == 1 && log.contains("LK7116"), "{status}: {log}");
    ensure!(!bed.changed()?.is_empty(), "the oracle must see an opened store");
    // On a busy machine the group may elect anew by itself: then one of its own has led since.
    for later in before + 1..=term(&bed)? {
        wait_for(&format!("a member that led in term {later}: a vote was held for the copy"), SOON, || {
            let led = ["n1", "n2", "n3"].map(|name| bed.led(name, later));
            Ok(led.into_iter().collect::<Result<Vec<_>>>()?.contains(&true).then_some(()))
        })?;
    }
    bed.answers("n2")?;
    bed.start_agent("copy")?;
    bed.quarantined("copy", "LK6215").map(drop)
}

#[test]
fn a_machine_taken_back_to_a_snapshot_rejoins_with_an_empty_log() -> Result<()> {
    let mut bed = CloneBed::start(Signs::Hypervisor)?;
    let kept = bed.keep("n2")?;
    bed.must("n1", &["token", "create", "n4"])?;
    bed.take_back("n2", &kept)?;
    bed.start_agent("n2")?;
    let said = bed.quarantined("n2", "LK6207")?;
    ensure!(said.contains("snapshot") && said.contains("VM generation id differs"), "{said}");
    ensure!(!bed.reaches("n2", DATABASE)?, "it cut its own network");
    bed.lend_context("n1", "n2")?;
    let lift = ["--context", "library", "isolation", "lift", "n2", "--reference", "CHG-2"];
    let said = bed.must("n2", &lift)?.stdout;
    ensure!(said.contains("approved by admin (CHG-2)"), "{said}");
    ensure!(bed.reaches("n2", DATABASE)?, "and it was lifted");
    bed.enrol_anew("n2")?;
    bed.whole()?;
    bed.must("n2", &["status", "--linearizable"]).map(drop)
}

/// As after moving all virtual machines to another hypervisor.
#[test]
fn a_group_that_moved_as_a_whole_is_sealed_anew_and_makes_plans() -> Result<()> {
    const ALL: [(&str, u8); 3] = [("n1", 61), ("n2", 62), ("n3", 63)];
    let mut bed = CloneBed::start(Signs::Hypervisor)?;
    bed.install()?;
    for (name, card) in ALL {
        bed.move_to(name, card)?;
        // Moved with its memory: it finds that out by itself.
        let (status, log) = bed.ends(name)?;
        ensure!(status == 1 && log.contains("LK6207"), "{status}: {log}");
    }
    for (name, _) in ALL {
        bed.start_agent(name)?;
        bed.quarantined(name, "LK6207")?;
    }
    let seal =
        ["recover", "--all-moved", "--lost-are-powered-off", "--reason", "another hypervisor", "--yes"];
    let ran = bed.run("n1", &seal)?;
    ensure!(ran.code == 1 && ran.stderr.contains("LK6208"), "beside a running agent: {}", ran.stderr);
    for (name, _) in ALL {
        bed.kill_agent(name)?;
        let said = bed.must(name, &seal)?.stdout;
        ensure!(said.contains("is bound to this machine"), "{said}");
        if name != "n1" {
            bed.lend_context("n1", name)?;
        }
        // Each took itself for a copy and cut its own network.
        bed.must(name, &["--context", "library", "isolation", "lift", name, "--reference", "CHG-3"])?;
    }
    for (name, _) in ALL {
        bed.start_agent(name)?;
    }
    for (name, _) in ALL {
        bed.answers(name)?;
    }
    bed.whole()?;
    bed.must("n1", &["status", "--linearizable"])?;
    let ran = bed.run("n1", &["plan", "--to", "2.0", "-o", "/opt/moved.plan"])?;
    ensure!(ran.code == 2, "plan ended with {}:\n{}{}", ran.code, ran.stdout, ran.stderr);
    could_be_isolated(&bed)
}
