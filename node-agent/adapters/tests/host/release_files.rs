//! The site's files around whole steps: data in release directories, what a migration writes, and what a trial vouches for.

use crate::{
    support::{carry_out, command, cut_off, program, script, work},
    upgrade::{Bed, TOOL, environment},
};
use lockkeeper_adapters::{HostCode, release::version::version};
use lockkeeper_agent::host::{BUSY, FactsQuery, Host, HostFacts, Precheck, Unit, VersionQuery, Work};
use lockkeeper_core::{
    ids::{RolloutId, StepId},
    observe::{FileFacts, RollbackQuery, StagingQuery},
    rollout::files::{GOES_BACK, LATER_SWITCH, MIGRATION_WRITES, SKIPPED},
    step::{
        Action,
        action::{StageRelease, SwitchRelease},
        release::Release,
    },
};
use serde_json::{from_value, json};
use std::{cell::Cell, process::Command};

/// Versions 1.0 and 2.0 behind `current`, or with `install` in place at `app`.
pub(crate) struct Site {
    pub bed: Bed,
    install: &'static str,
    pub data: Vec<String>,
    /// The version that is staged.
    pub to: &'static str,
    pub source: String,
    /// As by `--skip`.
    pub skipped: &'static str,
    steps: Cell<u32>,
}

impl Site {
    pub(crate) async fn new(install: &'static str, data: &[&str]) -> Self {
        let data = data.iter().map(ToString::to_string).collect();
        let site = Self {
            bed: Bed::granted().await,
            install,
            data,
            to: "2.0",
            source: String::new(),
            skipped: "",
            steps: Cell::new(100),
        };
        site.sh("for v in 1.0 2.0; do mkdir $v; echo $v >$v/VERSION; echo >$v/lib-$v.jar; done; ln -s 1.0 current; cp -r 1.0 app");
        site
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.bed.root.path().join(name).display().to_string()
    }

    pub(crate) fn sh(&self, script: &str) -> String {
        let ran = Command::new("sh").args(["-ec", script]).current_dir(self.path("")).output().unwrap();
        assert!(ran.status.success(), "{script}: {ran:?}");
        String::from_utf8_lossy(&ran.stdout).split_whitespace().collect::<Vec<_>>().join(" ")
    }

    fn release(&self, to: &str) -> Option<Box<Release>> {
        let install = ["sh", "-ec", &self.install.replace("$D/", &self.path(""))];
        let kind = json!({ "in-place": { "path": self.path("app"), "install": install, "version": ["cat", "VERSION"] } });
        let from = if to == "1.0" { "2.0" } else { "1.0" };
        let release = json!({ "kind": kind, "store": self.path("store"), "version": to, "replaces": from });
        from_value(release).ok().filter(|_| !self.install.is_empty())
    }

    pub(crate) fn switch(&self, to: &str) -> SwitchRelease {
        let (link, directory) = (self.path("current"), self.path(to));
        SwitchRelease {
            link,
            directory,
            version: to.parse().unwrap(),
            data: self.data.clone(),
            release: self.release(to),
        }
    }

    pub(crate) fn staging(&self, tried: &str) -> StageRelease {
        let SwitchRelease { directory, version, data, release, .. } = self.switch(self.to);
        StageRelease {
            source: self.source.clone(),
            directory,
            version,
            tree: tried.into(),
            own: data,
            release,
            assembly: None,
        }
    }

    pub(crate) fn work(&self, action: Action, input: (&str, String)) -> Work {
        let step = StepId(self.steps.replace(self.steps.get() + 1));
        Work {
            step,
            inputs: [(input.0.to_owned(), input.1), (SKIPPED.to_owned(), self.skipped.to_owned())].into(),
            ..work(action)
        }
    }

    /// The code of its failure, if it fails.
    pub(crate) async fn stage(&self, tried: &str) -> Option<String> {
        let step = self.work(
            Action::StageRelease(self.staging(tried)),
            (LATER_SWITCH, json!(self.switch(self.to)).to_string()),
        );
        carry_out(&self.bed.host(), &step).await.err().map(|failure| failure.code)
    }

