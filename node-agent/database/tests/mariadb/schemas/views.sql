-- Views of an account that has rights on its own database only, and so none on a copy.
create table note (id int primary key, old varchar(10) character set latin1, new varchar(10), day date);
insert into note values (1, 'a', 'a', '2026-01-01');
create function twice(n int) returns int deterministic return n * 2;
set sql_mode = 'ANSI';
create function quoted(n int) returns int deterministic return n;
set sql_mode = default;
create view of_quoted as select quoted(1) as n;
create view plain as select id from note;
create view calling as select twice(id) as x, count(*) as n from note where old = new and id in (select id from plain) group by 1;
create view joined as select id, new from plain join note using (id) union select 1, '`appdb`.x DEFINER=`a`@`b` SQL SECURITY';
create view windowed as with w as (select id from note) select id, row_number() over (order by id) as r from w natural left join note;
create sql security invoker view `as ``caller``` as select (select max(id) from note b where b.id < note.id) as m from note;
create algorithm = merge view checked as select * from note where id > 0 with check option;
