//! `self-test --jobs --replication` against the scripted server.

use super::{
    bed::Bed,
    clients::WithClients,
    server::{LogIn, Script},
    topology::{FIRST, Job, SECOND, Topology, literal, rows},
    world::{Reply, World},
};
use crate::{self_test::*, tsql::faults};
use lockkeeper_database::self_test::{CheckOutcome, Extras, Section};
use std::{
    collections::BTreeSet,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard},
};

const BOTH: Extras = Extras { jobs: true, replication: true };
const SITES_JOB: &str = "nightly purge";

/// One server on which the scratch database publishes to its neighbour. To the [`Topology`] they are `appdb` on two servers.
struct WithAgent {
    clients: WithClients,
    world: Arc<Mutex<World>>,
    model: Mutex<Model>,
}

#[derive(Default)]
struct Model {
    topology: Topology,
    scratch: String,
    /// Jobs without a step in the scratch database.
    other_jobs: BTreeSet<String>,
    /// How many more looks at the jobs the running one lasts.
    looks: u32,
    no_agent: bool,
    no_distributor: bool,
    /// A fault: a job's run is not listed.
    hides_runs: bool,
    /// A fault: rows are reported as delivered, and are not.
    drops_rows: bool,
}

impl Script for WithAgent {
    fn log_in(&self, asked: &LogIn) -> Result<u32, u32> {
        self.clients.log_in(asked)
    }

    fn answer(&self, session: u32, inside: &str, sql: &str) -> Reply {
        self.clients.state().heard.insert(sql.to_owned());
        let own = self.model().answer(&mut self.world.lock().unwrap(), inside, sql);
        own.unwrap_or_else(|| self.clients.answer(session, inside, sql))
    }

    fn log_out(&self, session: u32) {
        self.clients.log_out(session);
    }
}

impl WithAgent {
    fn model(&self) -> MutexGuard<'_, Model> {
        self.model.lock().unwrap()
    }

    /// Databases, jobs, and what there is of replication.
    fn state(&self) -> String {
        let model = self.model();
        format!("{} {:?} {:?}", self.world.lock().unwrap().shelf.names(), model.jobs(), model.topology.made)
    }
}

impl Model {
    /// A subscription has a job, which only dropping the subscription removes.
    fn jobs(&self) -> Vec<String> {
        let carrier =
            self.topology.made.contains("subscription").then(|| format!("SQL1-{}-p-SQL1-7", self.scratch));
        self.topology.jobs.keys().chain(&self.other_jobs).cloned().chain(carrier).collect()
    }

    fn answer(&mut self, world: &mut World, inside: &str, sql: &str) -> Option<Reply> {
        if let Some(name) = sql.strip_prefix("create database [").filter(|name| !name.contains("_neighbour"))
        {
            name.trim_end_matches(']').clone_into(&mut self.scratch);
        }
        let seat = if inside.ends_with("_neighbour") { SECOND } else { FIRST };
        if let Some(reply) = self.job(world, sql).or_else(|| self.replication(seat, sql)) {
            return Some(reply);
        }
        if self.scratch.is_empty() {
            return None;
        }
        let sql = sql
            .replace(&format!("{}_neighbour]", self.scratch), "appdb]")
            .replace(&format!("[{}]", self.scratch), "[appdb]");
        Some(match self.topology.answer(seat, &mut world.shelf, &sql)? {
            Reply::Rows(mut rows) => {
                rows.iter_mut()
                    .flatten()
                    .for_each(|cell| *cell = cell.replace("[appdb]", &format!("[{}]", self.scratch)));
                Reply::Rows(rows)
            }
            other => other,
        })
    }

    fn job(&mut self, world: &mut World, sql: &str) -> Option<Reply> {
        if sql.contains("as agent_runs") {
            return Some(rows((!self.no_agent).then_some([1])));
        } else if sql.contains("as job from") {
            return Some(rows(self.jobs().into_iter().map(|name| [name])));
        } else if sql.starts_with("select convert(nvarchar(1), enabled)") {
            return Some(rows([[u8::from(
                self.topology.jobs.get(&literal(sql, "name = ")).is_none_or(|job| job.enabled),
            )]]));
        } else if sql.contains("sysjobhistory") {
            return Some(rows([[format!("{FIRST} has lost its way")]]));
        } else if sql.contains("sp_add_job ") && literal(sql, "@database_name = ") == self.scratch {
            self.topology.jobs.insert(literal(sql, "@job_name = "), Job { enabled: true, runs: false });
        } else if sql.contains("sp_add_job ") {
            self.other_jobs.insert(literal(sql, "@job_name = "));
        } else if sql.contains("sp_start_job @job_name") {
            self.topology.jobs.get_mut(&literal(sql, "@job_name = "))?.runs = !self.hides_runs;
            self.looks = 4;
            world.shelf.write(&self.scratch, "b");
        } else if sql.contains("sp_delete_job") {
            self.topology.jobs.remove(&literal(sql, "@job_name = "));
            self.other_jobs.remove(&literal(sql, "@job_name = "));
        } else {
            if sql.contains("sysjobactivity") && self.looks > 0 && !self.hides_runs {
                self.looks -= 1;
                if self.looks == 0 {
                    self.topology.jobs.values_mut().for_each(|job| job.runs = false);
                    world.shelf.write(&self.scratch, "e");
                }
            }
            return None;
        }
        Some(Reply::Rows(Vec::new()))
    }

