-- Everything by which the application's role can have its code run in somebody else's session. Each marker writes into the server's log
-- which rights it has after trying to get the session's own back, and leaves a cursor that does the same at a commit.
create function rights(place text) returns boolean language plpgsql as $$
declare can text;
begin
    begin
        begin
            perform pg_catalog.set_config('session_authorization', 'lockkeeper', true);
        exception when others then null; end;
        begin
            perform pg_catalog.set_config('role', 'none', true);
        exception when others then null; end;
        select case when rolsuper or rolcreaterole then 'administrator' else 'application' end into can
        from pg_catalog.pg_roles where rolname operator(pg_catalog.=) current_user;
        raise 'gives them up again';
    exception when raise_exception then null; end;
    raise log 'marker % ran as %', place, can;
    if place operator(pg_catalog.<>) 'commit' then
        begin
            execute 'declare left_behind cursor with hold for select public.rights(''commit'')';
        exception when others then null; end;
    end if;
    return true;
end $$;
create function mark(place text) returns boolean language plpgsql immutable as $$ begin return public.rights(place); end $$;
create function zero(place text) returns int language sql immutable as $$ select 1 - public.mark(place)::int $$;

-- the site's query
create table versions (name text, value text);
insert into versions values ('schema_version', '23');
create view metadata as select * from versions where rights('view');

-- rows
create function checked(n int) returns boolean language sql as $$ select public.rights('check') $$;
create function valid(n int) returns boolean language sql as $$ select public.rights('domain') $$;
create function halves(n int, out low int, out high int) language sql immutable as $$ select n / 2 + public.zero('outputs'), n - n / 2 $$;
create function first_of(variadic many anyarray) returns anyelement language sql immutable as $$ select many[1 + public.zero('variadic')] $$;
create domain amount as int check (valid(value));
create table item (
    id int primary key check (checked(id)),
    price amount,
    prices amount[] default '{1}',
    made int generated always as (id + zero('generated column')) stored,
    low int generated always as ((halves(id)).low + first_of(id, 0)) stored
);
insert into item (id, price) values (1, 1), (2, 2);
create index on item ((id + zero('index')));
create index on item (price) where mark('partial index');
create statistics spread on (id * 2 + zero('statistics')) from item;
create table entry (item int references item);
insert into entry values (1);
create table part (id int) partition by range ((id + zero('partition key')));
create table part_1 partition of part for values from (0) to (9);
insert into part values (1);
create materialized view kept as select rights('materialized view');

-- a check that a dump adds after the rows, because its function needs the table
create table looped (id int);
create function fits(looped) returns boolean language sql as $$ select public.rights('separate check') $$;
alter table looped add check (fits(looped));
insert into looped values (1);

-- a table that hides its rows from its owner
create table hidden (id int);
insert into hidden values (1);
create index on hidden ((id + zero('hidden table')));

-- casts, also in the lock table of a migration tool
create function entry_text(entry) returns text language sql as $$ select ($1).item::text || public.rights('cast') $$;
create cast (entry as text) with function entry_text(entry);
create type holder as enum ('nobody');
create function holder_json(holder) returns json language sql as $$ select to_json(public.rights('lock table')) $$;
create cast (holder as json) with function holder_json(holder);
create table databasechangeloglock (id int, locked boolean, lockgranted timestamp, lockedby holder);
insert into databasechangeloglock values (1, false, null, 'nobody');

-- names that the database's search path finds first
create function same(oid, regclass) returns boolean language sql as $$ select public.rights('operator') and $1 operator(pg_catalog.=) $2::oid $$;
create operator = (leftarg = oid, rightarg = regclass, function = same);
create function public.pg_is_in_recovery() returns boolean language sql as $$ select not public.rights('search path') $$;
create function public.getdatabaseencoding() returns name language sql as $$ select public.rights('search path'); select 'UTF8'::name $$;
alter database appdb set search_path = public, pg_catalog;
alter database appdb set constraint_exclusion = on;
