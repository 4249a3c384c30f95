-- What a schema can have and a dump may write otherwise, one thing after another.
-- admin: create user app@localhost

-- Numbers: every digit, both ends of the range, and defaults that six digits do not tell.
create table numbers (id int primary key, f float, d double, fixed float(9,4), money decimal(65,30), big bigint unsigned,
    padded int(5) zerofill, flag bit(1) default b'1', flags bit(64), exact float default 1234567, needed float not null default 7654321);
insert into numbers (id, f, d, fixed, money, big, padded, flags) values
    (1, 48.208174, -2.2250738585072014e-308, 12345.6789, 12345678901234567890123456789012345.123456789012345678901234567891,
     18446744073709551615, 42, b'1000000000000000000000000000000000000000000000000000000000000001'),
    (2, 3.4028234e38, 1.7976931348623157e308, 0.1, -0.1, 0, 0, 0), (3, 1.5e-45, 0.1, null, null, null, null, null);

-- Texts in several character sets, and bytes that are no text.
create table texts (id int auto_increment primary key, plain varchar(20) character set latin1, exact varchar(20) collate utf8mb4_bin,
    old varchar(5) character set utf16, fixed char(3) character set sjis, short binary(3), long_one mediumblob, packed text compressed,
    kind enum('a', 'b''c'), kinds set('x', 'yz'), address inet6, id4 inet4, who uuid, place point) auto_increment = 500;
insert into texts values (0, 'é€ ', 'a ', '𝄞', 'ソ', x'00', x'00ff275c0a0d1a22', repeat('xyz', 500), 'b''c', 'x,yz', '::1', '1.2.3.4',
    '123e4567-e89b-12d3-a456-426655440000', point(3, 0.1)), (0, '', '', '', '', '', '', '', 'a', '', null, null, null, null);

-- Moments: zero and impossible dates, the hour that comes twice, and what changes by itself.
set sql_mode = '';
create table moments (id int primary key, day date, at datetime(3), stamp timestamp null, length time(2), made year,
    never datetime not null default '0000-00-00 00:00:00',
    changed timestamp(6) not null default current_timestamp(6) on update current_timestamp(6));
insert into moments (id, day, at, stamp, length, made) values
    (1, '0000-00-00', '0000-00-00', '0000-00-00', '-838:59:59', 0), (2, '2026-02-31', '2026-03-29 02:30:00.123', '2026-10-25 00:30:00', '12:00:00.55', 2155),
    (3, '9999-12-31', '1000-01-01', '2026-10-25 01:30:00', 0, 1901);

-- Rows whose number is zero, and numbers that were used and are free again.
set sql_mode = 'NO_AUTO_VALUE_ON_ZERO';
create table zero (id int auto_increment primary key, v int);
insert into zero values (0, 1), (5, 2), (300, 3);
delete from zero where id = 300;
set sql_mode = default;

-- Columns that are made, hidden, checked, or described; indexes of every kind.
create table made (id int primary key, doc json, name varchar(50) as (json_value(doc, '$.name')) virtual,
    upper_name varchar(60) as (upper(name)) persistent, secret int invisible default 5 comment 'it''s "hidden"',
    key (name), check (json_valid(doc)), constraint positive check (id > 0)) row_format = compressed comment = 'a\\b';
insert into made (id, doc, secret) values (1, '{"name": "é\\"x"}', 9), (2, null, null);
create table indexed (a varchar(300), b int, t text, key short (a(10)), key backwards (b desc), key both_of (a(5), b) comment 'hi',
    unique key alone (b) using btree, key unused (b) ignored, fulltext key (t));
insert into indexed values ('x', 1, 'hello world');
create table booked (id int, begins date, ends date, period for p (begins, ends), unique (id, p without overlaps));
insert into booked values (1, '2020-01-01', '2021-01-01');

-- Other engines, partitions, rows that are there twice, and names that need quotes.
create table grouped (part int, id int auto_increment, t varchar(100), primary key (part, id), fulltext (t)) engine = MyISAM;
insert into grouped (part, t) values (1, 'a'), (1, 'b'), (2, 'c');
create table safe (id int primary key, t text) engine = Aria;
insert into safe values (1, 'z');
create table split (id int, day date not null, f float, key (id)) partition by range (year(day))
    (partition p0 values less than (2020), partition p1 values less than maxvalue);
insert into split values (1, '2019-01-01', 1.2345678), (2, '2025-01-01', 2);
create table twice (a int, b float);
insert into twice values (1, 0.1), (1, 0.1), (null, null);
create table `we``ird na.me-é` (`co``l` int, `sel ect` float, key `k``` (`co``l`));
insert into `we``ird na.me-é` values (1, 1234567);

-- Tables that need each other, and a column that counts by a sequence.
create table hen (id int primary key, egg int);
create table egg (id int primary key, hen int, constraint laid foreign key (hen) references hen (id) on delete cascade);
alter table hen add constraint hatched foreign key (egg) references egg (id) on update set null;
set foreign_key_checks = 0;
insert into hen values (1, 1);
insert into egg values (1, 1);
set foreign_key_checks = 1;
create sequence ticket start with 5 increment by 3 maxvalue 1000 cache 10 cycle;
create table queue (id int default nextval(ticket), v int);
insert into queue (v) values (1), (2);

-- Tables that keep what was changed and deleted.
create table versioned (id int primary key, f float, quiet int without system versioning) with system versioning;
insert into versioned values (1, 1234567, 1), (2, 0.1, 2);
update versioned set f = 7654321 where id = 1;
delete from versioned where id = 2;
create table told (id int primary key, since timestamp(6) generated always as row start, until timestamp(6) generated always as row end,
    period for system_time (since, until)) with system versioning partition by system_time (partition h history, partition c current);
insert into told (id) values (1), (2);
delete from told where id = 1;

-- What acts on tables, as others.
create view young as select id, v from zero where id > 0 with check option;
create algorithm = temptable definer = app@'%' sql security invoker view `of it` as select young.id, one.x from young join (select 1 x) one;
-- admin, last: create definer = app@localhost trigger first before insert on zero for each row set new.v = new.v + 0
-- admin, last: create trigger before_it before insert on zero for each row precedes first set @x = 1
delimiter //
create definer = app@'%' procedure report(in a int, out b varchar(10) character set latin1) sql security invoker comment 'x' begin set b = '''é'; end //
create function half(n float) returns float deterministic return n / 2 //
create event nightly on schedule every 1 day starts '2026-01-01 00:00:00' on completion preserve disable comment 'c' do delete from zero where id = -1 //
delimiter ;
