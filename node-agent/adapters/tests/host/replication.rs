//! The shipped program `deploy/replication/sqlserver` on a stand-in for `sqlcmd`: its order, and what it waits for and refuses.
//! The vendor's parsers take its statements; nothing here shows what a real server makes of them.

use super::{
    support::{carry_out, command, host, wait_for, work},
    tsql::faults,
};
use lockkeeper_agent::host::{Host, Precheck, Work};
use lockkeeper_core::{
    ids::{SettingName, StepId},
    plan::{Action, action::Setting},
};
use std::{collections::BTreeSet, fs, os::unix::fs::symlink, path::Path, process::Command};

const LINK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/replication/sqlserver");
const SQLCMD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/standins/common/sqlcmd.py");

/// Only the subscriber has an archive.
const STATE: &str = r#"{
    "kind": "KIND", "made": ["main published", "publication", "site subscribed", "subscription"],
    "main": { "rows": { "record": 3 } }, "site": { "rows": { "record": 3, "archive": 7 } }
}"#;

const OFF: &str = "\
exec sp_dropMERGEsubscription @publication = N'p', @subscriber = N'all'
exec sp_dropMERGEpublication @publication = N'p'
exec sp_replicationdboption @dbname = N'app', @value = N'false'
GO
:connect site
exec sp_MERGEsubscription_cleanup @publisher = N'main', @publisher_db = N'app', @publication = N'p'
GO
";

const ON: &str = "\
exec sp_replicationdboption @dbname = N'app', @value = N'true'
exec sp_addMERGEpublication @publication = N'p'
exec sp_addMERGEsubscription @publication = N'p', @subscriber = N'site', @sync_type = N'SYNC'
GO
";

/// A directory with a link that is on, and the setting that switches it.
fn link(root: &Path, kind: &str) -> Setting {
    let (merge, sync) = if kind == "merge" { ("merge", "none") } else { ("", "replication support only") };
    let directory = root.join("link");
    fs::create_dir(&directory).unwrap();
    for (login, server) in [("publisher", "main"), ("subscriber-b", "site")] {
        let names = format!("SQLCMDSERVER={server}\nSQLCMDDBNAME=app\nSQLCMDUSER=dba\n");
        fs::write(directory.join(login), names + "SQLCMDPASSWORD='dba-secret'\n").unwrap();
    }
    fs::write(directory.join("off.sql"), OFF.replace("MERGE", merge)).unwrap();
    fs::write(directory.join("on.sql"), ON.replace("MERGE", merge).replace("SYNC", sync)).unwrap();
    fs::write(root.join("state.json"), STATE.replace("KIND", kind)).unwrap();
    symlink(SQLCMD, root.join("sqlcmd")).unwrap();
    let told = |verb: &str| {
        let mut spec = command(&[LINK, verb, &directory.display().to_string()]);
        spec.env.insert("PATH".into(), path(root));
        spec
    };
    let name = SettingName::new("replication").unwrap();
    Setting {
        name,
        read: told("read"),
        write: told("{setting.value}"),
        value: "off".into(),
        before: String::new(),
        by_hand: Vec::new(),
        loses_writes: false,
        built_in: None,
    }
}

fn path(root: &Path) -> String {
    format!("{}:/usr/local/bin:/usr/bin:/bin", root.display())
}

fn off(id: u32, link: &Setting) -> Work {
    Work { step: StepId(id), ..work(Action::ChangeSetting(link.clone())) }
}

fn on(id: u32, link: &Setting) -> Work {
    let captured = Some("on".to_owned());
    Work { step: StepId(id), captured, ..work(Action::RestoreSetting(link.clone())) }
}

#[tokio::test]
async fn replication_of_sql_server_is_dropped_when_all_has_arrived_and_made_again() {
    for kind in ["merge", "transactional"] {
        let root = tempfile::tempdir().unwrap();
        let (host, link) = (host(root.path()), link(root.path(), kind));
        let (behind, said) = (root.path().join("behind"), root.path().join("said"));
        fs::write(&behind, "").unwrap();
        let mut waits = Command::new(LINK)
            .arg("off")
            .arg(root.path().join("link"))
            .env("PATH", path(root.path()))
            .stderr(fs::File::create(&said).unwrap())
            .spawn()
            .unwrap();
        wait_for("it waits", || fs::read_to_string(&said).unwrap().contains("says why: ")).await;
        assert!(fs::read_to_string(&said).unwrap().contains("site|app"), "it names who is behind");
        assert_eq!(host.precheck(&off(1, &link)).await, Precheck::Ready { captured: "on".into() });
        fs::remove_file(&behind).unwrap();
        assert!(waits.wait().unwrap().success());
        assert!(matches!(host.precheck(&off(1, &link)).await, Precheck::AlreadyDone(_)));
        assert_eq!(carry_out(&host, &on(2, &link)).await.unwrap().read_back.as_deref(), Some("on"));
        let heard = fs::read_to_string(root.path().join("heard")).unwrap();
        let heard: BTreeSet<String> = heard.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert_eq!(faults(&Vec::from_iter(heard)), None);
    }
}

#[tokio::test]
async fn a_link_of_sql_server_that_was_cut_off_half_way_is_switched_again_and_no_archive_is_lost() {
    let root = tempfile::tempdir().unwrap();
    let (host, link) = (host(root.path()), link(root.path(), "merge"));
    let between = Precheck::Ready { captured: "between".into() };
    let wrong = |name: &str, text: &str| fs::write(root.path().join(name), text).unwrap();
    let right = |name: &str| fs::remove_file(root.path().join(name)).unwrap();
    // Rows are known by columns that would go with the publication.
    wrong("own", "");
    let refused = carry_out(&host, &off(1, &link)).await.unwrap_err();
    assert!(refused.output.contains("could not be matched again: record"), "{refused}");
    // That can be known before.
    let ready = || {
        let mut asks = Command::new(LINK);
        asks.arg("ready").arg(root.path().join("link")).env("PATH", path(root.path())).output().unwrap()
    };
    assert!(!ready().status.success());
    right("own");
    assert_eq!(ready().stdout, b"on\n");
    wrong("dies", "sp_droppublication");
    let killed = carry_out(&host, &off(2, &link)).await.unwrap_err();
    assert!(killed.text.contains("signal 9"), "{killed}");
    assert_eq!(host.precheck(&off(3, &link)).await, between);
    carry_out(&host, &off(3, &link)).await.unwrap();

    wrong("dies", "sp_addsubscription");
    carry_out(&host, &on(4, &link)).await.unwrap_err();
    wrong("lost", "");
    let fewer = carry_out(&host, &on(5, &link)).await.unwrap_err();
    assert!(fewer.output.contains("archive has 6 rows and had 7"), "{fewer}");
    assert_eq!(host.precheck(&on(6, &link)).await, between);
    right("lost");
    carry_out(&host, &on(6, &link)).await.unwrap();

    // As Management Studio writes it. It is refused while there is still something to keep.
    let script = root.path().join("link/on.sql");
    fs::write(&script, fs::read_to_string(&script).unwrap().replace("N'none'", "N'Automatic'")).unwrap();
    let Precheck::Unknown(why) = host.precheck(&off(7, &link)).await else { panic!() };
    assert!(why.contains("would copy everything anew and clear the subscribers' archives"), "{why}");
}
