//! What the attempt of a grant left: a version that reads as before is told as such only when nothing was written that stayed.

use super::bed::*;
use lockkeeper_database::DatabaseAdapter;
use secrecy::ExposeSecret;
use std::process::Command;

async fn grant(bed: &Bed, rollout: &mut Rollout, index: u64) {
    *rollout = std::mem::replace(rollout, Rollout::new("c-1")).granted("n2", token(index));
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(index)).await;
    rollout.step(&bed.adapter("n1"), "n1", Do::Admit, token(index)).await;
}

/// What a vendor's tool says to the server before it ends with a failure.
async fn tool(bed: &Bed, rollout: &Rollout, index: u64, sql: &str) {
    let values =
        bed.adapter("n2").migration_values(&rollout.work("n2", Do::CreateLogin, token(index))).await.unwrap();
    let value = |key: &str| values[&format!("credential.{key}")].expose_secret();
    let output = Command::new(engine())
        .args(["--no-defaults", "-h", value("host"), "-P", value("port"), "-u", value("user")])
        .args(["-D", value("database"), "-e", sql])
        .env("MYSQL_PWD", value("password"))
        .output()
        .unwrap();
    assert!(output.status.success(), "{sql}: {}", String::from_utf8_lossy(&output.stderr));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_who_wrote_nothing_that_stayed_left_the_database_untouched() {
    let bed = Bed::new();
    bed.server.sql(
        "appdb",
        "create table prices (id int primary key, amount int); insert into prices values (1, 500)",
    );
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1");
    for (what, value) in [("query", SCHEMA), ("before", "23"), ("after", "26")] {
        rollout.inputs.insert(format!("schema.main.{what}"), value.to_owned());
    }
    for (what, index) in [(Do::LockOut, 11), (Do::Backup, 12), (Do::Prove, 13)] {
        rollout.step(&executor, "n1", what, token(index)).await;
    }
    for (index, sql, why) in [
        (20, "select count(*) from prices", "by the server's statistics nothing was written"),
        (
            21,
            "begin; update prices set amount = amount * 100; rollback",
            "nothing was written|equals the verified backup",
        ),
        (
            22,
            "update prices set amount = amount + 1; update prices set amount = amount - 1",
            "equals the verified backup",
        ),
    ] {
        grant(&bed, &mut rollout, index).await;
        tool(&bed, &rollout, index, sql).await;
        let closed = rollout.step(&executor, "n1", Do::Close, token(index)).await;
        assert_eq!(closed.outputs["judge.main"], "23", "{sql}: {}", closed.evidence);
        assert!(why.split('|').any(|why| closed.evidence.contains(why)), "{sql}: {}", closed.evidence);
    }
    grant(&bed, &mut rollout, 23).await;
    tool(&bed, &rollout, 23, "update prices set amount = amount * 100").await;
    let closed = rollout.step(&executor, "n1", Do::Close, token(23)).await;
    assert!(closed.outputs["judge.main"].starts_with("23 as before, but"), "{closed:?}");
    rollout.grants.clear();
    rollout.step(&executor, "n1", Do::Restore, token(33)).await;
    assert_eq!(bed.server.sql("appdb", "select amount from prices"), "500");
    grant(&bed, &mut rollout, 40).await;
    let closed = rollout.step(&executor, "n1", Do::Close, token(40)).await;
    assert_eq!(closed.outputs["judge.main"], "23", "{}", closed.evidence);
}
