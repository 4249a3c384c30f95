//! A whole rollout's database steps, and the same with a crash after every act.

use crate::engine::*;
use lockkeeper_agent::host::{Postcheck, Precheck, Work};
use lockkeeper_database::{BeforeStart, DatabaseAdapter, lockout::{schema_state::{SchemaState}}};

/// The upgrade that the vendor's tool would do, with only the values that the migrating node is given.
pub async fn upgrade(migrator: &dyn DatabaseAdapter, work: &Work) {
    let migration =
        "create table added (id int); update metadata set value = '26' where name = 'schema_version'";
    let output = client(&credential(migrator, work).await, migration).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_whole_rollout_lets_one_migrating_node_in_and_gives_everything_back() {
    let bed = Bed::new();
    let (executor, migrator) = (bed.adapter("n1"), bed.adapter("n2"));
    let (before, privileges) = (bed.logins(), bed.privileges());
    assert_eq!(before, LOGINS);
    let facts = executor.facts(SCHEMA).await.unwrap();
    assert_eq!(facts.schema, "23");
    assert!(facts.identity.contains(&bed.identity_part()), "{facts:?}");
    // Without a fencing table the boot guard finds nobody, and creates none.
    let calm = BeforeStart { busy: Vec::new(), schema: Some("23".into()) };
    assert_eq!(executor.before_start(SCHEMA).await.unwrap(), calm);
    assert_eq!(bed.databases("lockkeeper"), "");

    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::Quiet, token(11)).await;
    rollout.step(&executor, "n1", Do::Backup, token(12)).await;
    let proof = rollout.step(&executor, "n1", Do::Prove, token(13)).await;
    assert!(ROWS.iter().any(|rows| proof.evidence.contains(rows)), "{}", proof.evidence);
    let lockout = rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    assert!(lockout.evidence.contains("nothing was written since the backup"), "{}", lockout.evidence);
    assert_eq!(rollout.captured.as_deref(), Some(TAKEN));
    assert!(!bed.can_enter("app") && !bed.can_enter("reporting"));
    bed.assert_locked_out(&lockout.evidence);

    let created_login = rollout.step(&migrator, "n2", Do::CreateLogin, token(20)).await;
    assert_eq!(created_login.outputs["grant.main.login"], "lk_main_1_20");
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    let busy = executor.before_start("").await.unwrap();
    assert_eq!((busy.busy.len(), busy.schema), (2, None), "{:?}", busy.busy);
    assert!(
        busy.busy[0].contains("of n2 is open") && busy.busy[1].contains("the database is locked out"),
        "{:?}",
        busy.busy
    );
    upgrade(&migrator, &rollout.work("n2", Do::CreateLogin, token(20))).await;
    assert_eq!(bed.server.sql("appdb", ADDED_TABLE.0), ADDED_TABLE.1);
    let (schema_state, value) = executor.schema_state(&probe(), true).await.unwrap();
    assert_eq!((schema_state, value.as_str()), (SchemaState::Finished, "26"));

    rollout.inputs.insert("schema.main.query".into(), SCHEMA.into());
    let closed = rollout.step(&executor, "n1", Do::Close, token(20)).await;
    assert_eq!(closed.outputs["judge.main"], "26");
    assert_eq!((bed.temporary_logins().as_str(), bed.logins().as_str()), ("0", LOGINS_LOCKED_OUT));
    let opened = rollout.step(&executor, "n1", Do::Open, token(30)).await;
    assert_eq!(opened.read_back, rollout.captured);
    assert_eq!((bed.logins(), bed.privileges()), (before, privileges));
    let after = BeforeStart { busy: Vec::new(), schema: Some("26".into()) };
    assert_eq!(executor.before_start(SCHEMA).await.unwrap(), after);
    assert!(bed.can_enter("app") && !bed.can_enter("frozen"));
    assert_eq!(bed.audit(), "shut-door,admit-holder,close-grant,grant-closed,open-door");
}

/// Every act is done, forgotten, looked at and done again, as after a crash between the act and its record.
#[tokio::test(flavor = "multi_thread")]
async fn every_act_twice_is_the_same_as_once() {
    let bed = Bed::new();
    let (executor, migrator) = (bed.adapter("n1"), bed.adapter("n2"));
    let before = (bed.logins(), bed.privileges());
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    let order = [
        (Do::Backup, 12),
        (Do::Prove, 13),
        (Do::LockOut, 14),
        (Do::CreateLogin, 20),
        (Do::Admit, 20),
        (Do::Close, 20),
        (Do::Open, 30),
    ];
    for (what, index) in order {
        let (me, adapter) = if what == Do::CreateLogin { ("n2", &migrator) } else { ("n1", &executor) };
        let work = rollout.work(me, what, token(index));
        let Precheck::Ready { captured } = adapter.precheck(&work).await else {
            panic!("{what:?} is not ready")
        };
        if what == Do::LockOut {
            rollout.captured = Some(captured);
        }
        adapter.perform(&work).await.unwrap();
        // Crash: nothing was recorded, so a new life looks, and acts again without minding the answer.
        let again = adapter.precheck(&work).await;
        let Precheck::AlreadyDone(told) = again else { panic!("{what:?}: {again:?}") };
        adapter.perform(&work).await.unwrap();
        let Postcheck::Proven(done) = adapter.postcheck(&work).await else { panic!("{what:?}") };
        assert_eq!(done.outputs, told.outputs, "{what:?}");
        rollout.inputs.extend(done.outputs);
        if what == Do::Admit {
            upgrade(&migrator, &work).await;
        }
        if what == Do::Open {
            assert_eq!(done.read_back, rollout.captured);
        }
    }
    assert_eq!((bed.logins(), bed.privileges()), before);
    assert_eq!(bed.databases("lk"), "");
}