    pub(crate) async fn go(&self, to: &str) {
        let step = self.work(
            Action::SwitchRelease(self.switch(to)),
            (if to == "1.0" { GOES_BACK } else { "" }, String::new()),
        );
        carry_out(&self.bed.host(), &step).await.unwrap();
    }

    pub(crate) async fn migrate(&self, script: &str, listed: Option<&[&str]>) -> bool {
        carry_out(&self.bed.host(), &self.migration(script, listed)).await.is_ok()
    }

    pub(crate) fn migration(&self, script: &str, listed: Option<&[&str]>) -> Work {
        let mut work = self.bed.upgrade(&format!("cd $D; {script}; {TOOL}"), environment());
        let Action::UpgradeDatabase(step) = &mut work.action else { panic!() };
        (step.installs, step.command.user) = (self.release("2.0"), "root".to_owned());
        let written = listed.map(|paths| json!({ "paths": self.paths(paths), "complete": true }));
        work.inputs.extend(written.map(|written| (MIGRATION_WRITES.to_owned(), written.to_string())));
        work
    }

    pub(crate) fn paths(&self, names: &[&str]) -> Vec<String> {
        names.iter().map(|name| self.path(name)).collect()
    }

    pub(crate) async fn preview(&self, migrated: bool) -> FileFacts {
        self.preview_of("1.0", migrated).await
    }

    pub(crate) async fn preview_of(&self, version: &str, migrated: bool) -> FileFacts {
        let releases = Vec::from_iter(self.release(version).map(|release| *release));
        let (switch, rollout) = (Some(self.switch(version)), Some(self.bed.rollout));
        let rollback =
            Some(RollbackQuery { releases, switch, rollout, migrated, ..RollbackQuery::default() });
        self.bed
            .host()
            .facts(&FactsQuery { rollback, ..FactsQuery::default() })
            .await
            .rollback
            .unwrap()
            .files
            .unwrap()
    }

    async fn check(&self, tried: &str) -> HostFacts {
        let staging = StagingQuery {
            stage: self.staging(""),
            switch: Some(self.switch(self.to)),
            tried: Some(tried.into()),
        };
        let query =
            FactsQuery { staging: Some(Box::new(staging)), prove: Some([].into()), ..FactsQuery::default() };
        self.bed.host().facts(&query).await
    }

    /// The code and the paths of each finding, with `!` before one that stops the upgrade.
    pub(crate) async fn findings(&self) -> Vec<String> {
        let short = |text: String| format!("{} {}", &text[..6], text.rsplit(": ").next().unwrap());
        let proofs =
            self.check("").await.proofs.into_iter().filter(|proof| proof.warns || proof.seen.is_err());
        proofs.map(|proof| proof.seen.map_or_else(|why| format!("!{}", short(why)), short)).collect()
    }
}

const FROM_SOURCE: &str = "cp -r $D/2.0/. .";

#[tokio::test]
async fn saved_files_are_removed_only_for_earlier_rollouts() {
    let site = Site::new("", &[]).await;
    site.sh("echo old >marker");
    assert!(site.migrate("echo new >marker", Some(&["marker"])).await);
    site.bed.host().remove_saved_files(site.bed.rollout).await.unwrap();
    assert_eq!(site.preview(true).await.put_back, site.paths(&["marker"]));
    site.bed.host().remove_saved_files(RolloutId(site.bed.rollout.0 + 1)).await.unwrap();
    assert_eq!(site.sh("ls agent/migration-files; cat marker"), "new");
}

#[tokio::test]
async fn declared_data_follows_the_release_in_use_without_being_copied() {
    let site = Site::new("", &["var/uploads", "plugins", "shared", "absent"]).await;
    site.sh("mkdir -p 1.0/var/uploads 1.0/plugins 2.0/plugins away; ln -s ../away 1.0/shared; echo shipped >2.0/plugins/theirs");
    let files = "var/uploads/a plugins/b shared/c";
    let inodes = site.sh(&format!("cd 1.0; echo old | tee {files} >/dev/null; stat -c %i {files}"));
    assert_eq!((site.findings().await, site.stage("").await), (vec!["LK5311 absent".to_owned()], None));
    assert!(site.migrate("echo new >2.0/var/uploads/format", Some(&["1.0/var/uploads/format"])).await);
    for (version, uploads) in [("2.0", "2.0 a format"), ("1.0", "1.0 2.0 a")] {
        assert_eq!(site.preview(true).await.put_back, site.paths(&["1.0/var/uploads/format"]));
        site.go(version).await;
        assert_eq!(site.sh(&format!("cd current; touch var/uploads/{version}; ls var/uploads")), uploads);
        assert_eq!(
            site.sh(&format!("cd current; test ! -L plugins; test -L shared; stat -c %i {files}")),
            inodes
        );
        assert_eq!(site.preview(true).await.set_aside, [""; 0]);
    }
    assert_eq!(site.sh("cat .2.0.lockkeeper-replaced/*/plugins/theirs"), "shipped");
}

