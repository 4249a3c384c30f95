//! Ten upgrades on a real MariaDB server under `policy.keep_upgrades`, with a failed one and a rollback among them.

use crate::unattended::PATIENCE;
use anyhow::{Result, ensure};
use lockkeeper_tests::{
    bed::process::wait_for,
    kills::rollout::{apply, approve, plan},
    maria::MariaSite,
};
use std::{fs, path::Path, process::Command};

const MEGABYTE: usize = 1_000_000;

/// Makes release `number` ready. Its migration changes the schema, and then exits with `status`.
fn prepare(site: &MariaSite, file: &str, number: u32, status: u8) -> Result<String> {
    let (root, version) = (site.path(), format!("{number}.0"));
    let release = root.join("releases").join(&version);
    if !release.exists() {
        ensure!(
            Command::new("cp").arg("-a").arg(root.join("releases/2.0")).arg(&release).status()?.success()
        );
    }
    fs::write(release.join("VERSION"), format!("{version}\n"))?;
    fs::write(release.join("library"), vec![b'x'; MEGABYTE])?;
    let migration = format!(
        "root=$1; . \"$root/common.sh\"\nclient -u \"$LOGIN\" -e 'update schema_version set version = {number}' && exit {status}\n"
    );
    fs::write(root.join("migration"), migration)?;
    let file = file.replace("after = \"2\"", &format!("after = \"{number}\"")).replace(
        &format!("[\"{}/migrate.sh\"", root.display()),
        &format!("[\"/bin/sh\", \"{}/migration\"", root.display()),
    );
    fs::write(root.join("cluster.toml"), file)?;
    site.group.must(&["cluster", "apply", "cluster.toml"])?;
    Ok(version)
}

fn ends(site: &MariaSite, state: &str) -> Result<()> {
    wait_for(&format!("the rollout to be {state}"), PATIENCE, || {
        let status = site.group.json(&["status", "--json", "--linearizable"])?;
        let found = &status["rollout"]["state"];
        ensure!(found == state || found != "halted", "halted: {:#}", status["rollout"]["why"]);
        Ok((found == state).then_some(()))
    })
}

fn upgrade(site: &MariaSite, version: &str, state: &str) -> Result<()> {
    plan(&site.group, &["--to", version])?;
    apply(&site.group)?;
    ends(site, state)
}

fn roll_back(site: &MariaSite) -> Result<()> {
    site.group.must(&["rollback", "--yes"])?;
    ends(site, "restored")
}

fn entries(directory: &Path, is_counted: impl Fn(&str) -> bool) -> Result<usize> {
    Ok(fs::read_dir(directory)?
        .flatten()
        .filter(|entry| is_counted(&entry.file_name().to_string_lossy()))
        .count())
}

/// Waits until so many backups, releases on each member and failed databases are left, and nothing is half removed.
fn settles_at(site: &MariaSite, wanted: (usize, usize, usize)) -> Result<()> {
    wait_for(&format!("{wanted:?} backups, releases and failed databases"), PATIENCE, || {
        let backups = entries(&site.path().join("backups"), |name| !name.contains("__failed_"))?;
        let failed = site.sql("show databases like 'appdb%failed%'")?.lines().count();
        let mut all = true;
        for home in fs::read_dir(site.path().join("home"))?
            .flatten()
            .filter(|home| home.path().join("current").exists())
        {
            let releases = entries(&home.path(), |name| name.ends_with(".0") || name.contains("removing"))?;
            all &= (backups, releases, failed) == wanted;
        }
        Ok(all.then_some(()))
    })
}

fn kilobytes(path: &Path) -> Result<u64> {
    let printed = String::from_utf8(Command::new("du").arg("-sk").arg(path).output()?.stdout)?;
    Ok(printed.split_whitespace().next().unwrap_or_default().parse()?)
}

/// Kilobytes of backups, of releases, and of the application's databases on the server.
fn disk_use(site: &MariaSite) -> Result<[u64; 3]> {
    let data = site.sql("select @@datadir")?;
    let mut databases = 0;
    for name in site.sql("show databases like 'appdb%'")?.lines() {
        databases += kilobytes(&Path::new(&data).join(name))?;
    }
    Ok([kilobytes(&site.path().join("backups"))?, kilobytes(&site.path().join("home"))?, databases])
}

#[test]
fn after_ten_upgrades_disk_use_is_level() -> Result<()> {
    let site = MariaSite::start()?;
    site.sql("use appdb; create table ballast (id int primary key, body text) select seq id, repeat(md5(seq), 31) body from seq_1_to_5000")?;
    let file = fs::read_to_string(site.path().join("cluster.toml"))?
        .replace("[policy]\n", "[policy]\nkeep_upgrades = 2\n");

    upgrade(&site, &prepare(&site, &file, 2, 1)?, "halted")?;
    roll_back(&site)?;
    upgrade(&site, &prepare(&site, &file, 2, 0)?, "completed")?;
    roll_back(&site)?;
    settles_at(&site, (2, 2, 2))?;

    let mut figures = Vec::new();
    for number in 2..=11 {
        upgrade(&site, &prepare(&site, &file, number, 0)?, "completed")?;
        // Release 1.0 was installed by hand, and users have written to the second failed database.
        settles_at(&site, (2, number.min(4) as usize, 1))?;
        let (used, agent) = (disk_use(&site)?, kilobytes(&site.group.agents[0].data())?);
        println!("after {number}.0: kB of backups, releases, databases {used:?}; of one agent {agent}");
        figures.push(used);
    }
    // The application writes a few rows a second.
    ensure!(figures[2].iter().zip(&figures[9]).all(|(third, tenth)| *tenth <= third + 1000), "{figures:?}");

    let without_n3 = fs::read_to_string(site.path().join("cluster.toml"))?;
    fs::write(
        site.path().join("smaller.toml"),
        without_n3
            .replace("[members.n3]", "[witnesses.n3]")
            .replace(&format!("values = {{ home = \"{}/home/n3\" }}\n", site.path().display()), ""),
    )?;
    ensure!(site.group.must(&["cluster", "apply", "smaller.toml"])?.stderr.contains("LK3042"));
    ensure!(!site.group.must(&["cluster", "apply", "cluster.toml"])?.stderr.contains("LK3042"));
    roll_back(&site)?;
    ensure!(site.sql("select version from appdb.schema_version")? == "10");

    let failed = site.sql("show databases like 'appdb%failed%'")?;
    plan(
        &site.group,
        &Vec::from_iter(["--clean-up"].into_iter().chain(failed.lines().flat_map(|name| ["--drop", name]))),
    )?;
    approve(&site.group)?;
    apply(&site.group)?;
    ends(&site, "completed")?;
    settles_at(&site, (1, 2, 0))?;
    ensure!(entries(&site.path().join("backups"), |_| true)? == 1);
    ensure!(site.mismatched()?.0 == 0);
    Ok(())
}
