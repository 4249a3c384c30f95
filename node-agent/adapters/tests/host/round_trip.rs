//! A trial's switch and switch back: they run the real steps, and change nothing on the host.

use crate::support::{command, member, program};
use lockkeeper_adapters::{
    exec::{End, Job, RunResult, direct},
    release::Task,
    sandbox::Apart,
};
use serde_json::{Value, from_value, json};
use std::process::Command;

struct Site(tempfile::TempDir);

impl Site {
    fn new(script: &str) -> Self {
        let site = Self(tempfile::tempdir().unwrap());
        site.sh(script);
        site
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }

    fn sh(&self, script: &str) -> String {
        let ran = Command::new("sh").args(["-ec", script]).current_dir(self.0.path()).output().unwrap();
        assert!(ran.status.success(), "{script}: {ran:?}");
        String::from_utf8(ran.stdout).unwrap()
    }

    fn release(&self, kind: &Value) -> Value {
        json!({ "kind": kind, "store": self.path("store"), "version": "2.0", "replaces": "1.0" })
    }

    async fn stage(&self, release: &Value) {
        let task: Task = from_value(json!({ "stage": [release, ""] })).unwrap();
        direct::run(&task.job(&program())).await.unwrap().check_exit("staging", &[]).unwrap();
    }

    /// Without a release, the link `current` is switched.
    fn task(&self, release: &Value) -> Task {
        let switch = json!({
            "link": self.path("current"), "directory": self.path("2.0"), "version": "2.0", "data": ["uploads"], "release": release,
        });
        let written = json!({ "paths": [self.path("marker")], "complete": true });
        let trip = json!({
            "data_dir": self.path("agent"), "member": member(), "from": "1.0", "switches": [switch], "written": written,
        });
        from_value(json!({ "round-trip": trip })).unwrap()
    }

    async fn round_trip(&self, release: &Value) -> RunResult {
        let listing = || self.sh("find . -printf '%p %C@\\n'");
        let (before, place) = (listing(), tempfile::tempdir().unwrap());
        let sandbox = Apart { tries_switch: true, ..Apart::default() };
        let result =
            sandbox.run(&program(), place.path(), &self.task(release).job(&program())).await.unwrap();
        assert_eq!(listing(), before);
        result
    }

    /// It passes, and fails with `code` once the script `damage` has run.
    async fn passes_until(&self, release: &Value, damage: &str, code: &str) {
        let result = self.round_trip(release).await;
        assert_eq!(result.end, End::Exited(0), "{result:?}");
        self.sh(damage);
        let result = self.round_trip(release).await;
        assert!(result.end == End::Exited(1) && result.stderr.contains(code), "{result:?}");
    }
}

const DIRECTORIES: &str = "mkdir -p 1.0/uploads 2.0; touch marker 1.0/uploads/a; ln -s 1.0 current";

#[tokio::test]
async fn a_link_that_cannot_be_switched_back_is_found() {
    Site::new(DIRECTORIES).passes_until(&Value::Null, "rm -r 1.0", "LK5308").await;
}

#[tokio::test]
async fn it_is_refused_outside_a_sandbox() {
    let site = Site::new(DIRECTORIES);
    let result = direct::run(&site.task(&Value::Null).job(&program())).await.unwrap();
    assert_eq!((result.end, site.sh("ls 2.0")), (End::Exited(1), String::new()));
}

#[tokio::test]
async fn an_installation_that_cannot_be_switched_back_is_found() {
    let site = Site::new("mkdir -p app/old; touch app/old/library; echo 1.0 >app/VERSION");
    let install = ["sh", "-c", "echo 2.0 >VERSION; mv old new"];
    // With `ratchet`, it reports the highest version that has ever run.
    let script = "cat VERSION >>../ratchet/seen && sort -r ../ratchet/seen || cat VERSION";
    let release =
        site.release(&json!({ "in-place": { "path": site.path("app"), "install": install, "version": ["sh", "-c", script] } }));
    site.stage(&release).await;
    site.passes_until(&release, "mkdir ratchet", "LK5308").await;
}

#[tokio::test]
async fn an_images_tag_that_cannot_be_replaced_is_found() {
    let site = Site::new("echo TAG=1.0 >env");
    let image = json!({ "engine": "podman", "name": "localhost/shop", "files": [site.path("env")], "variable": "TAG" });
    site.passes_until(&site.release(&json!({ "image": image })), "mkdir env.lockkeeper-new", "LK5308").await;
}

/// dpkg makes such a link of each file that it replaces. An overlay with `metacopy` refuses it beyond 256 bytes.
#[tokio::test]
async fn a_file_with_a_long_path_can_be_hard_linked() {
    let (name, place) = ("x".repeat(200), tempfile::tempdir().unwrap());
    let site = Site::new(&format!("mkdir {name}; echo >{name}/{name}"));
    let link = command(&["ln", &site.path(&format!("{name}/{name}")), &site.path("link")]);
    let sandbox = Apart { tries_switch: true, ..Apart::default() };
    let result = sandbox.run(&program(), place.path(), &Job::new(&link, Vec::new())).await.unwrap();
    assert_eq!(result.end, End::Exited(0), "{result:?}");
}
