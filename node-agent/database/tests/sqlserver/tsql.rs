//! Microsoft's parsers take every statement that the adapter sends, and would not take a wrong one.

use super::{
    backup, bed::Bed, lockout, migration_accounts, neighbours, restore, snapshot, switched, sysadmin, trial,
    world::heard,
};
use crate::tsql::faults;
use lockkeeper_database::DatabaseAdapter as _;

/// What an agent asks by day, and before the application starts.
async fn by_day(bed: Bed) {
    let own = ["57", "lockkeeper", "10.0.0.9", "lockkeeper", "2026-11-20T22:00:00", "sleeping"];
    bed.world().sessions.push(own.map(String::from).to_vec());
    let adapter = bed.adapter("n1");
    for (what, said) in adapter.capabilities().await {
        assert!(said.is_ok(), "{what}: {said:?}");
    }
    let schema = "select 23 -- of the site's";
    assert_eq!(adapter.facts(schema).await.unwrap().schema, "23");
    let asked = bed.world().asked.clone();
    assert_eq!(asked[asked.len() - 2..], ["execute as user = N'dbo' with no revert", schema]);
    adapter.before_start(schema).await.unwrap();
    assert_eq!(adapter.facts("").await.unwrap().schema, "catalog:0123456789ab");
}

/// Every statement is recorded here, whichever other tests run: one rollout for each kind of ending.
#[test]
fn the_vendors_parsers_take_every_statement() {
    lockout::one_migrating_node_gets_in_and_everything_is_given_back();
    lockout::what_the_tool_made_stays_usable_when_its_login_goes();
    lockout::a_group_is_kept_out_without_its_members();
    backup::a_backup_is_taken_and_restored_beside_as_the_manual_says();
    restore::a_touched_database_is_what_it_was_and_the_failed_one_is_kept();
    snapshot::a_touched_database_is_reverted_and_nothing_is_copied();
    migration_accounts::only_the_account_of_the_elected_member_gets_in_and_it_is_kept();
    neighbours::a_neighbours_backup_job_survives_an_upgrade_and_its_rollback();
    sysadmin::the_role_and_the_service_login_last_for_one_attempt();
    switched::replication_is_dropped_when_all_has_arrived_and_created_again();
    switched::creating_replication_again_is_no_write_and_exempt_tables_are_told_apart();
    switched::only_the_jobs_that_were_enabled_come_back();
    switched::a_database_leaves_its_group_is_restored_and_is_seeded_again();
    trial::a_backup_is_restored_checked_and_removed_while_users_work();
    for bed in [Bed::new(), snapshot::by_snapshot(), sysadmin::consenting()] {
        tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap().block_on(by_day(bed));
    }
    let heard = heard();
    for words in [
        "revoke connect sql",
        "alter authorization on schema",
        "dbcc checkdb",
        "enable_broker",
        ") kill 57",
        "database_snapshot",
        "sp_update_job",
        "sp_posttracertoken",
        "sp_start_job",
        "add database",
        "sysadmin drop member",
        "resource_database_id from",
    ] {
        assert!(heard.iter().any(|batch| batch.contains(words)), "{words:?} was not heard");
    }
    assert_eq!(faults(&heard), None, "of {} batches", heard.len());
    println!("{} batches, no fault", heard.len());
}

#[test]
fn a_wrong_statement_is_found() {
    for (wrong, said) in [
        ("alter login [app] disabled", "Expected DISABLE but encountered disabled"),
        ("select name + type_desc from sys.objects", "type_desc is joined to name without COLLATE"),
        (
            "select name from msdb.dbo.sysjobs union all select name from sys.tables",
            "of several databases are united without COLLATE",
        ),
    ] {
        let found = faults(&["select 1".to_owned(), wrong.to_owned()]).unwrap_or_default();
        assert!(found.contains(said), "{wrong}: {found}");
    }
}

#[test]
fn the_queries_of_the_profisee_profile_parse() {
    let profile = include_str!("../../../../coordinator/core/profiles/profisee-v2.toml");
    let queries: Vec<String> = profile
        .replace("{parameter.nodes.table}", "meta.tSystemCluster")
        .split("sql = \"")
        .filter(|rest| rest.starts_with("select"))
        .map(|rest| rest.split('"').next().unwrap().to_owned())
        .collect();
    assert!(!queries.is_empty());
    assert_eq!(faults(&queries), None);
    // A parser accepts any function name, but this one needs SQL Server 2017.
    assert!(!queries.concat().contains("string_agg"));
}