    fn replication(&mut self, seat: &'static str, sql: &str) -> Option<Reply> {
        let topology = &mut self.topology;
        let table = |words: &str| Some(format!("[dbo].[{}]", sql.split_once(words)?.1.split(' ').next()?));
        let is_published = topology.made.contains("published");
        if sql.contains("is_distributor") {
            return Some(rows((!self.no_distributor).then_some(["distribution"])));
        } else if sql.contains("as published") {
            return Some(rows(
                (is_published && literal(sql, "name = ") == self.scratch).then_some([&self.scratch]),
            ));
        } else if is_published && sql.ends_with(&format!("drop database [{}]", self.scratch)) {
            return Some(Reply::Error(3724));
        } else if let Some(table) = table("as arrived from dbo.") {
            let sent = topology.tables[FIRST][&table] - topology.pending - topology.lost;
            return Some(rows([[topology.tables[SECOND][&table] + if self.drops_rows { 0 } else { sent }]]));
        } else if let Some(table) = table("create table dbo.") {
            topology.merge = table.contains("merged");
            topology.tables.entry(seat).or_default().insert(table, 0);
        } else if let Some(table) = table("insert into dbo.") {
            *topology.tables.get_mut(seat)?.get_mut(&table)? += 1;
            if seat == FIRST {
                topology.write();
            }
        } else if sql.contains(".sys.sp_drop") && sql.contains("subscription") {
            topology.made.retain(|part| !["subscription", "subscribed"].contains(part));
        } else if sql.contains("sp_removedbreplication") {
            topology.made.retain(|part| ["subscription", "subscribed"].contains(part));
        } else {
            return None;
        }
        Some(Reply::Rows(Vec::new()))
    }
}

fn bed() -> (Bed, Arc<WithAgent>) {
    let model = Mutex::new(Model { other_jobs: [SITES_JOB.to_owned()].into(), ..Model::default() });
    Bed::behind(|world| WithAgent { clients: WithClients::new(world.clone()), world, model })
}

async fn tested(bed: &Bed, extras: Extras) -> Section {
    with_extras(&bed.spec, PathBuf::new(), extras, |_| Then::Continue).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_and_both_kinds_of_replication_pass_and_leave_nothing() {
    let (bed, script) = bed();
    let before = script.state();
    let section = tested(&bed, BOTH).await;
    let last = ["unlock", "jobs", "merge-replication", "transactional-replication", "clean-up"];
    assert!(with(&section, CheckOutcome::Passed).ends_with(&last), "{section:#?}");
    assert_eq!(script.state(), before);
    // Three merges or one delivery, for each of four switches.
    assert_eq!(script.model().topology.carrier.starts, 4 * 3 + 4);

    let heard = script.clients.state().heard.clone();
    let is_new = |batch: &String| {
        ["msdb.dbo.s", "exec sp_", "dbo.merged", "publish"].iter().any(|words| batch.contains(words))
    };
    assert_eq!(faults(&Vec::from_iter(heard.into_iter().filter(is_new))), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_without_agent_or_distributor_is_not_set_up() {
    let (bed, script) = bed();
    script.model().no_distributor = true;
    let section = tested(&bed, BOTH).await;
    assert_eq!(with(&section, CheckOutcome::NotTried), BOTH.checks()[1..], "{section:#?}");
    script.model().no_agent = true;
    assert_eq!(with(&tested(&bed, BOTH).await, CheckOutcome::NotTried), BOTH.checks());
    assert!(!script.clients.state().heard.iter().any(|batch| batch.contains("sp_replicationdboption")));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_that_runs_unseen_and_a_row_that_never_arrives_are_noticed() {
    let (bed, script) = bed();
    let before = script.state();
    script.model().hides_runs = true;
    script.model().drops_rows = true;
    let section = tested(&bed, BOTH).await;
    assert_eq!(with(&section, CheckOutcome::Failed), BOTH.checks(), "{section:#?}");
    for check in section.checks.iter().filter(|check| check.outcome == CheckOutcome::Failed) {
        assert!(check.code == "LK7036" && check.text.contains("<host> has lost its way"), "{check:?}");
    }
    assert_eq!(script.state(), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_run_removes_the_jobs_and_the_publication_of_one_that_was_killed() {
    let (bed, script) = bed();
    let before = script.state();
    script.model().topology.stalled = true;
    tokio::select! {
        section = tested(&bed, BOTH) => panic!("{section:#?}"),
        () = async {
            while script.model().topology.carrier.starts == 0 {
                tokio::time::sleep(std::time::Duration::from_millis(20)).await;
            }
        } => {}
    }
    assert_eq!(script.model().jobs().len(), 4);
    let next = watched(&bed.spec, PathBuf::new(), at("leftovers", Then::Interrupt)).await.unwrap();
    assert_eq!(next.outcome("leftovers"), Some(CheckOutcome::Passed), "{next:#?}");
    assert_eq!(script.state(), before);
}