#[tokio::test]
async fn a_rollback_puts_back_what_the_migration_wrote_and_keeps_what_came_later() {
    for (install, end) in [("", "true"), ("", "exit 1"), (FROM_SOURCE, "true")] {
        let site = Site::new(install, &[]).await;
        site.sh(
            "mkdir var; cd var; echo 1 | tee version settings gone; chown 7:8 version; chmod 640 version",
        );
        site.stage("").await;
        let script =
            format!("cd var; rm version gone; mkdir new; echo 2 | tee version settings new/index; {end}");
        let migrated =
            site.migrate(&script, Some(&["var/gone", "var/new", "var/settings", "var/version"])).await;
        assert_eq!(migrated, end == "true");
        if migrated {
            site.go("2.0").await;
        }
        site.sh("echo edited >var/settings; touch var/new/upload");
        let (put_back, set_aside) =
            (site.paths(&["var/gone", "var/new/index", "var/version"]), site.paths(&["var/settings"]));
        assert_eq!(site.preview(true).await, FileFacts { put_back, set_aside, ..FileFacts::default() });
        site.go("1.0").await;
        assert_eq!(
            site.sh("cd var; cat version settings gone; stat -c %u:%g:%a version; ls new"),
            "1 1 1 7:8:640 upload"
        );
        assert_eq!(site.sh("find agent/site-files/*-changed-* -type f -exec cat {} +"), "edited");
    }
}

#[tokio::test]
async fn without_a_trial_the_installation_is_put_back() {
    let site = Site::new(FROM_SOURCE, &[]).await;
    site.sh("echo 1 >app/early");
    site.stage("").await;
    site.sh("echo 1 >app/late");
    assert!(site.migrate("cd app; echo 2 | tee early late new", None).await);
    site.sh("touch app/upload");
    let preview = site.preview(true).await;
    assert_eq!(
        (preview.put_back, preview.unknown.len()),
        (site.paths(&["app/early", "app/late", "app/new"]), 0)
    );
    site.go("1.0").await;
    assert_eq!(site.sh("cd app; cat early late; LC_ALL=C ls"), "1 1 VERSION early late lib-1.0.jar upload");
}

#[tokio::test]
async fn a_conflict_stops_staging_unless_it_is_skipped_and_is_named_before_a_rollback() {
    let mut site = Site::new(FROM_SOURCE, &[]).await;
    site.sh("echo 1 >1.0/settings; echo 2 >2.0/settings; echo edited >app/settings");
    for (skipped, code) in [("", Some("LK5309")), ("LK5309:other", Some("LK5309")), ("LK5309", None)] {
        site.skipped = skipped;
        assert_eq!(site.stage("").await.as_deref(), code, "{skipped}");
    }
    assert_eq!(site.findings().await, [format!("!LK5309 {}", site.path("app/settings"))]);
    site.go("2.0").await;
    assert_eq!(site.preview(false).await, FileFacts::default());
    site.sh("echo again >app/settings");
    assert_eq!(site.preview(false).await.set_aside, site.paths(&["app/settings"]));
}

