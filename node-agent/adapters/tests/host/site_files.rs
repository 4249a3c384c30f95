//! The cases of `site_files/cases.py`. Their model shares no code with the merge, and they can be run against any build.

fn run(case: &str) {
    let ran = std::process::Command::new("unshare")
        .args([
            "--mount",
            "python3",
            "-B",
            concat!(env!("CARGO_MANIFEST_DIR"), "/tests/site_files/cases.py"),
            case,
        ])
        .env("STEP_RUNNER", crate::support::program())
        .output()
        .unwrap();
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&[ran.stdout, ran.stderr].concat()));
}

macro_rules! cases {
    ($($case:ident,)*) => {$(
        #[test]
        fn $case() {
            run(stringify!($case));
        }
    )*};
}

cases! {
    random_changes_survive_switches_that_crash,
    a_switch_goes_either_way_after_a_crash_at_any_call,
    a_power_failure_loses_nothing,
    changes_after_staging_and_after_the_upgrade_stay,
    an_edit_since_the_trial_is_the_sites_when_the_release_is_staged_again,
    data_is_not_copied_and_stays_mounted,
    pruning_keeps_only_what_may_be_the_sites,
    what_the_installer_deletes_stays_in_use_if_it_is_the_sites,
    without_the_old_archive_only_what_came_later_or_is_another_accounts_stays,
    libraries_that_the_old_run_could_not_fetch_do_not_stay,
    scripts_of_a_moved_virtualenv_are_no_edits,
    edits_in_a_virtualenv_are_known_from_its_records,
    root_neither_runs_the_applications_programs_nor_writes_through_its_links,
    a_store_that_the_application_swaps_leads_nothing_elsewhere,
    no_link_of_the_application_is_followed,
    unpacking_the_old_release_changes_nothing_else,
    generated_files_of_two_versions_do_not_mix,
    a_single_file_may_be_overwritten_or_replaced,
    a_failed_switch_leaves_the_old_release_whole,
    stores_of_release_0_3_0_are_switched_and_never_pruned,
}
