//! Three agents upgrade a UWM farm with the profile `uwm-v2`: Management in an availability group, Personalization with jobs and a
//! merge subscriber. The servers are scripted, and a member's services are words in files. Background services that run write all the time,
//! and the Merge Agent has an hourly schedule.
//!
//! `LOCKKEEPER_BIN` is the program. With `LOCKKEEPER_WINE`, a program that runs it, every agent is one for Windows.

#![expect(
    clippy::disallowed_methods,
    reason = "the script names the programs by the environment, and they are polled"
)]

use super::{
    switched::{Pair, write_scripts},
    topology::{FIRST, Job, SECOND, Secondary, Topology},
    world::heard,
};
use crate::tsql::faults;
use serde_json::Value;
use std::{
    fs::{self, File},
    io::{Read as _, Write as _},
    net::TcpListener,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::Arc,
    time::{Duration, Instant},
};

const MEMBERS: [&str; 3] = ["n1", "n2", "n3"];

/// `get FILE`, `set FILE WORD`, `runs FILE`, `all MEMBER WORD` for its sites and services, and `migrate FILE WORD`, which fails half-way if there is `FILE.fails`.
const CONTROL: &str = r#"#!/bin/sh
cd "${0%/*}"
case $1 in
get) cat "$2" ;;
set) echo "$3" >"$2" ;;
all) echo "$3" >"$2"; if [ "$3" = stopped ] || ! grep -q disabled "$2.start"; then echo "$3" >"$2.background"; fi ;;
runs) grep -q running "$2" || exit 3 ;;
migrate) if [ -e "$2.fails" ]; then echo 99 >"$2"; exit 1; else echo "$3" >"$2"; fi ;;
esac
"#;

const CONTROL_ON_WINDOWS: &str = r"@echo off
cd /d %~dp0
goto %~1
:get
type %~2
exit 0
:runs
set /p word=<%~2
if %word%==running exit 0
exit 3
:all
set /p type=<%~2.start
if %~3==running if %type%==disabled goto set
>%~2.background echo %~3
goto set
:migrate
if not exist %~2.fails goto set
>%~2 echo 99
exit 1
:set
>%~2 echo %~3
exit 0
";

const PARAMETERS: &str = r#"
[parameters]
settle       = "0s"
within       = "10s"
media        = { directory = 'MEDIA' }
website      = { own = [CONTROL, "get", "password"] }
schema       = { query = "select version from dbo.product", after = "101" }
status       = { passed = "passed", management = "PAGE", personalization = "PAGE" }
service      = { start = [CONTROL, "all", "{member.name}", "running"], stop = [CONTROL, "all", "{member.name}", "stopped"], status = [CONTROL, "runs", "{member.name}"] }
background   = { read = [CONTROL, "get", "{member.name}.start"], write = [CONTROL, "set", "{member.name}.start", "{setting.value}"], last = true, start = [CONTROL, "set", "{member.name}.background", "running"], started = [CONTROL, "runs", "{member.name}.background"] }
autostart    = { read = [CONTROL, "get", "{member.name}.auto"], write = [CONTROL, "set", "{member.name}.auto", "{setting.value}"] }
installation = { read = [CONTROL, "get", "{member.name}.version"], write = [CONTROL, "set", "{member.name}.version", "{setting.value}"] }
upgrade      = { tool = "command", run = [CONTROL, "migrate", "{database}", "101"] }
"#;

struct Farm {
    home: PathBuf,
    wine: Option<String>,
    agents: Vec<Child>,
}

impl Drop for Farm {
    fn drop(&mut self) {
        for agent in &mut self.agents {
            agent.kill().and_then(|()| agent.wait()).unwrap();
        }
    }
}

fn word(file: &Path) -> String {
    fs::read_to_string(file).unwrap_or_default().trim().to_owned()
}

impl Farm {
    /// As the agents spell it.
    fn path(&self, path: impl AsRef<Path>) -> String {
        let path = self.home.join(path).display().to_string();
        if self.wine.is_some() { format!("Z:{}", path.replace('/', "\\")) } else { path }
    }

    fn socket(&self, member: &str) -> String {
        if self.wine.is_some() { format!(r"\\.\pipe\{member}") } else { self.path(format!("{member}.sock")) }
    }

