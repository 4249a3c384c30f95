//! A release in place: staged on a copy, switched, and switched back from wherever a crash has left it.

use crate::support::{carry_out, host, work};
use lockkeeper_agent::host::Work;
use lockkeeper_core::{
    ids::StepId,
    step::{
        Action,
        action::{StageRelease, SwitchRelease},
        release::{InPlace, Release, ReleaseKind},
    },
};
use std::{fs, path::PathBuf};

struct Site {
    root: tempfile::TempDir,
    path: PathBuf,
    /// Holds the version.
    file: PathBuf,
    steps: u32,
}

impl Site {
    fn new(path: &str, file: &str) -> Self {
        let root = tempfile::tempdir().unwrap();
        let (path, file) = (root.path().join(path), root.path().join(file));
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(&file, "1").unwrap();
        Self { root, path, file, steps: 0 }
    }

    /// Stages with `install`, or switches without it. Returns the code of a failure, and the version afterwards.
    async fn step(&mut self, [from, to]: [&str; 2], install: &str) -> (String, String) {
        let [path, file] = [&self.path, &self.file].map(|path| path.display().to_string());
        let tree = InPlace {
            version_user: String::new(),
            install: ["sh", "-c", install, &file].map(String::from).into(),
            version: vec!["cat".into(), file],
            path: path.clone(),
            data: vec![],
            own: vec![],
        };
        let release = Release {
            kind: ReleaseKind::InPlace(tree),
            store: path + ".lockkeeper",
            version: to.parse().unwrap(),
            replaces: from.parse().unwrap(),
        };
        let (version, release, directory) = (release.version.clone(), Some(Box::new(release)), String::new());
        let action = match install {
            "" => Action::SwitchRelease(SwitchRelease {
                link: String::new(),
                data: vec![],
                directory,
                version,
                release,
            }),
            _ => Action::StageRelease(StageRelease {
                source: String::new(),
                tree: String::new(),
                own: vec![],
                directory,
                version,
                release,
                assembly: None,
            }),
        };
        self.steps += 1;
        let done = carry_out(
            &host(&self.root.path().join("data")),
            &Work { step: StepId(self.steps), ..work(action) },
        )
        .await;
        (done.err().map(|failure| failure.code).unwrap_or_default(), fs::read_to_string(&self.file).unwrap())
    }
}

const INSTALL: &str = r#"printf 2 >"$0""#;
const UP: [&str; 2] = ["1", "2"];
const DOWN: [&str; 2] = ["2", "1"];

#[tokio::test]
async fn only_a_switch_to_a_completely_staged_release_changes_the_installation() {
    for mut site in [Site::new("my app", "my app/VERSION"), Site::new("program", "program")] {
        for (versions, install, code, version) in [
            (UP, r#"printf 2 >"$0"; false"#, "LK5307", "1"),
            (UP, "", "LK5308", "1"),
            (UP, "true", "LK5307", "1"),
            (UP, INSTALL, "", "1"),
            (DOWN, "", "", "1"),
            (UP, "", "", "2"),
            (UP, "", "", "2"),
            (["2", "3"], r#"printf 3 >"$0""#, "", "2"),
            (DOWN, "", "", "1"),
        ] {
            assert_eq!(
                site.step(versions, install).await,
                (code.into(), version.into()),
                "step {}",
                site.steps
            );
        }
    }
}

#[tokio::test]
async fn files_written_after_staging_reach_the_new_release() {
    let mut site = Site::new("app", "app/VERSION");
    site.step(UP, INSTALL).await;
    fs::create_dir(site.path.join("uploads")).unwrap();
    fs::write(site.path.join("uploads/late"), "kept").unwrap();
    fs::write(&site.file, "1").unwrap();
    assert_eq!(site.step(UP, "").await.1, "2");
    assert_eq!(fs::read_to_string(site.path.join("uploads/late")).unwrap(), "kept");
}

#[tokio::test]
async fn a_switch_that_broke_off_between_its_renames_goes_either_way() {
    for versions in [UP, DOWN] {
        let mut site = Site::new("app", "app/VERSION");
        site.step(UP, INSTALL).await;
        fs::rename(&site.path, site.root.path().join("app.lockkeeper/1/tree")).unwrap();
        assert_eq!(site.step(versions, "").await, (String::new(), versions[1].into()));
    }
}

#[tokio::test]
async fn damaged_records_of_staging_do_not_block_a_rollback() {
    let mut site = Site::new("app", "app/VERSION");
    site.step(UP, INSTALL).await;
    assert_eq!(site.step(UP, "").await.1, "2");
    for record in ["1/staged", "1/first-seen", "2/staged", "2/copied", "2/digest", "2/notes"] {
        fs::write(site.root.path().join("app.lockkeeper").join(record), "damaged").unwrap();
    }
    assert_eq!(site.step(DOWN, "").await, (String::new(), "1".into()));
}
