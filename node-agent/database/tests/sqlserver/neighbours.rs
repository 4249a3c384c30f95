//! A server that other applications use too.

use super::{bed::Bed, lockout::granted};
use crate::steps::*;
use lockkeeper_database::DatabaseAdapter as _;

const AGENT: &str = r"NT SERVICE\SQLSERVERAGENT";
const JOB: &str = "SQLAgent - TSQL JobStep (Job 0x7A : Step 1)";

fn shared() -> Bed {
    let bed = Bed::new();
    bed.world().logins.extend([AGENT, "payroll"].map(|login| (login.to_owned(), false)));
    bed.world().sysadmins.push(AGENT.into());
    bed
}

/// A backup job, a job between two statements, members of a Windows group, and a login that both databases have.
fn neighbours_arrive(bed: &Bed) {
    let mut world = bed.world();
    world.connect("61", AGENT, JOB, &["payroll"]);
    world.backing_up.push("61".into());
    world.connect("62", AGENT, JOB, &[]);
    world.connect("63", "", "Excel", &["payroll"]);
    world.connect("64", "", "SSMS", &[]);
    world.connect("65", "app", "import", &["payroll"]);
    world.connect("66", "payroll", "pool", &["payroll"]);
}

const NEIGHBOURS: &str = "61,62,63,64,65,66";

#[tokio::test(flavor = "multi_thread")]
pub async fn a_neighbours_backup_job_survives_an_upgrade_and_its_rollback() {
    let bed = shared();
    neighbours_arrive(&bed);
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    for (member, what, at) in [
        ("n1", Do::Quiet, 10),
        ("n1", Do::LockOut, 11),
        ("n1", Do::Backup, 12),
        ("n1", Do::Prove, 13),
        ("n2", Do::CreateLogin, 20),
        ("n1", Do::Admit, 20),
        ("n1", Do::Close, 20),
        ("n1", Do::Restore, 33),
        ("n1", Do::Open, 34),
    ] {
        rollout.step(&bed.adapter(member), member, what, token(at)).await;
        assert_eq!(bed.world().session_ids(), NEIGHBOURS, "{what:?}");
        assert!(bed.logins().contains("payroll") && bed.logins().contains(AGENT), "{what:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn during_the_migration_only_a_session_that_reaches_into_the_database_is_ended() {
    let bed = shared();
    let work = granted(&bed).await.work("n2", Do::CreateLogin, token(20));
    neighbours_arrive(&bed);
    // The backup job goes through all databases.
    bed.world().uses.push(("61".into(), "appdb".into()));
    bed.adapter("n2").watch(&work).await.unwrap();
    bed.world().connect("70", AGENT, JOB, &["payroll", "appdb"]);
    bed.world().connect("71", "", "Excel", &["appdb"]);
    assert_eq!(bed.adapter("n2").watch(&work).await.unwrap_err().code.as_str(), "LK5211");
    assert_eq!(bed.world().session_ids(), NEIGHBOURS);
}

#[tokio::test(flavor = "multi_thread")]
async fn check_names_shared_logins_and_refuses_a_guest() {
    let bed = shared();
    bed.world().payroll_users = vec!["payroll".into(), "reporting".into()];
    let said = bed.check("effect on other databases").await.unwrap();
    assert!(said.ends_with("for reporting (payroll)"), "{said}");
    bed.world().guest = true;
    assert_eq!(bed.check("effect on other databases").await.unwrap_err(), "LK5228");
}
