//! The proof finds whatever a restored copy lacks: each damage is planted in the copy, between its restore and the comparison.

use super::bed::*;
use async_trait::async_trait;
use lockkeeper_database::{DatabaseAdapter, ProgramEnd, ProgramRun, Programs};
use std::sync::{Arc, Mutex};

/// Runs programs, and damages every copy that was restored from a whole set.
pub struct Planting {
    server: Vec<String>,
    pub damage: Mutex<&'static str>,
    /// Whether it damages every copy of any kind.
    everywhere: bool,
}

impl Planting {
    pub fn new(bed: &Bed, everywhere: bool) -> Arc<Self> {
        let server = ["-X", "-w", "-U", "postgres", "-h"].map(str::to_owned).into_iter();
        let server =
            server.chain([bed.server.sockets().to_str().unwrap().into(), format!("-p{}", bed.server.port)]);
        Arc::new(Self { server: server.collect(), damage: Mutex::new("select 1"), everywhere })
    }
}

#[async_trait]
impl Programs for Planting {
    async fn run(&self, run: ProgramRun) -> Result<ProgramEnd, String> {
        let copy = run.argv.iter().find_map(|argument| argument.strip_prefix("--dbname=dbname='"));
        let copy = copy.and_then(|rest| rest.split('\'').next()).unwrap_or_default().to_owned();
        let end = Direct.run(run.clone()).await?;
        // The copy made from the structure alone is what the damaged one is compared with.
        let is_chosen = if self.everywhere {
            copy.starts_with("lk_") && !copy.ends_with("_r")
        } else {
            copy.starts_with("lk_scratch_") && !copy.ends_with("_s")
        };
        if run.argv.iter().any(|argument| argument.ends_with("/last.list")) && is_chosen {
            let damage = *self.damage.lock().unwrap();
            let planted = tokio::process::Command::new(bin().join("psql"))
                .args(&self.server)
                .args(["-q", "-v", "ON_ERROR_STOP=1", "-d", copy.as_str(), "-c", damage])
                .output();
            let planted = planted.await.unwrap();
            assert!(planted.status.success(), "{damage}: {}", String::from_utf8_lossy(&planted.stderr));
        }
        Ok(end)
    }
}

/// Objects that the bed has not. Two of them are printed in other words after a restore.
pub const MORE: &str = "
    set role appowner;
    create table price (id int primary key, amount double precision not null default 0.1, state varchar(4) default 'new'
        check (state in ('new', 'old')));
    insert into price values (1, 0.1::float8 + 0.2::float8), (2, 1e300);
    create function note() returns trigger language plpgsql as 'begin return new; end';
    create trigger noted before insert on price for each row when (new.state in ('new', 'old')) execute function note();
    alter table price enable row level security;
    create policy open on price for select to reporting using (state in ('new', 'old'));
    create sequence fresh start 5;
    select lo_from_bytea(4711, decode(repeat('00ff', 3000), 'hex'));";

/// Each can be planted after those before it.
pub const DAMAGES: [&str; 22] = [
    "update record set body = 'Row 7' where id = 7",
    "delete from record where id = 7",
    "update price set amount = 0.3 where id = 1",
    "drop index record_body",
    "alter table price disable trigger noted",
    "drop trigger noted on price",
    "revoke select on record from reporting",
    "select setval('record_id_seq', 499)",
    "select setval('fresh', 6, false)",
    "alter table price alter amount drop default",
    "alter table price alter state set default 'old'",
    "alter table price drop constraint price_state_check; alter table price add check (state in ('new', 'odd', 'old'))",
    "comment on table record is null",
    "select lo_put(4711, 2500, 'x')",
    "alter large object 4711 owner to postgres",
    "select lo_unlink(4711)",
    "alter table metadata alter value type text collate \"C\"",
    "alter table record owner to postgres",
    "alter policy open on price using (state in ('new', 'odd'))",
    "drop policy open on price",
    "create or replace view recent as select * from record where id > 401",
    "create or replace function twice(n int) returns int language sql immutable as 'select n * 3'",
];

#[tokio::test(flavor = "multi_thread")]
async fn every_damage_of_a_copy_is_found() {
    let bed = Bed::new();
    bed.server.sql("appdb", MORE);
    let planting = Planting::new(&bed, false);
    let executor = bed.adapter_by("n1", bed.spec.clone(), planting.clone());
    let mut rollout = Rollout::new("c-1");
    rollout.step(&executor, "n1", Do::Backup, token(12)).await;
    let mut unseen = Vec::new();
    for damage in DAMAGES {
        *planting.damage.lock().unwrap() = damage;
        match executor.perform(&rollout.work("n1", Do::Prove, token(13))).await {
            Ok(()) => unseen.push(damage),
            Err(failure) => {
                assert_eq!(failure.code, "LK5222", "{damage}: {failure}");
                println!("found  {damage}");
            }
        }
    }
    assert!(unseen.is_empty(), "not found: {unseen:#?}");
    // The same copy without a damage is a good one, though the server prints it in other words.
    *planting.damage.lock().unwrap() = "select 1";
    rollout.step(&executor, "n1", Do::Prove, token(13)).await;
}
