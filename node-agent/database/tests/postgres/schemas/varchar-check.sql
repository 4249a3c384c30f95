-- the text of an `in` on varchar changes over one dump and restore
create table t (s varchar(9) check (s in ('a', 'b')));
insert into t values ('a'), ('b');