#[tokio::test]
async fn a_trial_vouches_only_for_the_build_that_it_had() {
    for (install, change, is_seen, code) in [
        (FROM_SOURCE, "touch app/upload", false, None),
        (FROM_SOURCE, "echo truncated >2.0/lib-2.0.jar", true, Some("LK5303")),
        (FROM_SOURCE, "echo changed >store/2.0/tree/lib-2.0.jar", true, None),
        // No source can be told from these commands, as with a download.
        ("cp -r ../2.0/. .", "rm -r store", true, None),
        ("cp -r ../2.0/. .", "rm -r store; echo truncated >2.0/lib-2.0.jar", true, Some("LK5303")),
        ("cp -r ../2.0/. .; date +%N >built", "rm -r store", true, None),
    ] {
        let site = Site::new(install, &[]).await;
        site.stage("").await;
        let tried = site.sh(&format!("cat store/2.0/digest; {change}"));
        assert_eq!(site.check(&tried).await.changed_since_trial, is_seen, "{change}");
        assert_eq!(site.stage(&tried).await.as_deref(), code, "{install}, {change}");
        site.go("2.0").await;
        site.go("1.0").await;
        assert!(site.check(&tried).await.changed_since_trial);
    }
}

#[tokio::test]
async fn a_switch_that_died_with_its_agent_is_resumed() {
    let site = Site::new(FROM_SOURCE, &[]).await;
    site.stage("").await;
    let mut switch = json!(site.switch("2.0"));
    let once = "if [ ! -e ../begun ]; then echo >../begun; sleep 3; fi; cat VERSION";
    switch["release"]["kind"]["in-place"]["version"] = json!(["sh", "-c", once]);
    let step = site.work(Action::SwitchRelease(from_value(switch).unwrap()), Default::default());
    crash(&site, &step).await;
    carry_out(&site.bed.host(), &step).await.unwrap();
    assert_eq!(site.sh("cat app/VERSION"), "2.0");
}

/// Ends all processes of an attempt once it has made the file `begun`.
async fn crash(site: &Site, step: &Work) -> Unit {
    cut_off(&site.bed.host(), step, site.path("begun").as_ref()).await;
    let Precheck::Running(unit) = site.bed.host().precheck(step).await else { panic!("it runs") };
    site.sh(&format!("kill -9 {0} $(pgrep -s {0})", unit.pid));
    unit
}

#[tokio::test]
async fn a_migration_that_died_in_its_switch_leaves_a_whole_installation_and_starts_again() {
    let site = Site::new(FROM_SOURCE, &[]).await;
    site.stage("").await;
    let step = site.migration("true", None);
    let switch = json!({ "switch": site.release("2.0") });
    let mut once = step.clone();
    let Action::UpgradeDatabase(upgrade) = &mut once.action else { panic!() };
    let mut release = json!(upgrade.installs);
    release["kind"]["in-place"]["version"] =
        json!(["sh", "-c", "if [ ! -e ../begun ]; then echo >../begun; sleep 9; fi; cat VERSION"]);
    upgrade.installs = from_value(release).unwrap();
    let unit = crash(&site, &once).await;
    // The same switch, killed when it has taken the old files out.
    let killer = "strace -o /dev/null -e trace=/^rename -e inject=/^rename:signal=KILL:when=4";
    site.sh(&format!(
        "! {killer} {} step-runner --release '{switch}'; test ! -e app/VERSION",
        program().display()
    ));

    assert_eq!(site.bed.host().adopt(&step, &unit).await.unwrap_err().code, BUSY);
    assert!(["1.0", "2.0"].contains(&site.sh("test ! -e ran; cat app/VERSION").as_str()));
    carry_out(&site.bed.host(), &step).await.unwrap();
    assert_eq!(site.sh("cat app/VERSION ran"), "2.0 ran");
}

#[tokio::test]
async fn a_migration_that_died_after_its_switch_is_not_started_again() {
    let site = Site::new(FROM_SOURCE, &[]).await;
    site.stage("").await;
    let step = site.migration("echo >begun; sleep 9", None);
    let unit = crash(&site, &step).await;
    assert_eq!(site.bed.host().adopt(&step, &unit).await.unwrap_err().code, HostCode::UnitDied.as_str());
    assert!(matches!(site.bed.host().precheck(&step).await, Precheck::Running(_)));
}

