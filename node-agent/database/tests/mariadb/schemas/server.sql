-- A server whose sessions begin without autocommit, in another dialect, and may not change every row at once.
-- admin: set global autocommit = 0, sql_safe_updates = 1, sql_mode = 'ANSI_QUOTES,PIPES_AS_CONCAT,TRADITIONAL'
create table "Parent" (id int primary key auto_increment, body varchar(20), share float default 1.2345678);
create table child (parent int, foreign key (parent) references "Parent" (id));
create view seen as select body || '.' as body from "Parent";
create trigger appdb.loud before insert on appdb."Parent" for each row set new.body = upper(new.body);
insert into "Parent" (body) values ('it''s'), ('b');
insert into child values (1);
commit;