    /// Its output goes to a file, since Wine's helpers would keep a pipe open.
    fn command(&self, words: &[&str], output: &str) -> Command {
        let program = std::env::var("LOCKKEEPER_BIN").unwrap();
        let mut command = Command::new(self.wine.as_ref().unwrap_or(&program));
        command.args(self.wine.as_ref().map(|_| &program)).args(words).stdin(Stdio::null());
        command.env("LOCKKEEPER_SOCKET", self.socket("n1")).env("LOCKKEEPER_CONTEXTS", self.path("contexts"));
        let file = |ending| File::create(self.home.join(format!("{output}.{ending}"))).unwrap();
        command.stdout(file("out")).stderr(file("err"));
        command
    }

    fn try_run(&self, words: &[&str]) -> (i32, String) {
        let code = self.command(words, "last").status().unwrap().code().unwrap();
        (code, word(&self.home.join("last.out")))
    }

    #[track_caller]
    fn run(&self, words: &[&str]) -> String {
        let (code, output) = self.try_run(words);
        assert!([0, 2].contains(&code), "{words:?}: {code}\n{output}\n{}", word(&self.home.join("last.err")));
        output
    }

    fn wait(&self, words: &[&str], is: impl Fn(&Value) -> bool) -> Value {
        let (begun, mut last_going) = (Instant::now(), Instant::now());
        loop {
            let seen = serde_json::from_str(&self.try_run(words).1).unwrap_or_default();
            if is(&seen) {
                return seen;
            }
            let why = || self.try_run(&["status", "--why"]).1;
            // An automatic rollback begins with a halt.
            if seen["rollout"]["state"] != "halted" {
                last_going = Instant::now();
            }
            assert!(
                begun.elapsed() < Duration::from_secs(600) && last_going.elapsed() < Duration::from_secs(60),
                "{}",
                why()
            );
            std::thread::sleep(Duration::from_secs(2));
        }
    }

    fn reaches(&self, state: &str) -> String {
        self.wait(&["status", "--json"], |status| status["rollout"]["state"] == state).to_string()
    }

    fn start(&mut self, ports: &[u16], cluster: &str) {
        for (member, port) in MEMBERS.iter().zip(ports) {
            let (data, socket) = (self.path(format!("{member}.data")), self.socket(member));
            let settings = format!(
                "name = '{member}'\nlisten = '127.0.0.1:{port}'\ndata = '{data}'\n[socket]\npath = '{socket}'\ngroup = ''\n\
                 [metrics]\nlisten = ''\n"
            );
            fs::write(self.home.join(format!("{member}.toml")), settings).unwrap();
            let config = self.path(format!("{member}.toml"));
            if self.agents.is_empty() {
                self.run(&[
                    "init",
                    "--cluster",
                    "farm",
                    "--name",
                    member,
                    "--config",
                    &config,
                    "--ca-out",
                    &self.path("root.pem"),
                ]);
            } else {
                let token = self.home.join("token");
                fs::write(&token, self.run(&["token", "create", member])).unwrap();
                fs::set_permissions(&token, fs::Permissions::from_mode(0o600)).unwrap();
                self.run(&["join", "--token-file", &self.path("token"), "--config", &config]);
            }
            let agent = self.command(&["agent", "run", "--config", &config], member).spawn().unwrap();
            self.agents.push(agent);
            if self.agents.len() == 1 {
                self.wait(&["status", "--json"], |status| status["leader"] == "n1");
                fs::write(self.home.join("cluster.toml"), cluster).unwrap();
                self.run(&["cluster", "apply", &self.path("cluster.toml")]);
            }
        }
        let known =
            |member: &Value| member["agent_version"].as_str().is_some_and(|version| !version.is_empty());
        self.wait(&["members", "--json"], |all| {
            all["members"].as_array().is_some_and(|all| all.iter().filter(|m| known(m)).count() == 3)
        });
    }

    fn upgrade(&self) {
        self.run(&["plan", "--to", "10.1", "--force", "-o", &self.path("upgrade.plan")]);
        self.run(&["apply", &self.path("upgrade.plan"), "--yes"]);
    }
}