#[tokio::test]
async fn a_file_that_may_be_the_sites_is_named_as_a_conflict() {
    let site = Site::new("rm -r ./*; cp -r ../2.0/. .", &[]).await;
    site.sh("rm -r 1.0");
    assert_eq!(site.stage("").await, None);
    assert_eq!(
        site.findings().await,
        [format!("LK5309 {}", site.paths(&["app/VERSION", "app/lib-1.0.jar"]).join(", "))]
    );

    let site = Site::new("rm -r ./*; cp -r ../2.0/. .", &[]).await;
    site.sh("mkdir app/uploads; touch app/uploads/a.pdf app/uploads/b.log; rm -r 1.0");
    assert_eq!(site.stage("").await.as_deref(), Some("LK5309"));
    assert_eq!(site.findings().await, [format!("!LK5309 {}", site.path("app/uploads/a.pdf"))]);
}

#[tokio::test]
async fn links_of_the_application_lead_root_nowhere() {
    let mut site = Site::new("", &["ssl"]).await;
    site.source = site.path("source");
    site.sh("mv 2.0 source");
    let elsewhere = tempfile::tempdir().unwrap();
    let private = elsewhere.path().display();
    site.sh(&format!("cd {private}; mkdir ssl; echo secret >VERSION; chmod 600 VERSION"));
    site.sh(&format!(
        "ln -s {private}/VERSION .2.0.lockkeeper-set; ln -s {private}/VERSION .2.0.partial; ln -s {private}/VERSION leak
        ln -sfn {private} current; chown -h 4711 . current leak .2.0.*"
    ));
    let read = version(&VersionQuery::File(site.path("leak"))).await;
    let staged = site.stage("").await;
    let left = site.sh(&format!("cat {private}/VERSION; test ! -L 2.0/ssl"));
    assert_eq!((read.is_err(), staged.as_deref(), left.as_str()), (true, Some("LK5301"), "secret"));
}

#[tokio::test]
async fn a_version_command_of_the_application_runs_as_its_account() {
    let site = Site::new("", &[]).await;
    site.sh("chmod 755 .; printf '#!/bin/sh\\nid -u\\n' >app/version; chmod 755 app app/version");
    for (change, user) in [("true", "0"), ("chown 4711 app", "4711")] {
        site.sh(change);
        let program = site.path("app/version");
        for asked in [
            command(&[&program]),
            command(&["sh", &program]),
            script(&format!("cd {} && app/version", site.path(""))),
        ] {
            assert_eq!(version(&VersionQuery::Command(asked)).await.unwrap(), user);
        }
    }
}

#[tokio::test]
async fn uploads_that_only_the_real_migration_moved_return_or_are_named() {
    let site = Site::new("", &[]).await;
    site.sh("mkdir media; echo a >media/late.pdf; echo b >media/late.png; sleep .02");
    assert!(site.migrate("cd media; mkdir v2; mv late.* v2", Some(&["media/*.pdf", "media/v2"])).await);
    assert_eq!(site.preview(true).await.set_aside, site.paths(&["media/v2/late.png"]));
    site.go("1.0").await;
    assert_eq!(site.sh("cat media/*; find agent/site-files/*-changed-* -type f -exec cat {} +"), "a b");
}

#[tokio::test]
async fn a_declared_file_that_the_migration_replaces_is_used_by_the_new_release_only() {
    let site = Site::new("", &["settings"]).await;
    site.sh("echo 1.0 >1.0/settings");
    site.stage("").await;
    assert!(site.migrate("sed -i s/1/2/ 2.0/settings", Some(&[])).await);
    for version in ["2.0", "1.0"] {
        site.go(version).await;
        assert_eq!(site.sh("cat current/settings"), version);
    }
}

#[tokio::test]
async fn a_changed_source_voids_the_trial_or_is_named() {
    let mut site = Site::new("", &[]).await;
    site.source = site.path("source");
    site.sh("mv 2.0 source");
    let tried = lockkeeper_adapters::files::tree::release_hash(site.source.as_ref(), &[]).unwrap();
    assert!(!site.check(&tried).await.changed_since_trial);
    site.sh("echo rebuilt >source/lib-2.0.jar");
    assert!(site.check(&tried).await.changed_since_trial);
    assert_eq!((site.stage(&tried).await.as_deref(), site.stage("").await), (Some("LK5303"), None));
    assert_eq!(site.findings().await, [""; 0]);
    site.sh("echo again >source/lib-2.0.jar");
    assert!(site.findings().await[0].starts_with("LK5303"));
}
