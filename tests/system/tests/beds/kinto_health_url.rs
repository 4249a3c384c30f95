//! Kinto behind a HAProxy that Lockkeeper never talks to.

use anyhow::{Result, ensure};
use lockkeeper_tests::bed::{
    Bed, OLD, Options, kinto,
    process::wait_for,
    site::{OLA, Site},
};
use std::time::Duration;

const WITHIN: Duration = Duration::from_secs(300);

/// The bed's cluster file with a balancer that names its servers by address.
fn cluster_file(keys: &str) -> String {
    let servers = [1, 2, 3].map(|n| format!("n{n} = '10.77.0.1{n}:{}'", kinto::PORT)).join(", ");
    let file = kinto::cluster_file();
    let kept = file
        .lines()
        .filter(|line| !["kind ", "socket ", "backend ", "servers "].iter().any(|key| line.starts_with(key)));
    let entry = format!("[balancers.front]\n{keys}\nservers = {{ {servers} }}");
    kept.collect::<Vec<_>>().join("\n").replace("[balancers.front]", &entry)
}

#[test]
fn neither_a_rolling_restart_nor_dead_agents_fail_a_request() -> Result<()> {
    let mut bed = Bed::start(Options::default())?;
    let mut site = Site::beside(&bed)?;
    site.put_cluster(&bed, &cluster_file("kind = 'health'\nport = 7480\nfall = 2"))?;
    let answers = |bed: &Bed, n: usize, wanted: &str| {
        let url = format!("http://10.77.0.1{n}:7480/state");
        wait_for(wanted, WITHIN, || {
            Ok(bed.client.run(WITHIN, &["curl", "-s", &url])?.stdout.contains(wanted).then_some(()))
        })
    };
    (1..=3).try_for_each(|n| answers(&bed, n, "\"drained\":false"))?;
    bed.haproxy.restart_with(|text| {
        let check = "option http-server-close\n default-server port 7480";
        text.replace("/v1/__heartbeat__", "/health").replace("default-server", check)
    })?;
    let load = bed.start_load(10)?;
    let plan = "/etc/lockkeeper/restart.plan";
    let ran = site.as_person(&bed, 0, OLA, &["plan", "--to", OLD, "--strategy", "rolling", "-o", plan])?;
    ensure!(ran.code == 2, "{}{}", ran.stdout, ran.stderr);
    site.approve(&bed, plan)?;
    site.operator(&bed, &["apply", plan, "--yes"])?;
    site.ends(&bed, WITHIN, "completed")?;

    site.command(&bed, 0, &["health", "drain", "front"])?;
    (0..3).try_for_each(|at| site.kill_agent(at))?;
    load.wait_acknowledged(40)?;
    // As after a reboot, and without a quorum.
    let host = &bed.members[0].host;
    let listener = host.run(WITHIN, &["ss", "-Hltnp", "sport = :7480"])?.ok()?;
    let pid = listener.split(',').find_map(|word| word.strip_prefix("pid=")).unwrap_or_default();
    host.run(WITHIN, &["kill", "-9", pid])?.ok()?;
    let _agent = host.daemon("agent", &[&lockkeeper_tests::bed::site::binary()?, "agent", "run"])?;
    load.wait_acknowledged(30)?;
    answers(&bed, 1, "\"drained\":true")?;
    load.stop()?;
    let (answered, failed) = bed.requests()?;
    println!("{answered} requests answered, {} failed", failed.len());
    ensure!(failed.is_empty(), "{failed:#?}");
    bed.passed();
    Ok(())
}
