//! Other databases on the same server, and their users: the lockout of one database does not affect them.

use crate::engine::*;
use std::{
    process::{Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    thread::JoinHandle,
};

/// An application that writes one row after the other into a database of its own: by sessions that stay, and by a new one for
/// each request.
struct Neighbour {
    over: Arc<AtomicBool>,
    asked: Arc<AtomicU32>,
    clients: Vec<JoinHandle<Vec<String>>>,
}

impl Neighbour {
    fn start(bed: &Bed) -> Self {
        bed.server.sql("postgres", "create role billing login password 'billing-secret'");
        bed.server.sql("postgres", "create database billing owner billing");
        bed.server
            .sql("billing", "set role billing; create table bill (id int generated always as identity)");
        let (over, asked) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU32::new(0)));
        let psql = |arguments: &[&str]| {
            let mut psql = bed.server.psql("billing", "billing");
            psql.args(["-q", "-v", "ON_ERROR_STOP=1"]).args(arguments).stdout(Stdio::null());
            psql
        };
        let insert = "insert into bill default values";
        let pool = (0..2).map(|_| psql(&["-c", insert, "-c", "select pg_sleep(600)"]));
        let clients = pool.map(|psql| stays(psql, over.clone())).collect();
        let mut neighbour = Self { over, asked, clients };
        neighbour.clients.push(asks(psql(&["-c", insert]), neighbour.over.clone(), neighbour.asked.clone()));
        neighbour.goes_on();
        neighbour
    }

    /// Waits for a few more answers.
    fn goes_on(&self) {
        let from = self.asked.load(Ordering::Relaxed);
        wait_for("the neighbour is served", || {
            self.asked.load(Ordering::Relaxed) > from + 2 || self.clients.iter().any(JoinHandle::is_finished)
        });
    }

    /// What it was refused, and how much it asked.
    fn stop(self, bed: &Bed) -> (Vec<String>, u32) {
        let sleeping =
            "select count(*) from pg_stat_activity where usename = 'billing' and query like '%pg_sleep%'";
        assert_eq!(bed.server.sql("postgres", sleeping), "2", "its pool is as it was");
        self.over.store(true, Ordering::Relaxed);
        let end = "select count(pg_cancel_backend(pid)) from pg_stat_activity where query like '%pg_sleep%' and usename = 'billing'";
        bed.server.sql("postgres", end);
        let refused = self.clients.into_iter().flat_map(|client| client.join().unwrap()).collect();
        (refused, self.asked.load(Ordering::Relaxed))
    }
}

/// A session of a pool; what it is told before it is over is a lost request.
fn stays(mut psql: Command, over: Arc<AtomicBool>) -> JoinHandle<Vec<String>> {
    std::thread::spawn(move || {
        let output = psql.output().unwrap();
        let refused = !over.load(Ordering::Relaxed);
        refused.then(|| String::from_utf8_lossy(&output.stderr).into_owned()).into_iter().collect()
    })
}

/// New sessions all the time.
fn asks(mut psql: Command, over: Arc<AtomicBool>, asked: Arc<AtomicU32>) -> JoinHandle<Vec<String>> {
    std::thread::spawn(move || {
        let mut refused = Vec::new();
        while !over.load(Ordering::Relaxed) {
            let output = psql.output().unwrap();
            if !output.status.success() {
                refused.push(String::from_utf8_lossy(&output.stderr).into_owned());
            }
            asked.fetch_add(1, Ordering::Relaxed);
        }
        refused
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn an_application_of_another_database_loses_no_request() {
    let bed = Bed::new();
    // Personal logins by the hundred: none of them is touched, and none needs to be noted.
    bed.server.sql(
        "postgres",
        "do $$ begin for n in 1..500 loop execute format('create role %I login', 'quite_a_long_login_name_' || n); end loop; end $$",
    );
    let before = (bed.logins(), bed.privileges());
    let neighbour = Neighbour::start(&bed);
    let (executor, migrator) = (bed.adapter("n1"), bed.adapter("n2"));
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    for (what, index) in [(Do::Quiet, 10), (Do::LockOut, 11), (Do::Backup, 12), (Do::Prove, 13)] {
        rollout.step(&executor, "n1", what, token(index)).await;
    }
    assert_eq!(rollout.captured.as_deref(), Some(TAKEN));
    assert!(!bed.can_enter("app"));
    neighbour.goes_on();
    rollout.step(&migrator, "n2", Do::CreateLogin, token(20)).await;
    for (what, index) in [(Do::Admit, 20), (Do::Close, 20), (Do::Restore, 25), (Do::Open, 30)] {
        rollout.step(&executor, "n1", what, token(index)).await;
        neighbour.goes_on();
    }
    let (refused, asked) = neighbour.stop(&bed);
    assert_eq!(refused, Vec::<String>::new());
    let written = bed.server.sql("billing", "select count(*) from bill");
    assert_eq!(written, (asked + 2).to_string(), "every answer is a row");
    let after = bed.logins().replace("billing,", "");
    assert_eq!((after, bed.privileges()), before);
}

/// The application's login gets in elsewhere, and by its rights as the owner it could do this from there.
#[tokio::test(flavor = "multi_thread")]
async fn the_owner_cannot_drop_its_database_during_the_lockout() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1");
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    let drop = |database: &str| {
        let mut psql = bed.server.psql("app", "postgres");
        psql.args(["-c", &format!("drop database \"{database}\"")]).output().unwrap()
    };
    let refused = drop("appdb");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("template"), "{refused:?}");
    rollout.step(&executor, "n1", Do::Open, token(15)).await;
    assert!(drop("appdb").status.success(), "afterwards it is the owner's again");
}

/// Whoever may make databases could copy a template.
#[tokio::test(flavor = "multi_thread")]
async fn nobody_gets_to_read_what_he_could_not_before() {
    let bed = Bed::new();
    bed.server.sql("postgres", "create role maker login createdb password 'maker-secret'");
    let mut rollout = Rollout::new("c-1");
    rollout.step(&bed.adapter("n1"), "n1", Do::LockOut, token(14)).await;
    let copied =
        bed.server.psql("maker", "postgres").args(["-c", "create database mine template appdb"]).output();
    assert!(!copied.unwrap().status.success());
    rollout.step(&bed.adapter("n1"), "n1", Do::Open, token(15)).await;
}
