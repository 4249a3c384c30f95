//! The lockout: who is kept out, in which order that is done and recorded, and what is restored.

use super::bed::Bed;
use crate::steps::*;

#[tokio::test(flavor = "multi_thread")]
pub async fn one_migrating_node_gets_in_and_everything_is_given_back() {
    let bed = Bed::new();
    let (executor, migrator) = (bed.adapter("n1"), bed.adapter("n2"));
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::Quiet, token(11)).await;
    let lockout = rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    assert!(lockout.evidence.contains("fencing table: advisory"), "{}", lockout.evidence);
    assert_eq!(rollout.captured.as_deref(), Some(r#"{"logins":["app","reporting"]}"#));
    assert_eq!(bed.logins(), "lockkeeper");

    rollout.step(&migrator, "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    assert_eq!(bed.logins(), "lk_main_1_20,lockkeeper");
    rollout.step(&executor, "n1", Do::Close, token(20)).await;
    assert_eq!(bed.logins(), "lockkeeper");
    rollout.step(&executor, "n1", Do::Open, token(30)).await;
    assert_eq!(bed.logins(), "app,lockkeeper,reporting");
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_taken_is_written_down_before_it_is_taken() {
    let bed = Bed::new();
    let mut rollout = Rollout::new("c-1");
    rollout.step(&bed.adapter("n1"), "n1", Do::LockOut, token(14)).await;
    let world = bed.world();
    let at = |words: &str| world.asked.iter().position(|sql| sql.contains(words)).expect(words);
    let order = [
        at("sp_getapplock"),
        at("state = N'shutting'"),
        at("alter login [app] disable"),
        at("state = N'shut',"),
    ];
    assert!(order.is_sorted(), "{order:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_client_is_named_and_nothing_is_touched() {
    let bed = Bed::new();
    let session = ["57", "app", "10.0.0.9", "pool", "2026-11-20T22:00:00", "sleeping"];
    bed.world().sessions.push(session.map(String::from).to_vec());
    let work = Rollout::new("c-1").work("n1", Do::LockOut, token(14));
    assert_eq!(refused(&bed.adapter("n1"), &work).await, "LK5202");
    assert_eq!(bed.logins(), "app,lockkeeper,reporting");
    assert!(!bed.world().asked.iter().any(|sql| sql.contains(" kill ") || sql.contains("alter login")));
}

/// Its agents come and go, so nobody is seen; and a restore under another name would lose it.
#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_saved_locked_out_or_upgraded_while_the_catalog_shows_replication() {
    let bed = Bed::new();
    let (executor, migrator) = (bed.adapter("n1"), bed.adapter("n2"));
    let replicated = |is: bool| {
        let row = ["replication from others", ""].map(String::from).to_vec();
        bed.world().by_itself = if is { vec![row] } else { Vec::new() };
    };
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    replicated(true);
    for what in [Do::Quiet, Do::Backup, Do::LockOut] {
        assert_eq!(refused(&executor, &rollout.work("n1", what, token(14))).await, "LK5202", "{what:?}");
    }
    assert_eq!(bed.logins(), "app,lockkeeper,reporting");
    replicated(false);
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    rollout.step(&migrator, "n2", Do::CreateLogin, token(20)).await;
    // Somebody was too early with it.
    replicated(true);
    assert_eq!(act_refused(&executor, &rollout.work("n1", Do::Admit, token(20))).await.code, "LK5202");
    assert_eq!(bed.logins(), "lockkeeper");
    replicated(false);
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    assert_eq!(bed.logins(), "lk_main_1_20,lockkeeper");
}

/// A rollout whose tool is at work.
pub async fn granted(bed: &Bed) -> Rollout {
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&bed.adapter("n1"), "n1", Do::LockOut, token(14)).await;
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&bed.adapter("n1"), "n1", Do::Admit, token(20)).await;
    rollout
}

/// A schema belongs to whoever made it, and views of others could not use its tables any more. Another owner costs it all rights.
#[tokio::test(flavor = "multi_thread")]
pub async fn what_the_tool_made_stays_usable_when_its_login_goes() {
    let bed = Bed::new();
    let mut rollout = granted(&bed).await;
    let rights = [
        "grant SELECT on object::[sales].[orders] to [reporting]",
        "grant EXECUTE on schema::[sales] to [app]",
    ];
    bed.world().schemas.insert("sales".into(), rights.map(String::from).into());
    rollout.step(&bed.adapter("n1"), "n1", Do::Close, token(20)).await;
    assert_eq!(bed.world().logins.len(), 3, "the login was dropped");
    let given = format!(
        "begin transaction; alter authorization on schema::[sales] to dbo; {}; commit",
        rights.join("; ")
    );
    assert!(bed.world().asked.iter().any(|sql| sql.contains(&given)), "{given}");
}

/// It may own a key, a catalog or a service of the broker: that must not prevent the unlock after a good upgrade.
#[tokio::test(flavor = "multi_thread")]
async fn a_user_that_the_server_does_not_drop_is_kept_out() {
    let bed = Bed::new();
    let mut rollout = granted(&bed).await;
    bed.world().errors.push(("drop user".into(), 15138));
    let done = rollout.step(&bed.adapter("n1"), "n1", Do::Close, token(20)).await;
    assert!(done.evidence.contains("kept, cannot log in"), "{}", done.evidence);
    assert_eq!(bed.logins(), "lockkeeper");
    rollout.step(&bed.adapter("n1"), "n1", Do::Open, token(30)).await;
    assert_eq!(bed.logins(), "app,lockkeeper,reporting");
}

/// Set-up makes them on every server. A person with the same rights has to be declared.
#[tokio::test(flavor = "multi_thread")]
async fn the_servers_own_services_need_no_declaration() {
    let bed = Bed::new();
    let add = |login: &str| {
        let mut world = bed.world();
        world.logins.insert(login.into(), false);
        world.sysadmins.push(login.into());
    };
    add(r"NT SERVICE\SQLWriter");
    let lockout = Rollout::new("c-1").step(&bed.adapter("n1"), "n1", Do::LockOut, token(14)).await;
    assert!(lockout.evidence.contains("a service of the server"), "{}", lockout.evidence);
    add(r"FIRM\dba");
    let again = Rollout::new("c-1").work("n1", Do::LockOut, token(15));
    assert_eq!(refused(&bed.adapter("n1"), &again).await, "LK5209");
}

/// Who has a login of its own and is declared must not be kept out with its group.
#[tokio::test(flavor = "multi_thread")]
pub async fn a_group_is_kept_out_without_its_members() {
    let bed = Bed::new();
    {
        let mut world = bed.world();
        world.logins.insert(r"FIRM\staff".into(), false);
        world.groups.insert(r"FIRM\staff".into());
    }
    let mut rollout = Rollout::new("c-1");
    let executor = bed.adapter("n1");
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    assert_eq!(bed.logins(), "lockkeeper");
    assert!(!bed.world().asked.iter().any(|sql| sql.contains("deny connect")));
    rollout.step(&executor, "n1", Do::Open, token(30)).await;
    assert_eq!(bed.logins(), r"FIRM\staff,app,lockkeeper,reporting");
}
