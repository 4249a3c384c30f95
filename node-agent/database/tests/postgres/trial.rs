//! What a trial does to the live database while it copies it.

use super::bed::*;
use lockkeeper_core::{cluster::BackupMethod, plan::trial::TrialPart};
use lockkeeper_database::{Copied, DatabaseAdapter as _};

/// A row that cannot be restored while the role `gate` is there. Roles belong to the whole server, so a copy sees it too.
const GATED: &str = "
    set role appowner;
    create function public.passes() returns boolean language plpgsql as
        $$ begin while exists (select from pg_catalog.pg_roles where rolname = 'gate') loop
               perform pg_catalog.pg_sleep(0.05);
           end loop; return true; end $$;
    create table gated (n integer check (public.passes())); insert into gated values (1);
    reset role; create role gate";

const AT_THE_GATE: &str =
    "select count(*) from pg_stat_activity where datname ~ '^lk_trial' and wait_event = 'PgSleep'";

/// Sessions in the live database for whose sake the server keeps old rows.
const HOLDING: &str = "
    select count(*) from pg_stat_activity where datname = 'appdb' and backend_type = 'client backend' and backend_xmin is not null";

/// Rows that users change often get slower for as long as the dump's moment is kept. What they write after it is no difference.
#[tokio::test(flavor = "multi_thread")]
async fn the_moment_of_the_dump_is_not_kept_until_the_copy_is_restored() {
    let mut bed = Bed::new();
    bed.server.sql("appdb", GATED);
    for (backup_method, rate) in
        [(BackupMethod::Dump, Some(50)), (BackupMethod::Dump, None), (BackupMethod::Copy, None)]
    {
        bed.spec.backup_method = backup_method;
        let adapter = bed.adapter("n1");
        let copier = adapter.copier().unwrap();
        let write = |part| {
            if part == TrialPart::ProveBackup {
                bed.server.sql("appdb", "insert into record (body) values ('after the dump')");
            }
        };
        let copied = std::thread::scope(|scope| {
            let runtime = tokio::runtime::Handle::current();
            let copy = scope.spawn(move || runtime.block_on(copier.copy(rate, &write)));
            let gate = Gate(&bed);
            wait_for("the restore is at the gate", || bed.server.sql("postgres", AT_THE_GATE) == "1");
            wait_for("nothing keeps old rows", || bed.server.sql("postgres", HOLDING) == "0");
            drop(gate);
            copy.join().unwrap()
        });
        assert!(matches!(copied.unwrap(), Copied::Ready(_)));
        copier.clean().await.unwrap();
        bed.server.sql("postgres", "create role gate");
    }
}

/// Opens when it is dropped, so that a test that fails also ends.
struct Gate<'a>(&'a Bed);

impl Drop for Gate<'_> {
    fn drop(&mut self) {
        self.0.server.sql("postgres", "drop role gate");
    }
}
