-- whoever notes each change of the structure must not find those that a restore makes, such as filling a view that is kept
-- admin: create table public.change (what text)
-- admin: alter table public.change owner to appowner
-- admin: create function public.note() returns event_trigger language plpgsql security definer as 'begin insert into public.change values (tg_tag); end'
-- admin: create event trigger noted on ddl_command_end execute function public.note()
create table item (id int);
create materialized view counted as select count(*) from item;
create materialized view doubled as select count * 2 from counted;
