//! The schema's version of a repository, as the profile `alfresco-v2` asks a real server for it.

use super::bed::*;
use crate::alfresco::{UPGRADE, query, tables};
use lockkeeper_database::DatabaseAdapter;

#[tokio::test(flavor = "multi_thread")]
async fn the_schema_of_alfresco_is_that_of_its_present_release() {
    let bed = Bed::new();
    let (adapter, query) = (bed.adapter("n1"), query("postgres"));
    let act = |sql: &str| bed.server.sql("appdb", &format!("set role appowner; {sql}"));
    act(&tables("boolean"));
    assert_eq!(adapter.query_value(&query).await.unwrap(), "9016");
    for (sql, answer) in UPGRADE {
        act(sql);
        assert_eq!(adapter.query_value(&query).await.unwrap(), answer, "{sql}");
    }
}
