//! Windows accounts: a declared one migrates in place of a temporary login, and only an agent on Windows logs in as one.

use super::bed::Bed;
use crate::steps::*;
use lockkeeper_database::DatabaseAdapter as _;

const ACCOUNTS: [(&str, &str); 2] = [("n1", r"FIRM\one"), ("n2", r"FIRM\two")];

fn declared() -> Bed {
    let mut bed = Bed::new();
    for (member, account) in ACCOUNTS {
        bed.spec.access.migration_accounts.insert(member.parse().unwrap(), account.to_owned());
        bed.world().logins.insert(account.to_owned(), true);
        bed.world().accounts.push(account.to_owned());
    }
    bed
}

#[tokio::test(flavor = "multi_thread")]
pub async fn only_the_account_of_the_elected_member_gets_in_and_it_is_kept() {
    let bed = declared();
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    assert_eq!(bed.logins(), r"FIRM\two,lockkeeper");
    rollout.step(&executor, "n1", Do::Close, token(20)).await;
    assert_eq!(bed.logins(), "lockkeeper");
    rollout.step(&executor, "n1", Do::Open, token(30)).await;
    assert_eq!(bed.logins(), "app,lockkeeper,reporting");
    let world = bed.world();
    assert!(ACCOUNTS.iter().all(|(_, account)| world.logins.contains_key(*account)));
    assert!(!world.asked.iter().any(|sql| sql.contains("create login") || sql.contains("drop login")));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_account_that_could_not_hold_a_grant_is_found_by_day() {
    let said = async |bed: &Bed| {
        let all = bed.adapter("n1").capabilities().await;
        format!("{:?}", all.iter().find(|(what, _)| *what == "enable the migration accounts").unwrap().1)
    };
    let (bed, (_, account)) = (declared(), ACCOUNTS[1]);
    assert!(said(&bed).await.starts_with("Ok"));
    bed.world().logins.insert(account.to_owned(), false);
    assert!(said(&bed).await.contains("can log in outside a migration attempt"));
    bed.world().sysadmins.push(account.to_owned());
    assert!(said(&bed).await.contains("could lift the lockout"));
    bed.world().logins.remove(account);
    assert!(said(&bed).await.contains("has no login on the server"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_on_linux_sends_nobody_the_password_of_an_account() {
    let mut bed = Bed::new();
    bed.spec.admin.as_mut().unwrap().user = r"FIRM\lockkeeper".into();
    let refused = bed.adapter("n1").facts("select 1").await.unwrap_err();
    assert!(refused.text.contains("only an agent on Windows"), "{refused}");
    assert!(bed.world().entered.is_empty());
}