/// What the members and the migration do to two servers, whose databases the cluster file calls by these `names`.
fn connect(pair: &Pair, home: &Path, names: [&'static str; 2]) {
    let home = home.to_owned();
    pair.state().before = Some(Arc::new(move |topology, server, shelf| {
        if MEMBERS.iter().any(|member| word(&home.join(format!("{member}.background"))) == "running") {
            topology.write();
        }
        let migrated = home.join(names[usize::from(server == SECOND)]);
        if let version @ ("99" | "101") = word(&migrated).as_str() {
            fs::remove_file(migrated).unwrap();
            let is_apart = topology.made.is_empty() && topology.jobs.values().all(|job| !job.enabled);
            let is_apart = is_apart && topology.group.as_ref().is_none_or(|group| !group.has_database);
            shelf.write("appdb", if is_apart { version } else { "corrupt" });
        }
        if let Some((tables, database)) = topology.tables.get_mut(server).zip(shelf.databases.get("appdb")) {
            for table in ["[dbo].[added]", "[dbo].[forgotten]"] {
                tables.remove(table);
                tables.extend((database.content == "101").then(|| (table.to_owned(), 0)));
            }
        }
    }));
    for bed in [&pair.first, &pair.second] {
        bed.world().shelf.write("appdb", "86");
        bed.world().shows_own_session = true;
    }
}

/// The address of a status page. It fails while there is the file `broken`, and a member has the new release.
fn status_page(home: PathBuf) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            if client.read(&mut [0; 4096]).is_ok() {
                let is_new = |member: &&str| word(&home.join(format!("{member}.version"))) == "10.1";
                let page = if home.join("broken").exists() && MEMBERS.iter().any(is_new) {
                    "failed"
                } else {
                    "passed"
                };
                let answer =
                    format!("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 6\r\n\r\n{page}");
                client.write_all(answer.as_bytes()).unwrap_or_default();
            }
        }
    });
    url
}

fn cluster_file(farm: &Farm, ports: &[u16], group: &Pair, replicated: &Pair) -> String {
    let mut text =
        "cluster = 'farm'\nprofile = 'uwm-v2'\n[policy]\nfour_eyes = false\napprovals = 0\n".to_owned();
    for (member, port) in MEMBERS.iter().zip(ports) {
        text += &format!("[members.{member}]\naddress = '127.0.0.1:{port}'\n");
    }
    let scripts = farm.path(replicated.scripts.path());
    for (name, bed, more) in [
        ("management", &group.first, format!("availability_replicas = {:?}", group.second.spec.instances)),
        (
            "personalization",
            &replicated.first,
            format!("pause_jobs = true\nreplication = {{ scripts = '{scripts}', subscribers = ['site-b'] }}"),
        ),
        ("site-b", &replicated.second, String::new()),
    ] {
        let (password, ca) = (farm.path("password"), farm.path(&bed.spec.tls.as_ref().unwrap().ca));
        text += &format!(
            "[databases.{name}]\nengine = 'sqlserver'\ninstances = {:?}\nname = 'appdb'\ntls = {{ ca = 'file:{ca}' }}\n\
             admin = {{ user = 'lockkeeper', password = 'file:{password}' }}\nbackups = '{}'\naccept_untested = 'a test'\n{more}\n",
            bed.spec.instances,
            farm.path("backups"),
        );
    }
    let control = farm.path(if farm.wine.is_some() { "control.cmd" } else { "control" });
    let parameters = PARAMETERS
        .replace("CONTROL", &format!("'{control}'"))
        .replace("PAGE", &status_page(farm.home.clone()));
    text + &parameters.replace("MEDIA", &farm.path("media"))
}

fn install(home: &Path) {
    for (file, text, mode) in [
        ("control", CONTROL, 0o755),
        ("control.cmd", &CONTROL_ON_WINDOWS.replace('\n', "\r\n"), 0o755),
        ("password", "lockkeeper-secret", 0o600),
        ("media/8.6/setup", "old", 0o644),
        ("media/10.1/setup", "new", 0o644),
    ] {
        fs::create_dir_all(home.join(file).parent().unwrap()).unwrap();
        fs::write(home.join(file), text).unwrap();
        fs::set_permissions(home.join(file), fs::Permissions::from_mode(mode)).unwrap();
    }
    for member in MEMBERS {
        for (ending, word) in [
            ("", "running"),
            (".background", "running"),
            (".start", "auto"),
            (".auto", "true"),
            (".version", "8.6"),
        ] {
            fs::write(home.join(format!("{member}{ending}")), format!("{word}\n")).unwrap();
        }
    }
}

