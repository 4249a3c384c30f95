//! `check` tries real acts: what they find, and that they leave nothing.

use crate::engine::*;
use lockkeeper_core::cluster::{AdminLogin, SecretRef};
use lockkeeper_database::DatabaseAdapter;

impl Bed {
    /// Every account and database.
    pub fn everything(&self) -> String {
        let accounts = "select group_concat(user, '@', host order by user, host) from mysql.global_priv";
        format!("{} {}", self.server.sql("", accounts), self.databases(""))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_thing_that_cannot_be_done_is_named() {
    let bed = Bed::with(&["--table-definition-cache=400"]);
    bed.server.sql("", "create user weak@'%' identified by 'weak-secret'; grant select on *.* to weak@'%'");
    if super::bed::is_mysql() {
        bed.server.sql("", "grant xa_recover_admin on *.* to weak");
    }
    let tables: Vec<String> =
        (0..400).map(|n| format!("create table elsewhere.t{n} (n int) engine = MyISAM")).collect();
    bed.server.sql("", &tables.join("; "));
    let before = bed.everything();
    let mut spec = bed.spec.clone();
    spec.admin = Some(AdminLogin { user: "weak".into(), password: SecretRef("weak-secret".into()) });
    spec.backups = "/proc/backups".into();
    let acts = bed.adapter_for("n1", spec).capabilities().await;
    let refused: Vec<&str> = acts.iter().filter(|(_, seen)| seen.is_err()).map(|(act, _)| *act).collect();
    // Everybody may end its own sessions.
    assert_eq!(refused, [ACTS[0], ACTS[1], ACTS[4], ACTS[5], ACTS[6], ACTS[7]], "{acts:?}");
    assert_eq!(bed.everything(), before);
}
