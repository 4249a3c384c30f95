//! Replication, Agent jobs and the availability group are switched off and on by the adapter itself.

use super::{
    bed::Bed,
    restore,
    topology::{Carrier, FIRST, Group, Job, SECOND, Secondary, Topology},
};
use crate::steps::*;
use ServerSetting::{AgentJobs, AvailabilityGroup, Publications};
use lockkeeper_agent::host::Work;
use lockkeeper_core::{
    cluster::{Publisher, ServerSetting, Subscriber},
    ids::{DatabaseName, RolloutId},
    rollout::exempt::EXEMPT_TABLES,
    time::Millis,
    version::Version,
};
use lockkeeper_database::{Answer, DatabaseAdapter as _, DatabaseCode, ServerSettings as _};
use std::{
    fs,
    path::Path,
    sync::{Arc, Mutex, MutexGuard},
};

const OFF: &str = "\
exec sp_dropMERGEsubscription @publication = N'p', @subscriber = N'all'
GO
exec sp_dropMERGEpublication @publication = N'p'
GO
exec sp_replicationdboption @dbname = N'appdb', @value = N'false'
:connect sql2
exec sp_MERGEsubscription_cleanup @publisher = N'SQL1', @publisher_db = N'appdb', @publication = N'p'
";

const ON: &str = "\
exec sp_replicationdboption @dbname = N'appdb', @value = N'true'
exec sp_addMERGEpublication @publication = N'p'
exec sp_addMERGEarticle @publication = N'p', @source_object = N'record'
GO
exec sp_addMERGEsubscription @publication = N'p', @subscriber = N'SQL2', @sync_type = N'SYNC'
";

/// `off.sql`, `on.sql`, and for version `new` one that also publishes the table `added`.
pub fn write_scripts(directory: &Path, merge: bool, new: &str) {
    let (merge, sync) = if merge { ("merge", "none") } else { ("", "replication support only") };
    let more = ON.replace("GO", "exec sp_addMERGEarticle @publication = N'p', @source_object = N'added'\nGO");
    for (file, text) in [("off.sql", OFF), ("on.sql", ON), (&format!("on-{new}.sql"), &more)] {
        fs::write(directory.join(file), text.replace("MERGE", merge).replace("SYNC", sync)).unwrap();
    }
}

pub struct Pair {
    pub first: Bed,
    pub second: Bed,
    pub topology: Arc<Mutex<Topology>>,
    pub scripts: tempfile::TempDir,
}

impl Pair {
    pub fn new(topology: Topology) -> Self {
        let (first, second, topology) = (Bed::new(), Bed::new(), Arc::new(Mutex::new(topology)));
        let authorities = [&first, &second].map(|bed| &bed.spec.tls.as_ref().unwrap().ca);
        fs::write(authorities[0], authorities.map(|file| fs::read(file).unwrap()).concat()).unwrap();
        for (bed, name) in [(&first, FIRST), (&second, SECOND)] {
            bed.world().topology = Some((name, topology.clone()));
            bed.world().address = format!("{name}:{}", bed.spec.instances[0].rsplit(':').next().unwrap());
        }
        Self { first, second, topology, scripts: tempfile::tempdir().unwrap() }
    }

    fn replicated(merge: bool) -> Self {
        let mut pair = Self::new(Topology::replicated(merge));
        write_scripts(pair.scripts.path(), merge, "2.0");
        let spec = pair.second.spec.clone();
        let site =
            Subscriber { instances: spec.instances, name: spec.name, admin: spec.admin, tls: spec.tls };
        pair.second.spec.access.switched.subscribes = true;
        pair.first.spec.access.switched.replication = Some(Publisher {
            scripts: pair.scripts.path().display().to_string(),
            subscribers: [(DatabaseName::new("site-b").unwrap(), site)].into(),
            timeout: Millis::from_secs(60),
        });
        pair
    }

    fn in_group() -> Self {
        let mut pair = Self::new(Topology::in_group());
        pair.first.spec.access.switched.replicas =
            [&pair.first, &pair.second].map(|bed| bed.spec.instances[0].clone()).into();
        pair
    }

    pub fn state(&self) -> MutexGuard<'_, Topology> {
        self.topology.lock().unwrap()
    }

    fn group<T>(&self, with: impl FnOnce(&mut Group) -> T) -> T {
        with(self.state().group.as_mut().unwrap())
    }

    async fn read(&self, setting: ServerSetting) -> String {
        self.first.adapter("n3").read(setting).await.unwrap()
    }

    async fn off(&self, setting: ServerSetting) -> Answer<String> {
        self.first.adapter("n1").switch_off(setting, &work()).await
    }

    /// By another agent.
    async fn on(&self, setting: ServerSetting, version: &str) -> Answer<String> {
        self.first.adapter("n2").switch_on(setting, &Version::new(version).unwrap(), &work()).await
    }
}

