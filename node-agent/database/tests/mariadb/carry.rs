//! Later writes to what only MariaDB and MySQL have.

use super::bed::*;
use crate::contract::carry::{Upgraded, losses};
use lockkeeper_core::carry::Reason;

/// No transaction undoes a write to `plain`.
const TABLES: &str = "
    create table plain (id int primary key, note varchar(5), code int unique) engine = MyISAM;
    insert into plain values (1, 'a', 1), (2, 'b', 2), (3, 'c', 3), (4, 'd', 4);
    create table kinds (id int auto_increment primary key, ratio float, flags bit(9), octets blob, fixed binary(3),
        western varchar(20) character set latin1, choice enum('2', '1'), several set('a', 'b'), place point,
        doubled double as (ratio * 2) stored,
        touched timestamp(6) not null default '2026-01-01 00:00:00' on update current_timestamp(6));
    insert into kinds (ratio, western) values (1.0000001, 'e'), (2, 'e'), (3, 'e'), (4, 'e')";

const MIGRATION: &str = "update metadata set value = '26'; alter table plain modify note varchar(50); alter table kinds add extra int";

/// The first two updates of `kinds` change only what a careless comparison overlooks, and keep `touched`.
const WRITES: &str = "
    insert into plain values (5, 'e', 5), (6, 'too long', 6), (7, 'g', 7);
    update plain set note = 'too long', code = 11 where id = 1; update plain set note = 'B' where id = 2; delete from plain where id = 3;
    update kinds set ratio = 1.0000002, touched = touched where id = 1;
    update kinds set western = 'É', touched = touched where id = 2;
    update kinds set flags = b'0' where id = 3;
    insert into kinds (ratio, flags, octets, fixed, western, choice, several, place)
        values (16777215, b'100000001', x'00ff5c27', x'20', 'ü€ ', '1', 'a,b', point(1.5, -2));
    set sql_mode = concat(@@sql_mode, ',NO_AUTO_VALUE_ON_ZERO'); insert into kinds (id) values (0)";

const KINDS: &str = "select id, cast(ratio as double), flags + 0, hex(octets), hex(fixed), hex(western), choice, several, hex(place), doubled, touched
    from kinds order by id";

#[tokio::test(flavor = "multi_thread")]
async fn every_kind_of_value_is_carried_and_a_rejected_row_leaves_no_trace_without_transactions() {
    let bed = Bed::new();
    bed.as_application(TABLES);
    let mut site = Upgraded::by(bed, MIGRATION).await;
    site.bed.as_application(WRITES);
    let written = site.read(KINDS);
    let ticket =
        |site: &Upgraded| (!is_mysql()).then(|| site.read("select nextval(ticket)").parse::<u64>().unwrap());
    let given = ticket(&site);
    // The next preview must begin with the backup's rows again.
    site.preview().await.unwrap();
    site.bed.as_application("delete from plain where id = 7");
    let report = site.roll_back().await;
    assert_eq!((report.kept, losses(&report)), (8, vec![("plain", Some(2), Reason::Rejected)]));
    assert_eq!(site.read("select concat(id, note, code) from plain order by id"), "1a1\n2B2\n4d4\n5e5");
    assert_eq!(site.read(KINDS), written);
    assert!(is_mysql() || ticket(&site) > given, "the sequence has gone back");
}
