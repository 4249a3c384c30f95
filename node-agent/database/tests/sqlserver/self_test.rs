//! The self-test against the scripted server.

use super::{bed::Bed, clients::WithClients};
use crate::{self_test::*, tsql::faults};
use lockkeeper_core::cluster::{BackupMethod, DatabaseSpec};
use lockkeeper_database::self_test::CheckOutcome;
use std::{
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
};

/// The site's own logins can enter every database there, and one is connected.
fn bed() -> (Bed, Arc<WithClients>) {
    let (bed, script) = Bed::behind(WithClients::new);
    bed.world().connect("61", "app", "shop", &[]);
    (bed, script)
}

/// Databases, logins that are enabled, sessions of the site, backups, and what the fencing table lists.
fn state(bed: &Bed, script: &WithClients) -> String {
    let (own, world) = (script.state(), bed.world());
    let site = world.sessions.iter().filter(|row| row[1] == "app").count();
    let (databases, files) = (world.shelf.names(), world.shelf.backups.keys());
    format!("{databases} {:?} {site} {files:?} {:?} {:?}", world.logins, own.history, own.fencing)
}

#[tokio::test(flavor = "multi_thread")]
async fn it_passes_with_either_backup_method_in_statements_that_the_vendors_parsers_take() {
    let (bed, script) = bed();
    let before = state(&bed, &script);
    let by_snapshot = DatabaseSpec { backup_method: BackupMethod::Snapshot, ..bed.spec.clone() };
    let (one, other) = tokio::join!(run(&bed.spec, PathBuf::new()), run(&by_snapshot, PathBuf::new()));
    assert_passed(&one);
    assert_passed(&other);
    assert_eq!(state(&bed, &script), before);

    script.state().fencing = Some(["appdb".to_owned()].into());
    let before = state(&bed, &script);
    assert_passed(&run(&bed.spec, PathBuf::new()).await);
    assert_eq!(state(&bed, &script), before);

    // The runs' statements differ only in their random digits, and the parsers are slow.
    let digits = regex::Regex::new("[0-9a-f]{8,}").unwrap();
    let by_form = script
        .state()
        .heard
        .clone()
        .into_iter()
        .map(|batch| (digits.replace_all(&batch, "").into_owned(), batch));
    let heard = Vec::from_iter(std::collections::BTreeMap::from_iter(by_form).into_values());
    for site in ["database [appdb]", "[app]", "[reporting]"] {
        assert_eq!(heard.iter().find(|batch| batch.contains(&format!(" {site}"))), None);
    }
    for words in ["xp_delete_file", "as snapshot of", "drop database lockkeeper", "where left(name, 11)"] {
        assert!(heard.iter().any(|batch| batch.contains(words)), "{words:?} was not heard");
    }
    assert_eq!(faults(&heard), None, "of {} batches", heard.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_early_end_leaves_nothing() {
    let (bed, script) = bed();
    nothing_stays_after_an_early_end(&bed.spec, PathBuf::new(), || state(&bed, &script)).await;
    a_refusal_is_masked(&bed.spec, PathBuf::new()).await;
}

/// The adapter's steps report success in the first two cases; only the clients see the fault.
#[tokio::test(flavor = "multi_thread")]
async fn a_server_that_behaves_otherwise_fails_the_check_that_shows_it() {
    for (fault, check, code) in
        [(0, "lockout", "LK7036"), (1, "end-session", "LK7036"), (2, "privileges", "LK5217")]
    {
        let (bed, script) = bed();
        {
            let mut state = script.state();
            (state.ignores_disabling, state.kills_all, state.no_sysadmin) =
                (fault == 0, fault == 1, fault == 2);
        }
        let section = watched(&bed.spec, PathBuf::new(), at(check, Then::Interrupt)).await.unwrap();
        let failed = section.checks.iter().filter(|check| check.outcome == CheckOutcome::Failed);
        assert_eq!(Vec::from_iter(failed.map(|check| (check.name, check.code.as_str()))), [(check, code)]);
        assert_eq!(section.missing_privileges == ["sysadmin"], fault == 2);
    }
}

#[test]
#[ignore = "run by tests/windows self-test"]
fn under_wine_the_program_passes_and_leaves_nothing() {
    let (bed, script) = bed();
    let before = state(&bed, &script);
    let runner =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/system/scripts/windows/self-test.sh");
    let server = [&bed.spec.instances[0], &bed.spec.tls.as_ref().unwrap().ca];
    assert!(Command::new(runner).args(server).status().unwrap().success());
    assert!(script.state().heard.iter().any(|batch| batch.starts_with("restore database")));
    assert_eq!(state(&bed, &script), before);
}
