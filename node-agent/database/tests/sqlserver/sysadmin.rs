//! A migration that runs as sysadmin, by consent.

use super::{bed::Bed, lockout::granted};
use crate::steps::*;
use lockkeeper_database::{DatabaseAdapter as _, DatabaseCode};

pub fn consenting() -> Bed {
    let mut bed = Bed::new();
    bed.spec.access.accept_sysadmin = "a test".into();
    bed.spec.access.service_login = "app".into();
    bed
}

#[tokio::test(flavor = "multi_thread")]
pub async fn the_role_and_the_service_login_last_for_one_attempt() {
    let bed = consenting();
    let mut rollout = granted(&bed).await;
    assert_eq!(bed.world().sysadmins, ["lk_main_1_20"]);
    assert_eq!(bed.logins(), "app,lk_main_1_20,lockkeeper");
    bed.world().connect("61", "lk_main_1_20", "Configuration Manager", &[]);
    bed.world().connect("62", "app", "service", &["appdb"]);
    bed.world().connect("63", "app", "import", &["payroll"]);
    bed.adapter("n2").watch(&rollout.work("n2", Do::CreateLogin, token(20))).await.unwrap();

    // The tool made its login the owner of a database.
    bed.world().errors.push(("drop login".into(), 15174));
    rollout.step(&bed.adapter("n1"), "n1", Do::Close, token(20)).await;
    assert!(bed.world().sysadmins.is_empty());
    assert_eq!(bed.logins(), "lockkeeper");
    assert_eq!(bed.world().session_ids(), "63");
    rollout.step(&bed.adapter("n1"), "n1", Do::Open, token(30)).await;
    assert_eq!(bed.logins(), "app,lockkeeper,reporting");
}

#[tokio::test(flavor = "multi_thread")]
async fn without_consent_nobody_gets_the_role() {
    let bed = Bed::new();
    granted(&bed).await.step(&bed.adapter("n1"), "n1", Do::Close, token(20)).await;
    assert!(!bed.world().asked.iter().any(|sql| sql.contains("alter server role")));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_migration_account_gets_the_role_also_after_an_interruption() {
    let (mut bed, account) = (consenting(), r"FIRM\two");
    bed.spec.access.migration_accounts.insert("n2".parse().unwrap(), account.into());
    bed.world().logins.insert(account.into(), true);
    bed.world().accounts.push(account.into());
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    bed.world().errors.push((format!("[{account}] enable"), 1222));
    act_refused(&executor, &rollout.work("n1", Do::Admit, token(20))).await;
    bed.world().errors.clear();
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    assert_eq!(bed.world().sysadmins, [account]);
    rollout.step(&executor, "n1", Do::Close, token(20)).await;
    assert!(bed.world().sysadmins.is_empty());
    assert_eq!(bed.logins(), "lockkeeper");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tool_that_enables_another_login_fails_the_attempt() {
    let bed = consenting();
    let work = granted(&bed).await.work("n2", Do::CreateLogin, token(20));
    bed.world().logins.insert("reporting".into(), false);
    assert_eq!(bed.adapter("n2").watch(&work).await.unwrap_err().code, DatabaseCode::LockoutLeaks);
}

#[tokio::test(flavor = "multi_thread")]
async fn check_refuses_a_service_login_that_cannot_be_locked_out() {
    let mut bed = consenting();
    bed.check("migrate as sysadmin").await.unwrap();
    bed.world().sysadmins.push("app".into());
    bed.world().logins.insert("payroll".into(), false);
    for login in ["app", "payroll", "nobody"] {
        bed.spec.access.service_login = login.into();
        assert_eq!(
            bed.check("migrate as sysadmin").await.unwrap_err(),
            DatabaseCode::LoginName.as_str(),
            "{login}"
        );
    }
}
