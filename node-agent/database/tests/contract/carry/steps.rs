//! The restore that keeps later writes, when it is refused, cut off, needless or not wanted.

use super::{CONSENT, Upgraded, losses};
use crate::engine::*;
use lockkeeper_agent::host::Precheck;
use lockkeeper_core::{
    carry::{Consent, Reason},
    rollout::files::GOES_BACK,
};
use lockkeeper_database::DatabaseAdapter as _;

const MIGRATION: &str =
    "update metadata set value = '26'; alter table record add tag int; create table added (n int primary key)";
/// Three rows that the old schema can hold.
const WRITES: &str = "insert into record (body) values ('new'); update record set body = 'edited' where id = 200;
    delete from record where id = 300";
const RECORDS: &str = "select id, body from record order by id";

/// They change a new row, and note every write in a table without a key.
fn with_triggers() -> Bed {
    let bed = Bed::new();
    bed.as_application("create table noted (what varchar(10))");
    bed.as_application(spell(
        "create function shout() returns trigger language plpgsql as $$ begin new.body := new.body || '!'; return new; end $$;
         create function note() returns trigger language plpgsql as $$ begin insert into public.noted values (lower(tg_op)); return null; end $$;
         create trigger shout before insert on record for each row execute function shout();
         create trigger note after insert or update or delete on record for each row execute function note()",
        "create trigger shout before insert on record for each row set new.body = concat(new.body, '!');
         create trigger note_insert after insert on record for each row insert into noted values ('insert');
         create trigger note_update after update on record for each row insert into noted values ('update');
         create trigger note_delete after delete on record for each row insert into noted values ('delete')",
    ));
    bed
}

