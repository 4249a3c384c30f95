//! A rolling restart of three trivial systemd services behind HAProxy, beside Ansible and beside a script that looks at nothing else.

use super::{
    Figure, Samples,
    ansible::{Ansible, Settings},
};
use crate::bed::{
    cluster_file::{PRODUCTION, cluster_file},
    haproxy::{Admin, Haproxy},
    host::Host,
    hosts::Hosts,
    process::wait_for,
    site::{Ground, Site},
    systemd::Systemd,
    tools::{Share, path, scripts},
};
use anyhow::{Context as _, Result, ensure};
use std::{
    fs,
    os::unix::fs::symlink,
    path::Path,
    time::{Duration, Instant},
};

/// Restarts by each.
const TIMES: usize = 5;
const WITHIN: Duration = Duration::from_secs(60);
const PORT: u16 = 8080;
const RELEASE: &str = "1.0";

/// The service. It is restarted more often than systemd allows by itself.
const UNIT: &str = "[Unit]
StartLimitIntervalSec=0
[Service]
ExecStart=/usr/bin/python3 -m http.server 8080 --directory /opt/web/current
";

/// Three hosts behind a balancer.
struct Web<'b> {
    members: &'b [Host],
    client: &'b Host,
    files: &'b Path,
    admit_at_once: bool,
}

impl Ground for Web<'_> {
    fn hosts(&self) -> Vec<&Host> {
        self.members.iter().collect()
    }

    fn desk(&self) -> &Host {
        self.client
    }

    fn files(&self) -> &Path {
        self.files
    }

    fn cluster_file(&self) -> String {
        let control = |(key, verb)| format!("{key} = [\"systemctl\", \"{verb}\", \"web\"]");
        let verbs = [("start", "start"), ("stop", "stop"), ("status", "is-active")].map(control).join(", ");
        let parameters = format!(
            "[parameters]\nrelease = {{ directory = \"/opt/web\" }}\nservice = {{ kind = \"command\", {verbs} }}\n\
             schema = {{ query = \"select 1\" }}\nupgrade = {{ command = [\"true\"] }}\n\
             ready = {{ http = \"http://{{member.host}}:{PORT}/\", settle = \"0ms\", interval = \"20ms\" }}\n"
        );
        let front = format!("[balancers.front]\nadmit_at_once = {}", self.admit_at_once);
        cluster_file(&PRODUCTION, "library", "generic", (&[], ""), &parameters)
            .replace("[balancers.front]", &front)
    }

    fn target(&self) -> &str {
        RELEASE
    }
}

/// What each took, their ratios, and the requests that failed meanwhile.
pub fn figures() -> Result<Vec<Figure>> {
    let Hosts { front, db: _db, client, members, switch: _switch, guard: _guard, lock: _lock, mut directory } =
        Hosts::start(Share::Light)?;
    let mut managers = Vec::new();
    for host in &members {
        let opt = host.directory().join("opt/web");
        fs::create_dir_all(opt.join(RELEASE))?;
        symlink(RELEASE, opt.join("current"))?;
        managers.push(Systemd::start(host, &[("web.service", UNIT)])?);
        control(host, "start")?;
    }
    let haproxy = Haproxy::start(front, &members.iter().collect::<Vec<_>>(), PORT, "/")?;
    for host in &members {
        haproxy.wait_up(host.name())?;
    }
    let files = directory.path().to_owned();
    let web = Web { members: &members, client: &client, files: &files, admit_at_once: false };
    let mut site = Site::beside(&web)?;
    let ansible = Ansible::start(&haproxy.host, &members, &files)?;
    let _users = client.daemon("poll", &["python3", path(&scripts().join("poll.py"))?, &haproxy.url()?])?;
    let log = client.directory().join("log/poll.out");
    let [mut by_script, mut by_ansible, mut by_tuned, mut by_us, mut at_once] = <[Runs; 5]>::default();
    let play = |settings| {
        let begun = Instant::now();
        ansible.play(&scripts().join("restart.yml"), settings).map(|()| begun.elapsed())
    };
    for _ in 0..TIMES {
        by_script.add(&log, || acts_and_polls(&members, &haproxy))?;
        by_ansible.add(&log, || play(Settings::Default))?;
        by_tuned.add(&log, || play(Settings::Tuned))?;
        by_us.add(&log, || rollout(&web, &site))?;
        at_once.add(&log, || rollout(&Web { admit_at_once: true, ..web }, &site))?;
    }
    site.stop_agents()?;
    directory.passed();
    let mut figures = vec![
        by_script.figure("rolling restart by a script that acts and polls"),
        by_ansible.figure("rolling restart by Ansible"),
        by_tuned.figure("  tuned for speed"),
    ];
    for (name, ours) in [("rolling restart", &by_us), ("rolling restart with admit_at_once", &at_once)] {
        let over = |other: &Runs| ours.times.median().as_secs_f64() / other.times.median().as_secs_f64();
        figures.extend([
            ours.figure(name),
            Figure::of("  over the script's", over(&by_script), "x").within(3.0),
            Figure::of("  over Ansible's", over(&by_ansible), "x").within(0.1),
            Figure::of("  over that tuned for speed", over(&by_tuned), "x"),
        ]);
    }
    Ok(figures)
}

