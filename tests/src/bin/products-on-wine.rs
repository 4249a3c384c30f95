//! Upgrades the stand-ins of the three products that live on Windows, each from its sample in `deploy/sample`. The member that upgrades
//! the database has the agent for Windows, under Wine; two others are on Linux. `tests/windows products` builds and runs it.
//!
//! `products-on-wine DIRECTORY [PROFILE...]`: the directory has `lockkeeper.exe` and `linux.exe`.

#![expect(clippy::print_stdout, reason = "a test tool: its data goes to stdout")]

use anyhow::{Context as _, Result, bail, ensure};
use lockkeeper_tests::{
    bed::{
        DB,
        host::Host,
        nodes::{Nodes, good},
        postgres::COORDINATOR,
        site::{Ground, Site},
        tools,
        wine::Wine,
    },
    cloud::{self, Cloud},
    master_data::{self, MasterData},
    workspace::{self, Workspace},
};
use std::{
    fs,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

const WITHIN: Duration = Duration::from_secs(300);

/// A bed by its members on Linux, `n2` and `n3`, with a sample as its cluster file.
struct Mixed<'a> {
    nodes: &'a Nodes,
    file: String,
}

impl Ground for Mixed<'_> {
    fn hosts(&self) -> Vec<&Host> {
        self.nodes.members[1..].iter().collect()
    }

    fn desk(&self) -> &Host {
        self.nodes.desk()
    }

    fn files(&self) -> &Path {
        self.nodes.files()
    }

    fn cluster_file(&self) -> String {
        self.file.clone()
    }

    fn target(&self) -> &str {
        self.nodes.target()
    }

    /// The cluster file has a third member, so both vote.
    fn voters(&self) -> usize {
        2
    }

    fn agent_settings(&self) -> String {
        String::new()
    }
}

/// A sample with what this site has otherwise. Its databases are PostgreSQL's, whose programs only the members on Linux have.
fn adapted(sample: &str, changes: &[(&str, &str)]) -> Result<String> {
    let usual = [
        ("secrets/db", "secrets/pg"),
        ("door      =", "executors = [\"n2\", \"n3\"]\ndoor      ="),
        ("\n[parameters]\n", "\n[parameters]\nsettle = \"1s\"\n"),
    ];
    usual.iter().chain(changes).try_fold(sample.to_owned(), |file, (was, is)| {
        ensure!(file.contains(was), "{was:?} is not in the sample");
        Ok(file.replace(was, is))
    })
}

/// One night. `verbs` are the cases of `/opt/PRODUCT/site` that the stand-in's script has by another name, or not at all.
fn upgrade(nodes: &Nodes, programs: &Path, (product, verbs): (&str, &str), file: String) -> Result<String> {
    let (site_script, store) = (format!("/opt/{product}/site"), nodes.store());
    let script = format!(
        "#!/bin/sh\nctl=/opt/{product}/{product}ctl\ncase $1 in\n{verbs}\n*) exec $ctl \"$@\" ;;\nesac\n"
    );
    for host in &nodes.members {
        tools::script(&host.directory().join(&site_script[1..]), &script)?;
        // As Windows has them: no file of a release is executable, and a junction holds a whole path.
        let as_on_windows = "chmod a-x $0/*/bin/* && ln -sfn \"$(realpath $0/current)\" $0/current";
        host.run(WITHIN, &["sh", "-c", as_on_windows, &format!("/opt/{product}")])?.ok()?;
    }
    let windows = &nodes.members[0];
    fs::create_dir_all(windows.directory().join("etc/lockkeeper/secrets"))?;
    fs::write(windows.directory().join("etc/lockkeeper/secrets/pg"), COORDINATOR.1)?;
    let wine = Wine::start(windows, programs, &["/opt", "/etc", "/var/log", tools::path(&store)?])?;
    wine.offer(&site_script)?;
    wine.offer("/usr/bin/test")?;

    let bed = Mixed { nodes, file };
    let site = Site::beside(&bed)?;
    wine.join(&site.command(&bed, 0, &["token", "create", windows.name()])?.stdout)?;
    site.wait_for_voters(&bed, 3)?;
    let since = Nodes::now()?;
    site.begin(&bed)?;
    site.ends(&bed, WITHIN, "completed")?;
    ensure!(nodes.happened(windows, "upgrade-begin", since)?, "the member on Windows did not upgrade");
    site.operator(&bed, &["status", "--json"])
}

