//! Copies of a member that rehearse the upgrade beside production, as `docs/how-to/clones.md` says: isolated, a group of their
//! own with its own balancer, database and content. What they send to production is counted there.

use super::{ALFRESCO, BLANK, NEW, OLD, Repository, SETTINGS, SOLR_SETTINGS, copied};
use crate::bed::{
    CLIENT, DB, FRONT,
    arrivals::{self, AGENTS, Arrived},
    cluster_file::{PRODUCTION, Place},
    haproxy::Haproxy,
    host::Host,
    nodes::Nodes,
    postgres::Postgres,
    process::wait_for,
    site::{Ground, OLA, Site, behind_the_guard, binary, settings},
    tools,
};
use anyhow::{Context as _, Result, ensure};
use std::{
    collections::BTreeMap,
    fs,
    net::Ipv4Addr,
    path::{Path, PathBuf},
    time::Duration,
};

/// Any command but the rehearsal.
const WITHIN: Duration = Duration::from_secs(180);
/// For a rollout on two members.
const REHEARSED_WITHIN: Duration = Duration::from_secs(600);

/// Two, because the migrating node cannot also manage the lockout.
const PLACE: Place = Place {
    members: &[("c1", Ipv4Addr::new(10, 77, 0, 41)), ("c2", Ipv4Addr::new(10, 77, 0, 42))],
    front: Ipv4Addr::new(10, 77, 0, 43),
    db: Ipv4Addr::new(10, 77, 0, 44),
    approvals: 0,
};

/// The running clones. Fields drop in order: what runs on the hosts first, then the hosts.
#[derive(Debug)]
pub struct Clones<'a> {
    front: Haproxy,
    _postgres: Postgres,
    members: Vec<Host>,
    store: PathBuf,
    production: &'a Nodes,
}

impl<'a> Clones<'a> {
    /// Copies `n2` as it is now, with the database and the content; isolates the copies, starts the old release on them
    /// and makes them a group. Returns when that says of all of them that they are proven to be isolated.
    pub fn start(bed: &'a Repository) -> Result<Self> {
        let production = &bed.nodes;
        // Names of production too: that is how a copy finds it.
        let names = [PRODUCTION.members, PLACE.members].concat();
        let postgres = Postgres::start(production.plug(("clone-db", PLACE.db), &names)?, production.files())?;
        postgres.make(&[ALFRESCO.name, BLANK], ALFRESCO.login)?;
        postgres.restore(ALFRESCO.name, &production.postgres, &production.files().join("clones.dump"))?;
        // The product looks a second for every member that stands there, again and again. One is enough.
        postgres.ask(ALFRESCO.name, "delete from alf_cluster_member where host <> 'n1'")?;
        // After the database, so that every document it names is there.
        let store = production.files().join("clones");
        copied(&production.store(), &store)?;
        let members = PLACE.members.iter().map(|member| production.plug(*member, &names));
        let members = members.collect::<Result<Vec<_>>>()?;
        let front = production.plug(("clone-front", PLACE.front), &names)?;
        let served: Vec<&Host> = members.iter().collect();
        let front = Haproxy::start(front, &served, ALFRESCO.port, ALFRESCO.health)?;
        let clones = Self { front, _postgres: postgres, members, store, production };

        clones.count()?;
        for host in &clones.members {
            clones.copy_disk(host)?;
            // The control: nothing keeps a copy from production yet.
            let listener = format!("http://{FRONT}/");
            host.run(WITHIN, &["curl", "-s", "-m", "50", "-o", "/dev/null", &listener])?.ok()?;
            clones.start_too_early(host)?;
            clones.isolate(host)?;
        }
        let before = clones.arrived()?;
        ensure!(before["front"].others > 0, "a copy that was not isolated yet was not counted: {before:?}");
        clones.count()?;
        for host in &clones.members {
            ALFRESCO.bring_up(host)?;
            clones.front.wait_up(host.name())?;
        }
        clones.found()?;
        Ok(clones)
    }

    /// The disk of a member, with the settings that somebody changes on a copy.
    fn copy_disk(&self, host: &Host) -> Result<()> {
        let from = self.production.members[1].directory();
        for part in ["opt", "etc/alfresco", "lib/lockkeeper"] {
            copied(&from.join(part), &host.directory().join(part))?;
        }
        let (old, new) = (self.production.store(), self.store.display().to_string());
        let own = [&[SETTINGS][..], &SOLR_SETTINGS].concat();
        let releases = [OLD, NEW].into_iter().flat_map(|release| own.iter().map(move |file| (release, file)));
        let releases = releases.map(|(release, file)| format!("opt/alfresco/{release}/{file}"));
        let others = ["first-start.properties.template", "blank.properties"];
        for file in releases.chain(others.map(|file| format!("etc/alfresco/{file}"))) {
            let file = host.directory().join(file);
            let text = fs::read_to_string(&file)?.replace(&DB.to_string(), &PLACE.db.to_string());
            fs::write(&file, text.replace(tools::path(&old)?, &new))?;
        }
        Ok(())
    }

