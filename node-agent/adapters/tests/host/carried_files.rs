//! The site's files that nobody has declared follow a release directory, or stop the upgrade.

use crate::{release_files::Site, support::carry_out};
use lockkeeper_adapters::files::tree::release_hash;
use lockkeeper_core::{
    observe::{FileFacts, StagingQuery},
    rollout::files::STAGING,
};
use serde_json::json;

/// Each file of the release in use that is no link, with its content.
const IN_USE: &str = "cd current/; find . -type f | LC_ALL=C sort | xargs grep -H '' | cut -c3-";

/// Both releases have `conf/site.ini`, `setup.php` and `uploads/.keep` with the same content. `source-1.0` is the old one's source.
async fn shipped_site() -> Site {
    let site = Site::new("", &[]).await;
    site.sh("for v in 1.0 2.0; do cd $v; mkdir conf uploads; echo no >conf/site.ini; echo s >setup.php; touch uploads/.keep; cd ..; done
        find 1.0 2.0 -type f -exec touch -d '1 day ago' {} +; cp -a 1.0 source-1.0; ln -sfn 1.0 current; sleep .05");
    site
}

#[tokio::test]
async fn uploads_follow_without_being_copied_and_return_with_a_rollback() {
    let site = shipped_site().await;
    let shipped = release_hash(site.path("2.0").as_ref(), &[]).unwrap();
    site.sh("cd 1.0; mkdir media; echo a | tee media/a uploads/a uploads/crash.log secret.key");
    let inodes = "cd current/; stat -c %i media media/a uploads/a secret.key";
    let before = site.sh(inodes);
    assert_eq!((site.findings().await, site.stage("").await), (vec![], None));
    assert_eq!(site.sh("cat 2.0/secret.key 2.0/media/a"), "a a", "the migration sees them");
    assert_eq!(release_hash(site.path("2.0").as_ref(), &[]).unwrap(), shipped, "members compare this");

    site.sh("cd 1.0; mkdir since; echo b | tee since/staging uploads/b; rm uploads/crash.log");
    assert!(site.migrate("echo made >2.0/by-migration", Some(&[])).await);
    site.go("2.0").await;
    let files = "media/a:a secret.key:a setup.php:s since/staging:b uploads/a:a uploads/b:b";
    assert_eq!(
        site.sh(IN_USE),
        format!("VERSION:2.0 by-migration:made conf/site.ini:no lib-2.0.jar: {files}")
    );
    assert_eq!(site.sh(inodes), before);

    site.sh("cd 2.0; rm by-migration; mkdir z; echo c | tee z/later uploads/c conf/site.ini");
    assert_eq!(site.preview(true).await, FileFacts::default());
    site.go("1.0").await;
    assert_eq!(
        site.sh(IN_USE),
        format!("VERSION:1.0 conf/site.ini:c lib-1.0.jar: {files} uploads/c:c z/later:c")
    );
    assert_eq!(site.sh(inodes), before);
    assert_eq!(release_hash(site.path("2.0").as_ref(), &[]).unwrap(), shipped, "it can be tried again");
}

#[tokio::test]
async fn what_has_followed_once_follows_again_after_a_rollback() {
    let mut site = shipped_site().await;
    site.sh("cp -a 2.0 3.0; mkdir 1.0/media; echo a >1.0/media/a; sleep .05");
    assert_eq!(site.stage("").await, None);
    site.go("2.0").await;
    site.go("1.0").await;
    for to in ["2.0", "3.0"] {
        site.to = to;
        assert_eq!((site.findings().await, site.stage("").await), (vec![], None), "{to}");
    }
    site.go("3.0").await;
    assert_eq!(site.sh("cat 3.0/media/a; test ! -L 3.0/media"), "a");
}

#[tokio::test]
async fn a_rollback_takes_out_what_the_migration_added_to_the_new_release() {
    for (end, listed) in [("true", None), ("true", Some(&[][..])), ("exit 1", None)] {
        let site = shipped_site().await;
        let shipped = release_hash(site.path("2.0").as_ref(), &[]).unwrap();
        site.sh("echo old >1.0/token.key");
        assert_eq!(site.stage("").await, None);
        let script = "mkdir -p 2.0/made/js; echo made >2.0/made/js/a.js; echo new >2.0/next; mv 2.0/next 2.0/token.key";
        let mut migration = site.migration(&format!("{script}; {end}"), listed);
        let staging = StagingQuery { stage: site.staging(""), switch: Some(site.switch("2.0")), tried: None };
        migration.inputs.insert(STAGING.to_owned(), json!(staging).to_string());
        if carry_out(&site.bed.host(), &migration).await.is_ok() {
            site.go("2.0").await;
            site.sh("echo later >2.0/uploads/a");
        }
        site.go("1.0").await;
        assert_eq!(release_hash(site.path("2.0").as_ref(), &[]).unwrap(), shipped, "{end}");
        let kept =
            "cat 1.0/token.key .2.0.lockkeeper-replaced/*/token.key .2.0.lockkeeper-replaced/*/made/js/a.js";
        assert_eq!(site.sh(&format!("test ! -e 2.0/made; {kept}")), "old new made");
        assert_eq!(site.sh("cat 1.0/uploads/a || true"), if end == "true" { "later" } else { "" });
    }
}

#[tokio::test]
async fn edits_follow_where_the_old_release_is_known_and_the_vendor_has_changed_nothing() {
    let mut site = shipped_site().await;
    site.source = site.path("source-2.0");
    site.sh("mv 2.0 source-2.0; echo yes >1.0/conf/site.ini; rm 1.0/setup.php");
    // A second attempt finds the links of the first.
    for _ in 0..2 {
        assert_eq!((site.findings().await, site.stage("").await), (vec![], None));
    }
    site.go("2.0").await;
    assert_eq!(site.sh(IN_USE), "VERSION:2.0 conf/site.ini:yes lib-2.0.jar:");

    // The next upgrade has the record of this one.
    site.sh("cp -a source-2.0 source-3.0; rm -r source-[12].0; cd source-3.0; echo 3.0 >VERSION; mv lib-2.0.jar other.jar");
    (site.source, site.to) = (site.path("source-3.0"), "3.0");
    assert_eq!(site.stage("").await, None);
    site.go("3.0").await;
    assert_eq!(site.sh(IN_USE), "VERSION:3.0 conf/site.ini:yes other.jar:");
    site.sh("echo patched >3.0/VERSION");
    assert_eq!(site.preview_of("2.0", false).await.set_aside, site.paths(&["3.0/VERSION"]));
}

#[tokio::test]
async fn what_cannot_be_decided_stops_the_upgrade_until_a_remedy_is_applied() {
    let edit = "echo yes >1.0/conf/site.ini";
    let unknown = "mkdir 1.0/plugins; echo p >1.0/plugins/own; sleep .05; ln -sfn 1.0 current";
    for (change, finding, remedy) in [
        (edit, "!LK5309 conf/site.ini", "echo merged >2.0/conf/site.ini"),
        (unknown, "!LK5310 plugins/own", "cp -r 1.0/plugins 2.0"),
    ] {
        let mut site = shipped_site().await;
        site.sh(change);
        let (code, path) = finding[1..].split_once(' ').unwrap();
        assert_eq!((site.findings().await, site.stage("").await), (vec![finding.into()], Some(code.into())));
        site.data = vec![path.to_owned()];
        assert_eq!(site.findings().await, [""; 0]);
        (site.data, site.skipped) = (Vec::new(), code);
        assert_eq!(site.stage("").await, None);
        site.skipped = "";
        site.sh(remedy);
        assert_eq!((site.findings().await, site.stage("").await), (vec![], None));
    }
}
