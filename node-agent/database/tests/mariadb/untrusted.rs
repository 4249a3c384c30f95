//! The application's code gets no rights from Lockkeeper, as far as the server allows that.

use super::{bed::*, schemas::all_the_way};
use lockkeeper_database::{DatabaseAdapter, DatabaseCode};

/// A function that fails as the administrator, in a view for which the server runs it already when it creates or describes that.
const MARKERS: &str = "delimiter //
    create function marker() returns int deterministic begin
        if current_user() like 'lockkeeper@%' then signal sqlstate '45000' set message_text = 'marker ran as administrator'; end if;
        return 1;
    end //
    create view marked as select repeat('a', marker()) as text, round(1.5, marker()) as number //";

fn as_application(bed: &Bed, sql: &str) {
    let output = bed.server.client("app", "appdb").args(["-e", sql]).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

fn marked() -> Bed {
    let bed = Bed::new();
    bed.server.sql("", "set global log_bin_trust_function_creators = 1");
    as_application(&bed, MARKERS);
    bed
}

#[tokio::test(flavor = "multi_thread")]
async fn a_function_with_a_definer_never_runs_as_the_administrator() {
    let bed = marked();
    assert_eq!(bed.adapter("n1").query_value("select text from marked").await.unwrap(), "a");
    all_the_way(&bed).await.unwrap();
    assert_eq!(bed.server.sql("", "select user from mysql.global_priv where user regexp '^lk_definer'"), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn code_with_its_callers_rights_is_kept_from_queries_and_named_by_check() {
    let bed = marked();
    as_application(
        &bed,
        "alter function marker sql security invoker; create sql security invoker view version as select marker() as number",
    );
    let adapter = bed.adapter("n1");
    for query in ["select marker()", "select number from `appdb`.`version`"] {
        assert_eq!(
            adapter.query_value(query).await.unwrap_err().code,
            DatabaseCode::Unsupported.as_str(),
            "{query}"
        );
    }
    assert_eq!(adapter.query_value(SCHEMA).await.unwrap(), "23");
    let mut failures = adapter.capabilities().await.into_iter().filter_map(|(_, seen)| seen.err());
    let warning = failures.find(|failure| failure.code == DatabaseCode::InvokerCode.as_str()).unwrap();
    assert!(warning.text.contains("marked, version"), "{warning}");
}