fn work() -> Work {
    Rollout::new("c-1").work("n1", Do::Quiet, token(9))
}

#[track_caller]
fn assert_refused(answer: Answer<String>, names: &str) {
    let refusal = answer.unwrap_err();
    assert!(refusal.code == DatabaseCode::ServerSetting && refusal.text.contains(names), "{refusal}");
}

/// Whether the database could be locked now.
async fn is_quiet(bed: &Bed) -> bool {
    Rollout::new("c-1").try_step(&bed.adapter("n1"), "n1", Do::Quiet, token(10)).await.is_ok()
}

async fn unknown_clients(bed: &Bed) -> usize {
    bed.adapter("n1").foreign_locks().await.unwrap().writers.len()
}

#[tokio::test(flavor = "multi_thread")]
pub async fn replication_is_dropped_when_all_has_arrived_and_created_again() {
    for merge in [true, false] {
        let pair = Pair::replicated(merge);
        assert!(pair.first.check("switch replication off").await.is_ok());
        assert_eq!((unknown_clients(&pair.first).await, unknown_clients(&pair.second).await), (0, 0));
        assert!(!is_quiet(&pair.first).await && !is_quiet(&pair.second).await);
        pair.state().write();
        pair.state().stalled = true;
        let watch = async {
            while !pair
                .first
                .adapter("n2")
                .waits_for(Publications)
                .await
                .unwrap()
                .is_some_and(|who| who.contains(SECOND))
            {
                tokio::time::sleep(std::time::Duration::from_millis(20)).await;
            }
            assert_eq!(pair.state().made.len(), 4, "nothing is dropped while a row is on its way");
            pair.state().stalled = false;
        };
        tokio::join!(pair.off(Publications), watch).0.unwrap();
        assert_eq!(pair.read(Publications).await, "off");
        assert!(is_quiet(&pair.first).await && is_quiet(&pair.second).await);
        pair.on(Publications, "1.0").await.unwrap();
        assert_eq!(pair.read(Publications).await, "on");
        let state = pair.state();
        assert_eq!((state.made.len(), state.lost), (4, 0));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn agents_on_a_schedule_are_started_and_no_others() {
    let continuous = Carrier { continuous: true, runs: true, ..Carrier::default() };
    let pulling = Carrier { pulls: true, ..Carrier::default() };
    for (merge, carrier, starts) in
        [(true, pulling, 6), (false, Carrier::default(), 2), (true, continuous, 0)]
    {
        let pair = Pair::replicated(merge);
        pair.state().carrier = carrier;
        assert!(pair.first.check("switch replication off").await.is_ok());
        assert_eq!(pair.state().carrier.starts, 0, "a check changes nothing");
        pair.state().write();
        let both = async {
            pair.off(Publications).await.unwrap();
            pair.on(Publications, "1.0").await.unwrap();
        };
        tokio::time::timeout(std::time::Duration::from_secs(120), both).await.unwrap();
        let state = pair.state();
        assert_eq!((state.carrier.starts, state.lost), (starts, 0), "{carrier:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
pub async fn creating_replication_again_is_no_write_and_exempt_tables_are_told_apart() {
    let mut pair = Pair::replicated(false);
    pair.off(Publications).await.unwrap();
    let mut rollout;
    (pair.first, rollout, _) = restore::touch(pair.first).await;
    let adapter = pair.first.adapter("n1");
    rollout.inputs.insert(EXEMPT_TABLES.into(), r#"["record"]"#.into());
    let unlocked = rollout.step(&adapter, "n1", Do::Open, token(21)).await.outputs;
    let written =
        async || adapter.written_rows(&unlocked).await.map(|seen| (seen.rows, seen.all_exempt)).unwrap();
    pair.on(Publications, "1.0").await.unwrap();
    assert_eq!(written().await, (Some(0), false));
    pair.state().write();
    assert_eq!(written().await, (None, true));
    pair.first.world().shelf.write("appdb", "a user's row");
    assert_eq!(written().await, (None, false));
}

#[tokio::test(flavor = "multi_thread")]
async fn check_tells_the_backlog() {
    // The subscriber of a merge publication has a change of its own.
    for (merge, pulls, figures) in
        [(true, false, vec![741]), (false, false, vec![740, 74]), (false, true, vec![740, 74])]
    {
        let pair = Pair::replicated(merge);
        pair.state().carrier.pulls = pulls;
        pair.state().pending = 740;
        let told = pair.first.check("switch replication off").await.unwrap();
        let numbers = told.rsplit(';').next().unwrap().split(|c: char| !c.is_ascii_digit());
        assert_eq!(numbers.flat_map(str::parse::<u32>).collect::<Vec<_>>(), figures, "{told}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_agent_is_refused_beforehand() {
    for carrier in [
        Carrier { disabled: true, ..Carrier::default() },
        Carrier { continuous: true, pulls: true, ..Carrier::default() },
        Carrier { service_stopped: true, runs: true, ..Carrier::default() },
    ] {
        let pair = Pair::replicated(true);
        pair.state().carrier = carrier;
        assert_eq!(pair.first.check("switch replication off").await.unwrap_err(), "LK5249", "{carrier:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_table_is_published_by_its_versions_script_or_named() {
    let pair = Pair::replicated(true);
    pair.off(Publications).await.unwrap();
    pair.state()
        .tables
        .get_mut(FIRST)
        .unwrap()
        .extend(["added", "forgotten"].map(|name| (format!("[dbo].[{name}]"), 0)));
    let told = pair.on(Publications, "2.0").await.unwrap();
    assert!(pair.state().articles.contains("[dbo].[added]"));
    assert_eq!(
        ["[forgotten]", "[added]", "[archive]"].map(|table| told.contains(table)),
        [true, false, false],
        "{told}"
    );

    // The rollback restores fewer tables and rows than were there when it dropped the publication.
    pair.off(Publications).await.unwrap();
    let restored = Topology::replicated(true).tables;
    pair.state().tables = restored;
    pair.state().tables.get_mut(SECOND).unwrap().insert("[dbo].[archive]".to_owned(), 2);
    assert!(!pair.on(Publications, "1.0").await.unwrap().contains("[dbo]"));
}

#[tokio::test(flavor = "multi_thread")]
async fn what_could_not_come_back_is_refused_while_nothing_is_dropped() {
    type Damage = fn(&Pair);
    fn edit(pair: &Pair, file: &str, was: &str, is: &str) {
        let file = pair.scripts.path().join(file);
        fs::write(&file, fs::read_to_string(&file).unwrap().replace(was, is)).unwrap();
    }
    let damages: [(Damage, &str); 5] = [
        (|pair| pair.state().own_rowguid = true, "record"),
        (|pair| pair.state().third_site = true, "sql3"),
        (|pair| edit(pair, "on-2.0.sql", "none", "automatic"), "on-2.0.sql, line 6"),
        (|pair| edit(pair, "off.sql", "sql2", "sql9"), "sql9"),
        (|pair| fs::remove_file(pair.scripts.path().join("on.sql")).unwrap(), "on.sql"),
    ];
    for (damage, names) in damages {
        let pair = Pair::replicated(true);
        damage(&pair);
        assert_eq!(pair.first.check("switch replication off").await.unwrap_err(), "LK5249");
        assert_refused(pair.off(Publications).await, names);
        assert_eq!((pair.read(Publications).await.as_str(), pair.state().made.len()), ("on", 4));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_switch_that_failed_half_way_is_repeated_and_missing_rows_are_noticed() {
    let pair = Pair::replicated(true);
    let fail = |words: &[&str]| {
        pair.first.world().errors = words.iter().map(|words| ((*words).to_owned(), 1205)).collect()
    };
    fail(&["sp_dropmergepublication"]);
    assert_refused(pair.off(Publications).await, "off.sql, line 3");
    assert!(!["on", "off"].contains(&pair.read(Publications).await.as_str()));
    fail(&["sp_addmergesubscription"]);
    pair.off(Publications).await.unwrap();
    assert_refused(pair.on(Publications, "1.0").await, "on.sql, line 5");
    fail(&[]);
    let archive =
        |rows| pair.state().tables.get_mut(SECOND).unwrap().insert("[dbo].[archive]".to_owned(), rows);
    archive(6);
    assert_refused(pair.on(Publications, "1.0").await, "[dbo].[archive] of site-b");
    assert_ne!(pair.read(Publications).await, "on");
    archive(7);
    pair.on(Publications, "1.0").await.unwrap();
    assert_eq!(pair.read(Publications).await, "on");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_abort_does_not_wait_for_the_subscriber_that_caused_it() {
    let pair = Pair::replicated(true);
    pair.state().stalled = true;
    let adapter = pair.first.adapter("n2");
    tokio::select! {
        ended = pair.off(Publications) => panic!("{ended:?}"),
        () = async { while adapter.waits_for(Publications).await.unwrap().is_none() {} } => {}
    }
    pair.on(Publications, "1.0").await.unwrap();
    assert_eq!((pair.read(Publications).await.as_str(), pair.state().made.len()), ("on", 4));
}

#[tokio::test(flavor = "multi_thread")]
pub async fn only_the_jobs_that_were_enabled_come_back() {
    let mut pair = Pair::new(Topology::default());
    let job = |enabled, runs| Job { enabled, runs };
    let jobs =
        [("Ada's purge", job(true, true)), ("nightly", job(true, false)), ("retired", job(false, false))];
    pair.state().jobs = jobs.map(|(name, job)| (name.to_owned(), job)).into();
    assert_eq!(unknown_clients(&pair.first).await, 2);
    pair.first.spec.access.switched.jobs = true;
    assert_eq!(unknown_clients(&pair.first).await, 0);
    assert_eq!(pair.read(AgentJobs).await, "on");
    for _ in 0..2 {
        pair.off(AgentJobs).await.unwrap();
    }
    assert!(pair.read(AgentJobs).await.contains("Ada's purge"), "it still runs");
    pair.state().jobs.values_mut().for_each(|job| job.runs = false);
    assert!(pair.read(AgentJobs).await == "off" && is_quiet(&pair.first).await);
    pair.on(AgentJobs, "1.0").await.unwrap();
    let enabled = || pair.state().jobs.values().map(|job| job.enabled).collect::<Vec<_>>();
    assert_eq!((pair.read(AgentJobs).await.as_str(), enabled()), ("on", vec![true, true, false]));

    // A person has ended an earlier rollout by hand, and wants only one of them again.
    let earlier = Work { rollout: RolloutId(1), ..work() };
    pair.first.adapter("n1").switch_off(AgentJobs, &earlier).await.unwrap();
    pair.state().jobs.insert("nightly".to_owned(), job(true, false));
    pair.off(AgentJobs).await.unwrap();
    pair.on(AgentJobs, "1.0").await.unwrap();
    assert_eq!(enabled(), [false, true, false]);
}

#[tokio::test(flavor = "multi_thread")]
pub async fn a_database_leaves_its_group_is_restored_and_is_seeded_again() {
    let mut pair = Pair::in_group();
    assert!(pair.first.check("leave the availability group").await.is_ok());
    assert_eq!(pair.read(AvailabilityGroup).await, "on");
    pair.off(AvailabilityGroup).await.unwrap();
    assert_eq!(pair.read(AvailabilityGroup).await, "off");
    let mut rollout;
    (pair.first, rollout, _) = restore::touch(pair.first).await;
    rollout.step(&pair.first.adapter("n1"), "n1", Do::Restore, token(33)).await;
    assert!(pair.group(|group| group.needs_backup));

    // What somebody has recovered meanwhile is no longer ours.
    pair.group(|group| group.secondary = Secondary::Recovered);
    assert_refused(pair.on(AvailabilityGroup, "1.0").await, SECOND);
    assert_eq!(
        pair.group(|group| std::mem::replace(&mut group.secondary, Secondary::Restoring)),
        Secondary::Recovered
    );
    pair.on(AvailabilityGroup, "1.0").await.unwrap();
    assert_eq!(pair.read(AvailabilityGroup).await, "on");
    pair.group(|group| group.secondary = Secondary::Missing);
    assert!(pair.read(AvailabilityGroup).await.contains(SECOND));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_that_could_not_take_the_database_back_is_found_beforehand() {
    type Damage = fn(&mut Pair);
    let damages: [(Damage, &str); 5] = [
        (|pair| pair.group(|group| group.automatic_seeding = false), "LK5249"),
        (|pair| pair.group(|group| group.secondary = Secondary::Missing), "LK5249"),
        (|pair| pair.first.spec.access.switched.replicas.truncate(1), "LK5249"),
        (|pair| pair.first.spec.access.switched.replicas.clear(), DatabaseCode::Unsupported.as_str()),
        (|pair| pair.group(|group| group.primary = SECOND), DatabaseCode::Primary.as_str()),
    ];
    for (damage, code) in damages {
        let mut pair = Pair::in_group();
        damage(&mut pair);
        let checks = pair.first.adapter("n1").capabilities().await;
        assert!(
            checks.iter().any(|(_, said)| said.as_ref().is_err_and(|failure| failure.code == code)),
            "{code}: {checks:?}"
        );
    }
}