    /// Somebody boots the copy as it is, where it reaches production: its application is refused.
    fn start_too_early(&self, host: &Host) -> Result<()> {
        let settings = "etc/lockkeeper/agent.toml";
        fs::create_dir_all(host.directory().join("etc/lockkeeper"))?;
        fs::copy(self.production.members[1].directory().join(settings), host.directory().join(settings))?;
        let ran = behind_the_guard(host, &["/opt/alfresco/alfrescoctl", "start"])?;
        ensure!(
            ran.code == 3 && ran.stderr.contains("refused[LK7412]"),
            "a copy of n2 was started beside it: {}{}",
            ran.stdout,
            ran.stderr
        );
        ensure!(ALFRESCO.control(host, &["status"]).is_err(), "it was refused and runs all the same");
        Ok(())
    }

    /// Isolated before anything of it starts, wiped, and isolated again at once: the note went with the data. An agent
    /// that finds it when it starts keeps the isolation proven.
    fn isolate(&self, host: &Host) -> Result<()> {
        settings(self, host)?;
        let lockkeeper = binary()?;
        let must = |words: &[&str]| -> Result<()> {
            let words = [&[lockkeeper.as_str()][..], words].concat();
            host.run(WITHIN, &words)?.ok().map(drop)
        };
        must(&["isolate", host.name(), "--reason", "a rehearsal"])?;
        fs::remove_dir_all(host.directory().join("lib/lockkeeper"))?;
        must(&["isolate", host.name(), "--reason", "a rehearsal"])?;
        must(&["isolation", "verify", host.name()])
    }

    /// Their agents run until their hosts end.
    fn found(&self) -> Result<()> {
        let site = Site::beside(self)?;
        wait_for("the clones to be proven isolated", WITHIN, || {
            let status = site.json(self, 0, &["status", "--json"])?;
            let members = status["members"].as_array().context("members")?;
            let proven = members.iter().filter(|member| member["isolation_proven"] == true).count();
            Ok((proven == self.members.len()).then_some(()))
        })
    }

    /// `lockkeeper rehearse` at the desk, which reaches the clones. Both files are places on production's first member,
    /// where people carry them from and to. Answers what it said.
    pub fn rehearse(&self, plan: &str, timings: &str) -> Result<String> {
        let seen = |host: &Host, file: &str| host.directory().join(file.trim_start_matches('/'));
        let first = &self.production.members[0];
        let (plan, timings) = (seen(first, plan), seen(first, timings));
        let context = seen(&self.members[0], OLA);
        let lockkeeper = binary()?;
        let words = [
            lockkeeper.as_str(),
            "rehearse",
            tools::path(&plan)?,
            "--clones",
            tools::path(&context)?,
            "-o",
            tools::path(&timings)?,
            "--yes",
        ];
        self.desk().run(REHEARSED_WITHIN, &words)?.ok()
    }

    /// Counts their packets on every host of production, from now on. The desk is none: the clones are worked from there.
    fn count(&self) -> Result<()> {
        let mut senders = vec![PLACE.front, PLACE.db];
        senders.extend(PLACE.members.iter().map(|(_, address)| *address));
        self.listeners().try_for_each(|host| arrivals::count(host, &senders))
    }

    /// What reached production since they were isolated, by host.
    pub fn arrived(&self) -> Result<BTreeMap<String, Arrived>> {
        self.listeners().map(|host| Ok((host.name().to_owned(), arrivals::arrived(host)?))).collect()
    }

    fn listeners(&self) -> impl Iterator<Item = &Host> {
        let shared = [&self.production.haproxy.host, &self.production.postgres.host];
        self.production.members.iter().chain(shared)
    }
}

impl Ground for Clones<'_> {
    fn hosts(&self) -> Vec<&Host> {
        self.members.iter().collect()
    }

    fn desk(&self) -> &Host {
        self.production.desk()
    }

    fn files(&self) -> &Path {
        self.production.files()
    }

    fn cluster_file(&self) -> String {
        self.production.cluster_file_at(&PLACE, &self.store)
    }

    fn target(&self) -> &str {
        self.production.target()
    }

    /// Production's addresses are named: the list of peers that a copy brought along is wiped.
    fn agent_settings(&self) -> String {
        let mut allow = vec![format!("{}:5432", PLACE.db), PLACE.front.to_string(), CLIENT.to_string()];
        allow.extend(PLACE.members.iter().map(|(_, address)| address.to_string()));
        let mut forbidden = vec![format!("{DB}:5432"), format!("{FRONT}:80")];
        forbidden.extend(PRODUCTION.members.iter().map(|(_, address)| format!("{address}:{AGENTS}")));
        // Lists of plain texts are written alike in both.
        format!("[isolation]\nallow     = {allow:?}\nforbidden = {forbidden:?}\n")
    }
}
