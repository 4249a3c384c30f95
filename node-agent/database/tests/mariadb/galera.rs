//! Three real Galera nodes. The adapter works on node 0, the oldest, as long as that lives.

use super::{
    bed::*,
    galera_bed::{Galera, until_status},
};
use crate::contract::cycle::upgrade;
use lockkeeper_agent::host::{Failure, Precheck};
use lockkeeper_database::{Copied, DatabaseAdapter};
use std::process::{Child, Command, Stdio};

/// A process that ends with the test.
struct Running(Child);

impl Running {
    fn start(command: &mut Command) -> Self {
        Self(command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

fn sessions(node: &Server, condition: &str) -> String {
    node.sql("", &format!("select count(*) from information_schema.processlist where {condition}"))
}

/// An idle session.
fn connect(node: &Server, user: &str, password: &str) -> Running {
    let client = Running::start(node.client(user, "appdb").env("MYSQL_PWD", password));
    wait_for("it is connected", || sessions(node, &format!("user = '{user}' and command = 'Sleep'")) == "1");
    client
}

/// The last line of `check`, or its first failure.
async fn check(bed: &Bed) -> Result<String, Failure> {
    bed.adapter("n1").capabilities().await.into_iter().try_fold(String::new(), |_, (_, seen)| seen)
}

/// Locks, backs up and verifies.
async fn backed_up(executor: &dyn DatabaseAdapter) -> Rollout {
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    for (key, value) in [("query", SCHEMA), ("before", "23"), ("after", "26")] {
        rollout.inputs.insert(format!("schema.main.{key}"), value.into());
    }
    for (what, index) in [(Do::LockOut, 11), (Do::Backup, 12), (Do::Prove, 13)] {
        rollout.step(executor, "n1", what, token(index)).await;
    }
    rollout
}

#[tokio::test(flavor = "multi_thread")]
async fn sessions_and_locks_count_on_nodes_that_are_not_listed() {
    let mut galera = Galera::start(true);
    galera.bed.spec.instances = vec![galera.address(1)];
    let (executor, migrator) = (galera.bed.adapter("n1"), galera.bed.adapter("n2"));
    let seen = executor.replication(None).await.unwrap().unwrap();
    assert_eq!((seen.primary, seen.standbys.len()), (galera.address(0), 2));

    let _writer = connect(galera.node(2), "app", "app-secret");
    assert_eq!(executor.foreign_locks().await.unwrap().writers.len(), 1);
    let mut rollout = Rollout::new("c-1");
    let Precheck::Blocked(blocked) = executor.precheck(&rollout.work("n1", Do::LockOut, token(11))).await
    else {
        panic!("the writer was not seen");
    };
    assert!(blocked.code == "LK5202" && blocked.text.contains(&galera.address(2)), "{blocked:?}");
    // The same session, if it is a proxy's.
    galera.bed.spec.access.poolers = ["127.0.0.1".parse().unwrap()].into();
    rollout.step(&galera.bed.adapter("n1"), "n1", Do::Quiet, token(10)).await;
    assert_eq!(sessions(galera.node(2), "user = 'app'"), "0");

    let hold = "select get_lock('lockkeeper', 0), sleep(600)";
    let agent = Running::start(galera.node(2).client("lockkeeper", "").args(["-e", hold]));
    wait_for("it has the lock", || galera.node(2).sql("", "select is_free_lock('lockkeeper')") == "0");
    assert_eq!(act_refused(&executor, &rollout.work("n1", Do::LockOut, token(11))).await.code, "LK5231");
    drop(agent);

    let mut rollout = backed_up(&executor).await;
    let [login, password] = rollout.admitted(&executor, &migrator).await;
    assert!((0..3).all(|at| !galera.can_write(at)));
    let _tool = connect(galera.node(2), &login, &password);
    let watched = rollout.work("n2", Do::CreateLogin, token(20));
    migrator.watch(&watched).await.unwrap();
    galera.node(2).sql("", "set wsrep_on = off; alter user app account unlock");
    assert_eq!(migrator.watch(&watched).await.unwrap_err().code.as_str(), "LK5234");
    galera.node(2).sql("", "set wsrep_on = off; alter user app account lock");
    upgrade(&migrator, &watched).await;
    assert_eq!(rollout.step(&executor, "n1", Do::Close, token(20)).await.outputs["judge.main"], "26");
    assert_eq!(sessions(galera.node(2), &format!("user = '{login}'")), "0");

    // A node that has stopped applying keeps users out.
    let pause = Running::start(
        galera.node(2).client("lockkeeper", "").args(["-e", "flush tables with read lock; do sleep(600)"]),
    );
    until_status(galera.node(2), "local_state_comment", "Donor/Desynced");
    assert_eq!(refused(&executor, &rollout.work("n1", Do::Open, token(30))).await, "LK5248");
    drop(pause);
    rollout.step(&executor, "n1", Do::Open, token(30)).await;
    assert!((0..3).all(|at| galera.can_write(at)));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_is_restored_on_all_nodes_after_its_own_died_in_a_schema_change() {
    let mut galera = Galera::start(false);
    galera.node(0).sql(
        "appdb",
        "create sequence spread increment by 0; create event nightly on schedule every 1 day do select 1",
    );
    // Each node leaves counters at its own offset.
    for at in 0..3 {
        galera
            .node(at)
            .sql("appdb", "set wsrep_sync_wait = 15; insert into record (body) values (nextval(spread))");
    }
    let (executor, migrator) = (galera.bed.adapter("n1"), galera.bed.adapter("n2"));
    let identity = executor.facts(SCHEMA).await.unwrap().identity;
    let mut rollout = backed_up(&executor).await;
    let content = "checksum table metadata, record, part; select * from recent; select next_not_cached_value from ticket";
    let before = galera.node(0).sql("appdb", content);
    let [login, password] = rollout.admitted(&executor, &migrator).await;
    let slow = "alter table record add slow char(128) as (sha2(repeat(body, 200000), 512)) stored";
    let _tool =
        Running::start(galera.node(0).client(&login, "appdb").env("MYSQL_PWD", password).args(["-e", slow]));
    wait_for("the others apply it", || sessions(galera.node(1), "info like 'alter table%'") == "1");
    galera.kill(0);
    let killed = std::time::Instant::now();

    // The survivors finish the statement; nothing may be concluded before.
    while let Precheck::Blocked(blocked) = executor.precheck(&rollout.work("n1", Do::Close, token(20))).await
    {
        assert!(blocked.code == "LK5248" && killed.elapsed().as_secs() < 600, "{blocked:?}");
    }
    assert!((1..3).all(|at| sessions(galera.node(at), "info like 'alter table%'") == "0"));
    let closed = rollout.step(&executor, "n1", Do::Close, token(20)).await;
    assert!(closed.outputs["judge.main"].starts_with("23 as before, but"), "{closed:?}");
    assert_eq!(executor.facts(SCHEMA).await.unwrap().identity, identity);
    rollout.step(&executor, "n1", Do::Restore, token(30)).await;
    galera.rejoin(0);
    assert!(!galera.can_write(0), "the lockout came with the state transfer");
    rollout.step(&executor, "n1", Do::Open, token(31)).await;
    for at in 0..3 {
        assert_eq!(galera.node(at).sql("appdb", content), before, "node {at}");
    }
    assert_eq!(galera.node(1).sql("", "select status from information_schema.events"), "ENABLED");
    for at in 0..3 {
        let unused = "select nextval(spread) > (select max(body + 0) from record where id > 500 and body <> 'written')";
        assert_eq!(galera.node(at).sql("appdb", unused), "1");
        assert!(galera.can_write(at));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_outlives_its_node_but_no_write_on_another() {
    let mut galera = Galera::start(false);
    let executor = galera.bed.adapter("n1");
    let mut rollout = Rollout::new("c-1");
    rollout.step(&executor, "n1", Do::Backup, token(12)).await;
    // Like a host without power, it closes no connection.
    galera.node(0).freeze();
    rollout.step(&executor, "n1", Do::Prove, token(13)).await;
    galera.kill(0);
    assert!(galera.can_write(2));
    assert_eq!(act_refused(&executor, &rollout.work("n1", Do::Prove, token(14))).await.code, "LK5223");
}

#[tokio::test(flavor = "multi_thread")]
async fn check_refuses_what_cannot_be_served_and_names_it() {
    let mut galera = Galera::start(false);
    let _arbitrator = Running::start(Command::new("garbd").current_dir(galera.bed.home()).args([
        "--group=my_wsrep_cluster".to_owned(),
        format!("--address=gcomm://127.0.0.1:{}", galera.ports[0][1]),
        format!("--options=gmcast.listen_addr=tcp://127.0.0.1:{}", galera.ports[3][1]),
    ]));
    until_status(galera.node(0), "cluster_size", "4");
    let told = check(&galera.bed).await.unwrap();
    assert!((0..3).all(|at| told.contains(&galera.address(at))), "{told}");

    let (one, other) = (galera.bed.adapter("n1"), galera.bed.adapter("n2"));
    let Copied::Ready(copy) = one.copier().unwrap().copy(None, &|_| {}).await.unwrap() else {
        panic!("no copy")
    };
    assert_eq!((copy.value(SCHEMA).await.unwrap().as_str(), copy.servers().len()), ("23", 3));
    // A second trial now works on another node, and must not sweep the first away.
    galera.node(0).sql("", "set global read_only = 1");
    assert!(matches!(other.copier().unwrap().copy(None, &|_| {}).await.unwrap(), Copied::Elsewhere));
    galera.node(0).sql("", "set global read_only = 0");
    drop(copy);
    one.copier().unwrap().clean().await.unwrap();
    let large =
        "create table big (body longblob); insert into big select repeat('x', 500000) from seq_1_to_220";
    galera.node(0).sql("appdb", &format!("set wsrep_on = off; {large}; analyze table big"));
    assert!(matches!(one.copier().unwrap().copy(None, &|_| {}).await.unwrap(), Copied::NotApart(_)));
    galera.node(0).sql("appdb", "set wsrep_on = off; drop table big");

    galera.node(0).sql("appdb", "create event first on schedule every 1 day do select 1");
    for (fault, repair, named) in [
        ("create table plain (id int) engine = MyISAM", "drop table plain", "plain (MyISAM)"),
        ("set global wsrep_osu_method = RSU", "set global wsrep_osu_method = TOI", "RSU"),
        ("create event twin on schedule every 1 day do select 1", "drop event twin", "twin"),
        (
            "set wsrep_on = off; create user stray; grant insert on appdb.* to stray",
            "drop user if exists stray",
            "stray@%",
        ),
    ] {
        galera.node(2).sql("appdb", fault);
        let failure = check(&galera.bed).await.unwrap_err();
        assert!(failure.code == "LK5228" && failure.text.contains(named), "{failure}");
        galera.node(2).sql("appdb", repair);
    }

    let unlisted = galera.bed.spec.instances.pop().unwrap();
    let failure = check(&galera.bed).await.unwrap_err();
    assert!(failure.code == "LK5248" && failure.text.contains("wsrep_node_incoming_address"), "{failure}");
    galera.bed.spec.instances.push(unlisted);

    galera.node(2).sql("", "set global wsrep_provider_options = 'gmcast.isolate=1'");
    until_status(galera.node(0), "cluster_size", "3");
    let failure = check(&galera.bed).await.unwrap_err();
    assert!(failure.code == "LK5248" && failure.text.contains(&galera.address(2)), "{failure}");
    assert_eq!(one.facts(SCHEMA).await.unwrap().schema, "23", "reading goes on");
    galera.kill(2);
    check(&galera.bed).await.unwrap();
    let standbys = one.replication(None).await.unwrap().unwrap().standbys;
    assert!(
        standbys.iter().any(|node| node.name == galera.address(2) && node.position.is_none()),
        "{standbys:?}"
    );

    // In a clone, the fencing table names other servers.
    let mut rollout = Rollout::new("c-1");
    rollout.step(&one, "n1", Do::LockOut, token(11)).await;
    galera.node(0).sql("", "update lockkeeper.target_1 set fingerprint = '11111111,22222222'");
    assert_eq!(refused(&one, &rollout.work("n1", Do::Open, token(12))).await, "LK5204");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_self_test_passes_and_leaves_nothing_on_any_node() {
    let galera = Galera::start(true);
    let state = "set wsrep_sync_wait = 15; show databases; select user from mysql.user order by 1";
    let before = galera.node(0).sql("", state);
    crate::self_test::assert_passed(&crate::self_test::run(&galera.bed.spec, Default::default()).await);
    for at in 0..3 {
        assert_eq!(galera.node(at).sql("", state), before, "node {at}");
    }
}
