//! What the host asks of a database for `check`, on a real PostgreSQL.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]
#![allow(dead_code, unused_imports, reason = "the helpers are those of the database's tests")]

#[path = "../../database/tests/postgres/bed.rs"]
mod bed;
#[path = "../../database/tests/support/steps.rs"]
mod steps;

use bed::*;
use lockkeeper_adapters::{HostSettings, SystemHost};
use lockkeeper_agent::{
    host::{DatabaseQuery, FactsQuery, Host},
    isolation::Rules,
};
use lockkeeper_core::{cluster::SecretRef, ids::MemberName};
use std::{collections::BTreeMap, os::unix::fs::PermissionsExt};

#[tokio::test(flavor = "multi_thread")]
async fn check_names_the_line_that_lets_the_upgrade_in() {
    let bed = Bed::new();
    let named = "host all lockkeeper 127.0.0.1/32 scram-sha-256\nhost appdb app 127.0.0.1/32 scram-sha-256";
    bed.server.admits(named);
    bed.server.sql("postgres", "create role lockkeeper_temporary");
    let line = "host  \"appdb\"  +lockkeeper_temporary  127.0.0.1/32  scram-sha-256";
    assert!(asked_by_check(&bed).await.unwrap_err().contains(line));
    bed.server.admits(&format!("{line}\n{named}"));
    assert!(asked_by_check(&bed).await.unwrap().contains("can connect"));
}

/// Many vaults need seconds for an answer; a look that asks one for each of its acts would be late.
#[tokio::test(flavor = "multi_thread")]
async fn a_look_asks_a_vault_once() {
    let bed = Bed::new();
    let (vault, asked) = (bed.home().join("vault"), bed.home().join("asked"));
    let script = format!("#!/bin/sh\necho once >> {}\necho lockkeeper-secret\n", asked.display());
    lockkeeper_kit::process::script(&vault, &script).unwrap();
    let mut spec = bed.spec.clone();
    spec.admin.as_mut().unwrap().password = SecretRef(format!("cmd:{}", vault.display()));
    let database = DatabaseQuery { spec: spec.clone(), schema: "select 23".into() };
    let query = FactsQuery {
        databases: [(main_database(), database)].into(),
        enter: [(main_database(), spec)].into(),
        locks: true,
        prove: Some(BTreeMap::new()),
        ..FactsQuery::default()
    };
    let facts = host(&bed).facts(&query).await;
    assert!(facts.late.is_empty() && facts.locks[&main_database()].is_ok(), "{facts:?}");
    assert!(facts.proofs.len() > 5 && facts.proofs.iter().all(|proof| proof.seen.is_ok()), "{facts:?}");
    assert_eq!(std::fs::read_to_string(asked).unwrap(), "once\n");
}

fn host(bed: &Bed) -> SystemHost {
    SystemHost::new(HostSettings {
        data_dir: bed.home().join("agent"),
        member: MemberName::new("n2").unwrap(),
        program: "/nowhere".into(),
        database_programs: bin(),
        isolation: Rules::default(),
    })
}

/// What an agent answers when `check` asks it for all that a rollout would need of it.
async fn asked_by_check(bed: &Bed) -> Result<String, String> {
    let password = bed.home().join("password");
    std::fs::write(&password, "lockkeeper-secret").unwrap();
    std::fs::set_permissions(&password, std::fs::Permissions::from_mode(0o600)).unwrap();
    let mut spec = bed.spec.clone();
    let admin = spec.admin.as_mut().unwrap();
    admin.password = SecretRef(format!("file:{}", password.display()));
    let enter = [(main_database(), spec)].into();
    let query = FactsQuery { prove: Some(BTreeMap::new()), enter, ..FactsQuery::default() };
    let proofs = host(bed).facts(&query).await.proofs;
    let [proof] = proofs.as_slice() else { panic!("{proofs:?}") };
    assert_eq!((proof.subject.as_str(), proof.act.as_str()), ("main", "log in as an upgrade would"));
    proof.seen.clone()
}
