create schema if not exists ledger_1;
create table if not exists ledger_1.target (
    system text not null, database text not null, name text not null,
    timeline bigint not null, address text not null, fingerprint text not null, instances text not null,
    seen timestamptz not null default clock_timestamp(),
    primary key (system, database));
create table if not exists ledger_1.upgrade_grant (
    system text not null, database text not null, timeline bigint not null, grp text not null,
    generation bigint not null, idx bigint not null, rollout bigint not null, member text not null,
    login text not null, state text not null, changed timestamptz not null default clock_timestamp(),
    primary key (system, database, grp, generation, idx));
create table if not exists ledger_1.door (
    system text not null, database text not null, grp text not null,
    generation bigint not null, idx bigint not null, state text not null, captured text not null,
    changed timestamptz not null default clock_timestamp(),
    primary key (system, database, grp));
create table if not exists ledger_1.mark (
    system text not null, database text not null, grp text not null,
    generation bigint not null, idx bigint not null, nonce text not null, member text not null,
    changed timestamptz not null default clock_timestamp(),
    primary key (system, database, grp));
create table if not exists ledger_1.audit (
    id bigint generated always as identity primary key, at timestamptz not null default clock_timestamp(),
    system text not null, database text not null, grp text not null, generation bigint not null,
    idx bigint not null, rollout bigint not null, member text not null, act text not null, detail text not null,
    login text not null default session_user, backend_start timestamptz);
revoke all on schema ledger_1 from public;
revoke connect, temporary on database lockkeeper from public;
