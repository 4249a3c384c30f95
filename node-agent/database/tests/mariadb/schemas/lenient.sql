-- What the server took while its checks were off, and names that only differ by case or read like an option.
set innodb_strict_mode = 0, check_constraint_checks = 0, foreign_key_checks = 0;
set @wide = (select concat('create table wide (', group_concat('c', seq, ' varchar(250)'), ') character set latin1') from seq_1_to_40);
execute immediate @wide;
insert into wide (c1) values ('a');
create table checked (n int check (n > 0));
insert into checked values (-1);
create table orphan (parent int, foreign key (parent) references gone (id));
insert into orphan values (1);
create table `a b` (`c``d` int);
create table `A B` (n int);
insert into `A B` values (1);
create table `--x` (share float);
insert into `--x` values (1.2345678);
create view `-v` as select 1 as one;
