"""The application's schema at version 1, and the SQL of its migration to version 2."""

from .choices import Choices
from .hosts import DATABASE

# Clients write only to `notes`, so any change of `items` comes from a migration.
TABLES = [
    "create table meta (version int primary key)",
    "insert into meta values (1)",
    "create table notes (token varchar(40) primary key, writer varchar(10) not null, schema_seen int not null)",
    "create table items (id int primary key, name varchar(40) not null, price int not null)",
    "insert into items values " + ", ".join(f"({n}, 'item {n % 40}', {n})" for n in range(50)),
    "create table jobs (id int primary key)",
]
VIEWS = ["create view cheap as select id, name from items where price < 10", "create view cheap_count as select count(*) as n from cheap"]
HISTORY = "create table price_history (item int, price int)"
EVENTS = "insert into events values (1), (200)"
POSTGRES = {
    "plain": [],
    "views": [*VIEWS, "create materialized view total as select sum(price) from items"],
    "triggers": [
        HISTORY,
        "create function keep() returns trigger language plpgsql as $$begin insert into price_history values (old.id, old.price); return new; end$$",
        "create trigger keep after update on items for each row execute function keep()",
    ],
    "partitions": [
        "create table events (id int primary key) partition by range (id)",
        "create table events_low partition of events for values from (0) to (100)",
        "create table events_rest partition of events default",
        EVENTS,
    ],
    "invalid-index": [],  # what FAILING_INDEX leaves
    "dblink": [
        f"""create function audit() returns trigger language plpgsql as $$begin
            perform dblink_exec('host={DATABASE} dbname=audit user=auditor password=auditor', 'insert into changes values (now())');
            return null; end$$""",
        "create trigger audit after update on items for each statement execute function audit()",
    ],
}
MARIADB = {
    "plain": [],
    "views": VIEWS,
    "triggers": [HISTORY, "create trigger keep after update on items for each row insert into price_history values (old.id, old.price)"],
    "partitions": ["create table events (id int primary key) partition by hash (id) partitions 2", EVENTS],
}
FAILING_INDEX = "create unique index concurrently items_name on items (name)"
FAILS_ON_DATA = "alter table items add constraint one_name unique (name)"
FEATURE_MIGRATIONS = {
    "views": ["create or replace view cheap as select id, name, price from items where price < 1000"],
    "partitions": ["alter table events add column kind int"],
    "invalid-index": ["drop index items_name", "create unique index items_name on items (name, id)"],
}


def migration(choices: Choices) -> list[str]:
    version = "update meta set version = 2"
    changes = [
        "alter table items add column stock int",
        "update items set price = price * 100",
        "create table tags (id int primary key)",
        *FEATURE_MIGRATIONS.get(choices["schema"], []),
    ]
    return {
        "owner-to": [*changes, "alter table tags owner to app", "alter table items owner to app", version],
        "fails-on-data": [*changes, FAILS_ON_DATA, version],
        "does-nothing": [],
        "version-then-fails": [version, FAILS_ON_DATA, *changes],
    }.get(choices["tool"], [*changes, version])
