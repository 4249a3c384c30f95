-- A dump writes six digits of a FLOAT.
create table t (id int primary key, x float);
insert into t values (1, 1234567), (2, 0.1);
-- Such tables, and views, are named in a file of options.
create table `a" #b` (id int primary key, x float) select * from t;
-- mysqldump itself fails on a view with a double quote in its name.
create view `v #'` as select * from t;
