-- What a major version added or names anew. A line holds the first version that takes it, and gets a schema of its own.
13 create table first (id serial primary key, a int not null); alter table first rename a to b; alter table first rename to second
13 create table item (id serial primary key); alter table item rename to item_old; create table item (id serial primary key)
13 create table shop_order (id int not null); create table shop (order_id int not null)
13 create table shop (order_id int not null); create table shop_order (id int not null)
13 create table item (id int primary key, a int not null); create table archive (like item including all)
13 create table whole (id int not null) partition by range (id); create table part (id int not null); alter table whole attach partition part default
13 create table parent (id int primary key, a int); create table child (b int not null) inherits (parent); alter table parent alter a set not null
13 create domain amount as int not null; alter domain amount rename to quantity; create table stock (n quantity)
13 create table owner (id int primary key) partition by hash (id); create table odd partition of owner for values with (modulus 2, remainder 1); create table even partition of owner for values with (modulus 2, remainder 0); create table thing (owner int references owner); insert into owner values (1); insert into thing values (1)
13 create table tuned (id int, body text) with (fillfactor = 70, toast.autovacuum_enabled = false); alter table tuned alter id set (n_distinct = 5), alter id set statistics 50, alter body set storage external; create view guarded with (security_barrier) as select * from tuned
13 create table document (content oid); insert into document values (lo_from_bytea(0, 'text')); create materialized view kept as select * from document
15 create table code (a text unique nulls not distinct); create view as_caller with (security_invoker) as select * from code
16 create table message (a text check (a is json))
17 create collation odd (provider = icu, locale = 'und', rules = '&b < x'); create table word (a text collate odd)
17 create table cleaned (a int); grant maintain on cleaned to reporting; create collation bytes (provider = builtin, locale = 'C')
17 create table counted (id int generated always as identity, a int) partition by list (a); create table rest partition of counted default; insert into counted (a) values (1)
18 create table computed (a int constraint needed not null, b int generated always as (a + 1) virtual); comment on constraint needed on computed is 'why'; insert into computed values (1)
18 create table late (a int, b int check (b > 0) not enforced); insert into late values (null, -1); alter table late add constraint someday not null a not valid
18 create table rent (room int4range, days daterange, primary key (room, days without overlaps)); create table stay (room int4range, days daterange, foreign key (room, period days) references rent (room, period days)); insert into rent values ('[1,2)', '[2026-01-01,2026-02-01)'), ('[1,2)', '[2026-02-01,2026-03-01)'); insert into stay values ('[1,2)', '[2026-01-20,2026-02-10)')