fn uwm(programs: &Path) -> Result<()> {
    let bed = Workspace::start()?;
    let sample = include_str!("../../../deploy/sample/uwm.toml");
    // The stand-in has a second subscriber.
    let subscriber = sample.split("\n\n").find_map(|part| Some(&part[part.find("[databases.site-b]")?..]));
    let subscriber = subscriber
        .context("the sample has a subscriber")?
        .replace("site-b", "site-c")
        .replace("site_b", "site_c");
    let file = adapted(&format!("{sample}\n{subscriber}\n"), &[])?;
    let verbs = r#"background)
  [ $# = 1 ] || /opt/uwm/on-windows sc config UwmAgent start= "$2" >&2
  exec jq -r .service.UwmAgent.start /etc/uwm/server.json ;;"#;
    bed.installers(&bed.nodes.members[0], "ends", 3010)?;
    let since = Nodes::now()?;
    let status = upgrade(&bed.nodes, programs, ("uwm", verbs), file)?;
    ensure!(status.contains("ended with 3010"), "nobody is told to restart the server: {status}");
    good(bed.judge(since, workspace::BETWEEN, 4))?;
    bed.nodes.passed();
    Ok(())
}

fn prysm(programs: &Path) -> Result<()> {
    let bed = Cloud::start(cloud::SOURCES[1])?;
    bed.support_has("confirmed")?;
    let confirmed = bed.nodes.store().join("confirmed");
    let pages = "\n[parameters]\nadministration = \"http://{member.host}:4433/\"\nservices = \"http://{member.host}/macroviewer/service\"\n";
    let changes = [
        ("\"synthesislocal\"", "\"prysm\""),
        ("/srv/prysm/PRY-4711.confirmed", tools::path(&confirmed)?),
        ("\"All services are started\"", r#"'"Synthesis.Cloud": "started", "Prysm-admin": "started"'"#),
        ("\n[parameters]\n", pages),
    ];
    let file = adapted(include_str!("../../../deploy/sample/prysm-chc.toml"), &changes)?;
    let verbs = r#"sign-in) exec $ctl credentials ;;
maintained) [ "$2" != 2.2 ] ;;
unclaimed) exec $ctl free "$2" ;;"#;
    let since = Nodes::now()?;
    upgrade(&bed.nodes, programs, ("prysm", verbs), file)?;
    good(bed.judge(since, cloud::NEW, 1))?;
    bed.nodes.passed();
    Ok(())
}

fn profisee(programs: &Path) -> Result<()> {
    let bed = MasterData::start()?;
    let store = bed.nodes.store();
    let changes = [
        ("https://{member.name}.example.com", "http://{member.host}"),
        ("/srv/profisee", tools::path(&store)?),
    ];
    let file = adapted(include_str!("../../../deploy/sample/profisee.toml"), &changes)?;
    let verbs = format!(
        r#"subscribers) exec sh "/opt/profisee/$2/bin/profisee" subscribers ;;
alone) exec sh /opt/profisee/current/bin/profisee alone ;;
remove) exec $ctl remove /opt/profisee/current ;;
made) exec $ctl made "$2" {DB}:5432/profisee ;;"#
    );
    let since = Nodes::now()?;
    upgrade(&bed.nodes, programs, ("profisee", &verbs), file)?;
    good(bed.judge(since, master_data::NEW, 1))?;
    let attachment = store.join(master_data::NEW).join("Attachments/contract.pdf");
    ensure!(attachment.exists(), "{} is missing", attachment.display());
    bed.nodes.passed();
    Ok(())
}

fn main() -> Result<()> {
    let mut words = std::env::args().skip(1);
    let programs = PathBuf::from(words.next().context("usage: products-on-wine DIRECTORY [PROFILE...]")?);
    let mut profiles: Vec<String> = words.collect();
    if profiles.is_empty() {
        profiles = ["uwm", "prysm-chc", "profisee"].map(str::to_owned).into();
    }
    for profile in profiles {
        let begun = Instant::now();
        match profile.as_str() {
            "uwm" => uwm(&programs),
            "prysm-chc" => prysm(&programs),
            "profisee" => profisee(&programs),
            _ => bail!("{profile:?} is none of uwm, prysm-chc, profisee"),
        }
        .with_context(|| profile.clone())?;
        println!("== {profile} was upgraded by its member on Windows ({} s)", begun.elapsed().as_secs());
    }
    Ok(())
}
