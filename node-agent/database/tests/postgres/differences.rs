//! A server that writes into every copy what the live database has not, as a new minor release may.

use super::{bed::*, damage::Planting, schemas::restored_rollout, versions::blocked};
use lockkeeper_database::{Copied, DatabaseAdapter};

/// An option under the server's own prefix on every column, with another value in each copy.
const BOOKKEEPING: &str = "
    update pg_attribute set attoptions = array_append(attoptions, 'pg_next=' || txid_current())
    where attnum > 0 and attrelid in ('record'::regclass, 'metadata'::regclass, 'recent'::regclass)";

/// An option that does not say whose it is, with another value in each copy.
const ONE_OPTION: &str = "do $$ begin execute format('alter table record alter body set (n_distinct = %s)', txid_current()); end $$";

const MANY_OPTIONS: &str = "
    update pg_attribute set attoptions = array_append(attoptions, 'next=1')
    where attnum > 0 and attrelid in ('record'::regclass, 'metadata'::regclass, 'recent'::regclass)";

/// What `check` offers to accept while each copy gets `planted`; none if it passes.
async fn check(bed: &Bed, planted: &'static str) -> Option<Vec<String>> {
    let planting = Planting::new(bed, true);
    *planting.damage.lock().unwrap() = planted;
    match blocked(&bed.adapter_by("n1", bed.spec.clone(), planting)).await.as_slice() {
        [] => None,
        [refusal] => Some(offered(refusal)),
        several => panic!("{several:?}"),
    }
}

/// A trial, and a broken migration with its restore.
async fn all_the_way(bed: &Bed, planted: &'static str) -> [String; 2] {
    let planting = Planting::new(bed, true);
    *planting.damage.lock().unwrap() = planted;
    let adapter = |member: &str| bed.adapter_by(member, bed.spec.clone(), planting.clone());
    let executor = adapter("n1");
    let copier = executor.copier().unwrap();
    assert!(matches!(copier.copy(None, &|_| {}).await.unwrap(), Copied::Ready(_)));
    copier.clean().await.unwrap();
    restored_rollout(bed, adapter).await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_servers_bookkeeping_is_no_difference() {
    all_the_way(&Bed::new(), BOOKKEEPING).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unclassified_difference_blocks_until_it_is_accepted() {
    let mut bed = Bed::new();
    let entry = "column public.record.body: option n_distinct";
    bed.spec.accept_differences = check(&bed, ONE_OPTION).await.unwrap();
    assert_eq!(bed.spec.accept_differences, [entry]);
    let other = check(&bed, "alter table record alter id set (n_distinct = 5)").await;
    assert_eq!(other.unwrap(), ["column public.record.id: option n_distinct"]);
    assert_eq!(check(&bed, MANY_OPTIONS).await.unwrap(), ["column *: option next"]);
    for evidence in all_the_way(&bed, ONE_OPTION).await {
        assert!(evidence.contains(entry), "{evidence}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_changes_behaviour_cannot_be_accepted() {
    let mut bed = Bed::new();
    bed.spec.accept_differences =
        vec!["relation *: option security_barrier".into(), "index *: definition".into()];
    for planted in [
        "alter view recent set (security_barrier)",
        "drop index record_body",
        "alter table record alter body drop not null",
    ] {
        assert_eq!(check(&bed, planted).await, Some(Vec::new()), "{planted}");
    }
}