/// The restarts by one tool.
#[derive(Default)]
struct Runs {
    times: Samples,
    requests: usize,
    failed: usize,
}

impl Runs {
    /// One more, with the lines that the users' `log` gains by it.
    fn add(&mut self, log: &Path, restart: impl FnOnce() -> Result<Duration>) -> Result<()> {
        let before = fs::read_to_string(log)?.lines().count();
        self.times.push(restart()?);
        // The last request that it could have cut off has ended, too.
        let ended = fs::read_to_string(log)?.lines().count();
        let all = wait_for("one more request", WITHIN, || {
            Ok(Some(fs::read_to_string(log)?).filter(|all| all.lines().count() > ended))
        })?;
        self.requests += all.lines().skip(before).count();
        self.failed += all.lines().skip(before).filter(|line| line.starts_with("failed")).count();
        Ok(())
    }

    fn figure(&self, name: &str) -> Figure {
        let (worst, failed, requests) = (self.times.worst(), self.failed, self.requests);
        let note = format!("median of {TIMES}, worst {worst:.2?}; {failed} of {requests} requests failed");
        Figure::ms(name, self.times.median()).note(note)
    }
}

fn control(host: &Host, verb: &str) -> Result<()> {
    host.run(WITHIN, &["systemctl", verb, "web"])?.ok().map(drop)
}

/// Out, anew, answers, in; one after another.
fn acts_and_polls(members: &[Host], haproxy: &Haproxy) -> Result<Duration> {
    let begun = Instant::now();
    for host in members {
        haproxy.set(host.name(), Admin::Maint)?;
        control(host, "stop")?;
        control(host, "start")?;
        let url = format!("http://{}:{PORT}/", host.address().context("an address")?);
        let polls = format!("until curl -sf -o /dev/null {url}; do sleep 0.01; done");
        host.run(WITHIN, &["sh", "-c", &polls])?.ok()?;
        haproxy.set(host.name(), Admin::Ready)?;
    }
    Ok(begun.elapsed())
}

/// From the rollout's begin to its end, as the log has it.
fn rollout(web: &Web<'_>, site: &Site) -> Result<Duration> {
    site.put_cluster(web, &web.cluster_file())?;
    let file = "/etc/lockkeeper/restart.plan";
    site.plan(web, file, &["--strategy", "rolling"])?;
    site.approve(web, file)?;
    site.operator(web, &["apply", file, "--yes"])?;
    let ended = wait_for("the restart's end", WITHIN, || {
        let status = site.json(web, 0, &["status", "--json"])?;
        let rollout = &status["rollout"];
        ensure!(rollout["state"] != "halted", "{:#}", rollout["why"]);
        Ok((rollout["state"] == "completed").then(|| rollout.clone()))
    })?;
    let at = |key: &str| ended[key].as_u64().with_context(|| format!("{key} in {ended:#}"));
    Ok(Duration::from_millis(at("ended")? - at("started")?))
}
