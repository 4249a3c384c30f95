//! Runs the self-test as its command does, and lets a test look, interrupt or kill when a check begins.

use crate::steps::{Direct, Suffixed, main_database};
use lockkeeper_core::cluster::DatabaseSpec;
use lockkeeper_database::{
    Means, dispatch,
    self_test::{CheckOutcome, Extras, Observer, Section},
};
use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use tokio::sync::Notify;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Then {
    Continue,
    /// Ctrl-C.
    Interrupt,
    /// The run ends at once, and its connections close.
    Kill,
}

struct Watcher<F> {
    at: F,
    interrupted: AtomicBool,
    killed: Notify,
}

impl<F: Fn(&str) -> Then + Send + Sync> Observer for Watcher<F> {
    fn begins(&self, _subject: &str, check: &str) {
        match (self.at)(check) {
            Then::Continue => {}
            Then::Interrupt => self.interrupted.store(true, Ordering::Relaxed),
            Then::Kill => self.killed.notify_one(),
        }
    }

    fn is_interrupted(&self) -> bool {
        self.interrupted.load(Ordering::Relaxed)
    }
}

/// None if it was killed. `bin` has the engine's programs.
pub async fn watched(
    spec: &DatabaseSpec,
    bin: PathBuf,
    at: impl Fn(&str) -> Then + Send + Sync,
) -> Option<Section> {
    with_extras(spec, bin, Extras::default(), at).await
}

/// The same with checks that have to be asked for.
pub async fn with_extras(
    spec: &DatabaseSpec,
    bin: PathBuf,
    extras: Extras,
    at: impl Fn(&str) -> Then + Send + Sync,
) -> Option<Section> {
    let work = tempfile::tempdir().unwrap();
    let data = work.path().to_owned();
    let means = Means { data, secrets: Arc::new(Suffixed), programs: Arc::new(Direct), bin, recent: None };
    let (name, watcher) = (main_database(), Watcher { at, interrupted: false.into(), killed: Notify::new() });
    let section = tokio::select! {
        biased;
        () = watcher.killed.notified() => return None,
        section = Box::pin(dispatch::self_test(&name, spec, &means, extras, &watcher)) => section,
    };
    assert_eq!(std::fs::read_dir(work.path()).unwrap().count(), 0, "files are left");
    Some(section)
}

pub async fn run(spec: &DatabaseSpec, bin: PathBuf) -> Section {
    watched(spec, bin, |_| Then::Continue).await.unwrap()
}

/// For [`watched`]: does `then` when `check` begins.
pub fn at(check: &'static str, then: Then) -> impl Fn(&str) -> Then {
    move |begun| if begun == check { then } else { Then::Continue }
}

pub fn with(section: &Section, outcome: CheckOutcome) -> Vec<&'static str> {
    section.checks.iter().filter(|check| check.outcome == outcome).map(|check| check.name).collect()
}

#[track_caller]
pub fn assert_passed(section: &Section) {
    let all = "connect privileges leftovers scratch end-session lockout backup verification temporary-login restore unlock clean-up";
    assert_eq!(with(section, CheckOutcome::Passed).join(" "), all, "{section:#?}");
}

/// Each way of ending early leaves the server as `state` read it before: by itself, or after the next run.
pub async fn nothing_stays_after_an_early_end(spec: &DatabaseSpec, bin: PathBuf, state: impl Fn() -> String) {
    let before = state();
    let interrupted = watched(spec, bin.clone(), at("lockout", Then::Interrupt)).await.unwrap();
    let skipped = ["backup", "verification", "temporary-login", "restore", "unlock"];
    assert_eq!(with(&interrupted, CheckOutcome::NotTried), skipped, "{interrupted:#?}");
    assert_eq!(interrupted.outcome("clean-up"), Some(CheckOutcome::Passed), "{interrupted:#?}");
    assert_eq!(state(), before);

    assert!(watched(spec, bin.clone(), at("unlock", Then::Kill)).await.is_none());
    assert_ne!(state(), before);
    let next = watched(spec, bin, at("leftovers", Then::Interrupt)).await.unwrap();
    assert_eq!(next.outcome("leftovers"), Some(CheckOutcome::Passed), "{next:#?}");
    assert_eq!(state(), before);
}

/// The report of a run with a wrong password has none of the site's names.
pub async fn a_refusal_is_masked(spec: &DatabaseSpec, bin: PathBuf) {
    let mut spec = spec.clone();
    spec.admin.as_mut().unwrap().password.0 = "wrong-password".into();
    let refused = run(&spec, bin).await;
    assert_eq!((refused.checks[0].name, refused.checks[0].code.as_str()), ("connect", "LK5217"));
    assert_eq!(with(&refused, CheckOutcome::Passed), [""; 0]);
    let report = serde_json::to_string(&refused).unwrap();
    for word in ["wrong-password", "127.0.0.1", "lockkeeper", "appdb"] {
        assert!(!report.contains(word), "{word} is in {report}");
    }
}