/// After [`WRITES`] and a rollback, each has fired once and fires for the next write.
fn assert_fired_once(site: &Upgraded) {
    assert_eq!(site.read("select what from noted order by what"), "delete\ninsert\nupdate");
    site.bed.as_application("insert into record (body) values ('next')");
    assert_eq!(site.read("select body from record where id > 500 order by id"), "new!\nnext!");
    assert_eq!(site.read("select count(*) from noted"), "4");
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_are_kept_from_a_dump_and_from_a_copy_and_no_trigger_fires_again() {
    for by_copy in [false, true] {
        let mut bed = with_triggers();
        if by_copy {
            bed.back_up_by_copy();
        }
        let mut site = Upgraded::by(bed, MIGRATION).await;
        let unwritten = site.preview().await.unwrap();
        assert_eq!((unwritten.unmodified, unwritten.kept, unwritten.loses_rows()), (false, 0, false));
        site.bed.as_application(WRITES);
        let (records, copy) = (site.read(RECORDS), site.bed.databases("lk_copy"));
        assert_eq!(site.preview().await.unwrap().kept, 6);
        assert_ne!(site.bed.databases("lk_preview"), "");

        let report = site.roll_back().await;
        assert_eq!((report.kept, report.loses_rows()), (6, false), "by copy: {by_copy}");
        assert_eq!(report.new_columns, ["record.tag"]);
        assert_eq!((site.read(RECORDS), site.read(SCHEMA)), (records, "23".to_owned()));
        assert_eq!((copy.is_empty(), site.bed.databases("lk_copy")), (!by_copy, copy));
        assert_fired_once(&site);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_loss_without_consent_is_refused_and_the_new_release_can_go_on() {
    let mut site = Upgraded::by(Bed::new(), MIGRATION).await;
    site.bed.as_application(WRITES);
    assert!(!site.preview().await.unwrap().loses_rows());
    site.bed.as_application("insert into added values (1), (2); update record set tag = 5 where id = 1");
    let state = |site: &Upgraded| [SCHEMA, "select * from record order by id", "select n from added order by n"].map(|sql| site.read(sql));
    let before = state(&site);
    site.lock_out().await;
    assert_eq!(site.refusal(&Consent::default()).await, "LK5250");

    // The rollback is given up.
    site.rollout.inputs.retain(|input, _| input != GOES_BACK && input != CONSENT);
    site.step(Do::Open).await;
    assert_eq!((state(&site), site.bed.databases("appdb")), (before, "appdb".to_owned()));
    site.bed.as_application(
        "insert into added values (3); insert into record (body) values ('later'); delete from record where body = 'new';
         update record set body = 'row 200' where id = 200",
    );
    let records = site.read(RECORDS);
    site.lock_out().await;
    assert_eq!(site.refusal(&Consent { tables: ["record".to_owned()].into(), ..Consent::default() }).await, "LK5250");
    let consent = Consent { exempt: ["added".to_owned()].into(), ..Consent::default() };
    let report = site.restore(Some(&consent)).await.unwrap();
    assert_eq!((report.kept, losses(&report)), (2, vec![("added", Some(3), Reason::NewTable)]));
    assert_eq!((site.read(RECORDS), site.read(SCHEMA)), (records, "23".to_owned()));
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_restored_if_the_migration_changed_nothing() {
    let mut site = Upgraded::by(Bed::new(), "select count(*) from record").await;
    site.bed.as_application(WRITES);
    let records = site.read(RECORDS);
    let report = site.roll_back().await;
    assert!(report.unmodified && !report.loses_rows(), "{report:?}");
    assert_eq!((site.read(RECORDS), site.bed.databases("appdb")), (records, "appdb".to_owned()));
    assert!(site.bed.can_enter("app"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_that_discards_writes_gives_no_id_out_again() {
    for by_copy in [false, true] {
        let mut bed = Bed::new();
        if by_copy {
            bed.back_up_by_copy();
        }
        let records = bed.server.sql("appdb", RECORDS);
        let mut site = Upgraded::by(bed, MIGRATION).await;
        let highest = |site: &Upgraded| site.read("select max(id) from record").parse::<u64>().unwrap();
        site.bed.as_application(&format!("{WRITES}; insert into record (body) values ('gone'), ('gone')"));
        let given = highest(&site);
        site.bed.as_application("delete from record where body = 'gone'");
        // Its database must not be taken for the backup.
        assert_eq!(site.preview().await.unwrap().kept, 3);
        site.lock_out().await;
        assert_eq!(site.restore(None).await, None);
        assert_eq!(site.read(RECORDS), records);
        site.bed.as_application("insert into record (body) values ('next')");
        assert!(highest(&site) > given, "by copy: {by_copy}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_that_was_cut_off_keeps_each_write_once() {
    let consent = Consent { tables: ["added".to_owned()].into(), ..Consent::default() };
    let mut polls = 0_u32;
    // In percent of the polls that the first restore takes, which is undisturbed.
    for cuts in [&[][..], &[15_u32, 40, 65][..], &[85][..], &[96][..]] {
        let mut site = Upgraded::by(with_triggers(), MIGRATION).await;
        site.bed.as_application(&format!("{WRITES}; insert into added values (1)"));
        let records = site.read(RECORDS);
        site.lock_out().await;
        if cuts.is_empty() {
            let count = || {
                polls += 1;
                false
            };
            let work = site.attempt(&consent);
            assert!(dies_when(&site.bed.adapter("n1"), &work, count).await);
        }
        for percent in cuts {
            let (work, executor) = (site.attempt(&consent), site.bed.adapter("n1"));
            if !matches!(executor.precheck(&work).await, Precheck::AlreadyDone(_)) {
                dies_after(&executor, &work, polls * percent / 100).await;
            }
        }
        let report = site.restore(Some(&consent)).await.unwrap();
        assert_eq!((report.kept, losses(&report)), (6, vec![("added", Some(1), Reason::NewTable)]), "{cuts:?}");
        assert_eq!((site.read(RECORDS), site.read(SCHEMA)), (records, "23".to_owned()), "{cuts:?}");
        assert_fired_once(&site);
    }
}
