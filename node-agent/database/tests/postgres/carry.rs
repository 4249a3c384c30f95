//! Later writes to what only PostgreSQL has.

use super::bed::*;
use crate::contract::carry::Upgraded;

const TABLES: &str = r#"
    create table part_2 partition of part for values from (100) to (200);
    create table kinds (id int generated always as identity primary key, doubled int generated always as (id * 2) stored,
        tags text[], doc json, parsed jsonb, m mood, octets bytea, ratio float8, span interval, at timestamptz, place point);
    insert into kinds (tags, doc) values ('{a}', '{}'), ('{b}', '[]');
    create table noted (id int);
    create function note() returns trigger language plpgsql as $$ begin insert into public.noted values (new.id); return null; end $$;
    create trigger note after insert or update on kinds for each row execute function note();
    alter table kinds enable always trigger note;
    create table seats (id int primary key, seat int unique deferrable initially deferred);
    insert into seats values (1, 1), (2, 2);
    create rule note as on update to seats do also insert into noted values (new.id);
    create table private (id int primary key, tenant text);
    insert into private values (1, 'a'), (2, 'a');
    create policy own on private using (tenant = current_setting('app.tenant', true));
    alter table private enable row level security, force row level security;
    create schema more; create table more."Old ""name""" (id serial primary key, "select" text);
    insert into more."Old ""name""" ("select") values ('one'), ('two')"#;

const MIGRATION: &str = r#"update metadata set value = '26'; alter table kinds add extra int;
    alter table more."Old ""name""" rename "select" to chosen; alter table more."Old ""name""" rename to renamed;
    create table part_3 partition of part for values from (200) to (300)"#;

/// The row of `part_3` has no partition in the old schema.
const WRITES: &str = r#"
    insert into kinds (tags, doc, parsed, m, octets, ratio, span, at, place) values ('[0:2]={"a,\"b\\",NULL,"NULL"}', '{"b": 1,  "b": 2}',
        '{"n": 1.10}', 'storm', '\x00ff5c', 0.1::float8 + 0.2::float8, '-1 mon 2 days -3 s', '2026-03-29 02:30:00.000001+05:45', '(1.5,-2)');
    update kinds set doc = '{ }', tags = '{}', ratio = 'NaN', at = 'infinity' where id = 1; delete from kinds where id = 2;
    update part set id = 150 where id = 1; insert into part values (2, 'calm'), (250, 'storm');
    update seats set seat = 3 - seat;
    set app.tenant = 'a'; insert into private values (3, 'a'); delete from private where id = 1;
    insert into more.renamed (chosen) values ('three'); update more.renamed set chosen = null where id = 1;
    select lo_from_bytea(0, 'a picture')"#;

const READS: [&str; 5] = [
    "select id, doubled, tags, doc, parsed, m, octets, ratio, span, at, place from kinds order by id",
    "select tableoid::regclass, * from part where id < 200 order by id",
    "table noted order by id",
    "table seats order by id",
    "table private order by id",
];

/// Who may see which rows, and when triggers and rules fire.
const SETTINGS: &str = "select (select tgenabled from pg_trigger where tgname = 'note'), (select ev_enabled from pg_rewrite where rulename = 'note'),
    relrowsecurity, relforcerowsecurity from pg_class where relname = 'private'";

#[tokio::test(flavor = "multi_thread")]
async fn every_kind_of_table_and_value_is_carried_and_large_objects_are_named() {
    let bed = Bed::new();
    bed.as_application(TABLES);
    let mut site = Upgraded::by(bed, MIGRATION).await;
    site.bed.as_application(WRITES);
    let written = READS.map(|sql| site.read(sql));
    let report = site.roll_back().await;
    assert_eq!(
        Vec::from_iter(report.lost.keys().map(String::as_str)),
        ["large objects", "part"],
        "{report:?}"
    );
    assert_eq!(report.lost["part"].rows, Some(1));
    assert_eq!(READS.map(|sql| site.read(sql)), written);
    assert_eq!(site.read(SETTINGS), "A|O|t|t");
    site.bed.as_application(
        r#"insert into more."Old ""name""" ("select") values ('four'); insert into kinds default values"#,
    );
    assert_eq!(
        site.read(r#"select id, "select" from more."Old ""name""" order by id"#),
        "1|\n2|two\n3|three\n4|four"
    );
    assert_eq!(site.read("select max(id) from kinds"), "4");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sequence_that_the_migration_has_replaced_gives_no_id_out_again() {
    let bed = Bed::new();
    bed.as_application(
        "create table a (id serial primary key); create table b (id serial primary key); create table c (id int primary key);
         create sequence old_ids",
    );
    let migration =
        "alter table a rename to z; alter sequence a_id_seq rename to z_id_seq; create sequence shared;
        alter table b alter id set default nextval('shared'); drop sequence old_ids; create sequence new_ids";
    let mut site = Upgraded::by(bed, migration).await;
    site.bed.as_application("insert into z default values; insert into b default values; insert into c values (nextval('new_ids'))");
    assert_eq!(site.roll_back().await.kept, 3);
    site.bed.as_application("insert into a default values; insert into b default values; insert into c values (nextval('old_ids'))");
    assert_eq!(site.read("select (select max(id) from a), (select max(id) from b), max(id) from c"), "2|2|2");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_tables_that_the_migration_has_changed_are_recorded() {
    let site =
        Upgraded::by(Bed::new(), "update metadata set value = '26'; alter table record add tag int").await;
    let files = walkdir::WalkDir::new(site.bed.home()).into_iter().flatten();
    let recorded = files.filter(|file| file.file_name().to_string_lossy().starts_with("migrated-")).count();
    // Before version 15 the counters prove nothing.
    assert_eq!(recorded == 1, major() >= 15, "{recorded}");
}
