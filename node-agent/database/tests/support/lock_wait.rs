//! A migration behind another session's lock, the same for every engine that tells.

use crate::steps::{Do, Rollout, token};
use lockkeeper_database::DatabaseAdapter;
use std::{
    process::{Command, Stdio},
    time::Duration,
};

/// `reporting` holds a lock that `migration` needs; `run` executes a statement as an administrator.
pub async fn is_named_and_ended_as_advised(
    rollout: &Rollout,
    migrator: &dyn DatabaseAdapter,
    migration: &mut Command,
    run: impl Fn(&str) -> String,
) {
    let work = rollout.work("n2", Do::CreateLogin, token(20));
    assert_eq!(migrator.lock_wait(&work).await.unwrap(), None, "nobody waits yet");
    let mut migration = migration.stdout(Stdio::null()).spawn().unwrap();
    let named = async {
        loop {
            if let Some(blocked) = migrator.lock_wait(&work).await.unwrap() {
                break blocked;
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    let blocked = tokio::time::timeout(Duration::from_secs(120), named).await.unwrap();
    assert!(
        blocked.code == "lock-wait" && blocked.text.contains("reporting") && !blocked.text.contains("other"),
        "{blocked:?}"
    );
    run(blocked.remedy.split_once(": ").unwrap().1);
    assert!(migration.wait().unwrap().success());
    assert_eq!(migrator.lock_wait(&work).await.unwrap(), None);
}
