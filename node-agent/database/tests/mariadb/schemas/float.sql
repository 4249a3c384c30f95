-- A dump writes six digits of a FLOAT.
create table t (id int primary key, x float);
insert into t values (1, 1234567), (2, 0.1);
