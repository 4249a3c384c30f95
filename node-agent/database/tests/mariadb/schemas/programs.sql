-- Routines as a driver installs them, with comments and carriage returns; views that name their own database; a package.
-- admin: create table elsewhere.other (id int)
-- admin: grant select on elsewhere.other to app@'%'
create table t (id int primary key, body varchar(20));
insert into t values (1, 'a');
execute immediate 'create procedure commented() begin /* it''s so; */ select 1; -- why\n # more\n end';
execute immediate 'create procedure from_windows()\r\nbegin\r\n  select 1;\r\nend';
execute immediate 'create trigger noted before insert on t for each row\r\nbegin /* note */ set @a = 1; -- why\r\nend';
create function same(n int) returns int deterministic return n;
create view calling as select appdb.same(id) as id from t;
create view across as select t.id from t join elsewhere.other using (id);
create view stacked as select * from across;
create sequence ticket;
create view drawn as select nextval(ticket) as number;
set sql_mode = oracle;
execute immediate 'create package kit as function one return int; end';
execute immediate 'create package body kit as function one return int as begin return 1; end; end';
