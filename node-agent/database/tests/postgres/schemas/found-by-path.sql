-- what a restore runs and the application finds by its search path, which no restore has
-- admin: alter role app in database appdb set search_path = public, tools
-- admin: create schema tools authorization appowner
set search_path = public, tools;
create function tools.rate() returns numeric language sql immutable as 'select 0.2';
create function tools.fold(t text) returns text language plpgsql immutable strict as $$ begin return lower(t); end $$;
create function tax(n numeric) returns numeric language plpgsql immutable as $$ begin return rate() * n; end $$;
create function folded(t text) returns text language sql immutable strict as 'select fold($1)';
create function is_short(t text) returns boolean language plpgsql immutable set work_mem = '1MB' as $$ begin return length(fold(t)) < 20; end $$;
create domain short as text check (is_short(value));
create table item (id int primary key, name text check (is_short(name)), code short, price numeric, tax numeric generated always as (tax(price)) stored);
insert into item (id, name, code, price) select g, 'Name ' || g, 'C' || g, g from generate_series(1, 50) g;
create index item_name on item (folded(name)) where is_short(name);
create function how_many() returns bigint language plpgsql stable as $$ begin return (select count(*) from item); end $$;
create materialized view counted as select how_many();
