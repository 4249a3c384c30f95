-- an extension that was never updated after a server upgrade; a copy gets the newest one
-- admin: create extension pg_trgm version '1.3'
create table t (s text);
create index t_like on t using gin (s gin_trgm_ops);
insert into t select 'row ' || g from generate_series(1, 50) g;