#[test]
#[ignore = "run by tests/windows"]
fn a_replicated_farm_is_tried_rolled_back_and_upgraded() {
    let home = tempfile::tempdir().unwrap();
    let mut farm = Farm {
        home: home.path().to_owned(),
        wine: std::env::var("LOCKKEEPER_WINE").ok(),
        agents: Vec::new(),
    };
    install(&farm.home);
    let (group, replicated) = (Pair::new(Topology::in_group()), Pair::new(Topology::replicated(true)));
    write_scripts(replicated.scripts.path(), true, "10.1");
    replicated.state().jobs.insert("archive".to_owned(), Job { enabled: true, runs: false });
    connect(&group, &farm.home, ["management", "secondary"]);
    connect(&replicated, &farm.home, ["personalization", "site-b"]);
    let ports = MEMBERS
        .map(|_| TcpListener::bind("127.0.0.1:0").unwrap())
        .map(|free| free.local_addr().unwrap().port());
    let cluster = cluster_file(&farm, &ports, &group, &replicated);
    farm.start(&ports, &cluster);
    let serves = |version: &str, schema: &str| {
        for bed in [&group.first, &replicated.first, &replicated.second] {
            assert_eq!(bed.world().shelf.databases["appdb"].content, schema);
        }
        for member in MEMBERS {
            let words = ["", ".background", ".start", ".version"]
                .map(|ending| word(&farm.home.join(format!("{member}{ending}"))));
            assert_eq!(words, ["running", "running", "auto", version]);
        }
        assert_eq!(group.state().group.as_ref().unwrap().secondary, Secondary::Synchronized);
        let state = replicated.state();
        assert_eq!((state.lost, state.made.len(), state.jobs["archive"].enabled), (0, 4, true));
        assert_eq!(
            (state.articles.contains("[dbo].[added]"), state.tables[FIRST].len()),
            if schema == "101" { (true, 4) } else { (false, 2) }
        );
    };

    let tried: Value = serde_json::from_str(&farm.run(&["trial", "--to", "10.1", "--json"])).unwrap();
    for database in ["management", "personalization", "site-b"] {
        let trial = &tried["trials"][database];
        assert!(
            trial["end"]["verdict"] == "succeeded" && trial["report"]["backup_only"] == true,
            "{tried:#}"
        );
        assert_eq!(trial["took"].as_object().unwrap().keys().collect::<Vec<_>>(), ["backup", "prove-backup"]);
    }
    assert_eq!(replicated.first.world().shelf.names(), "appdb");
    println!("{}", farm.run(&["trial"]));

    fs::write(farm.home.join("site-b.fails"), "").unwrap();
    farm.upgrade();
    farm.reaches("halted");
    assert_eq!(replicated.first.world().shelf.databases["appdb"].content, "101");
    farm.run(&["rollback", "--yes", "--reason", "the migration has failed"]);
    farm.reaches("restored");
    serves("8.6", "86");

    // Replication is back and a server runs when the release turns out to be bad.
    fs::rename(farm.home.join("site-b.fails"), farm.home.join("broken")).unwrap();
    let unattended = cluster.replace("[policy]\n", "[policy]\non_failure = 'rollback'\n");
    fs::write(farm.home.join("cluster.toml"), unattended).unwrap();
    farm.run(&["cluster", "apply", &farm.path("cluster.toml")]);
    farm.upgrade();
    let status: Value = serde_json::from_str(&farm.reaches("restored")).unwrap();
    let failed =
        status["rollout"]["steps"].as_array().unwrap().iter().filter(|step| step["state"] == "failed");
    assert_eq!(Vec::from_iter(failed.map(|step| &step["action"])), ["prove"]);
    serves("8.6", "86");

    fs::remove_file(farm.home.join("broken")).unwrap();
    let (begun, starts) = (Instant::now(), replicated.state().carrier.starts);
    farm.upgrade();
    assert!(
        farm.reaches("completed").contains("[dbo].[forgotten]"),
        "the table that is not published is named"
    );
    serves("10.1", "101");
    let merges = replicated.state().carrier.starts - starts;
    println!("the upgrade took {} s, and started the Merge Agent {merges} times", begun.elapsed().as_secs());
    assert_eq!(merges, 6);
    println!("{}", farm.run(&["status"]));

    farm.run(&["rollback", "--yes", "--reason", "users report errors"]);
    farm.reaches("restored");
    serves("8.6", "86");
    assert_eq!(faults(&heard()), None);
}
