"""A large PostgreSQL database with only what `discover` writes: a failed upgrade and a good one, at 20 writes a second."""

import json
import os
from typing import Any

from real import traffic

from . import packaging
from .site import Site, Users, serve

MEGABYTES = int(os.environ.get("LOCKKEEPER_TEST_MEGABYTES", "2000"))
PATIENCE = 60
# A row takes about 1 kB with its index.
FILL = f"""set role shop; create table archive (id bigint primary key, body text);
    insert into archive select n, repeat(md5(n::text), 29) from generate_series(1, {MEGABYTES * 1000}) n; vacuum analyze archive;
    reset role; checkpoint"""
CONTENT = "select count(*), sum(hashtextextended(id || body, 0)::numeric) from archive"
# After the trial, so that only the real migration fails. By then it has changed the schema.
FAIL = """create function fail() returns trigger language plpgsql as 'begin raise exception ''planted''; end';
    create trigger fail before update on schema_migrations execute function fail()"""


def sized(site: Site) -> None:
    members, db = packaging.install_in_place(site)
    site.nginx(db, members)
    site.sql(FILL)
    content = site.sql(CONTENT)
    print(site.sql("select pg_size_pretty(pg_database_size(current_database()))")[0])
    for command in site.discover("shop", packaging.IN_PLACE):
        site.type(command)
    took = json.loads(site.type("lockkeeper trial --to 3.0 --json"))["trials"]["main"]["took"]
    plan = json.loads(site.type("lockkeeper plan --to 3.0 -o sized.plan --json", 2))
    print(f"the trial took {took}", *plan["backups"], sep="\n")

    def upgrade(status: int) -> dict[str, Any]:
        with traffic.Traffic(db.address, traffic.steady(0.05, [traffic.write(Users(db))])) as sent:
            sent.wait_for_writes()
            ending: dict[str, Any] = json.loads(site.type("lockkeeper upgrade --to 3.0 --yes --json", status))
            sent.wait_for_writes()
        steps = json.loads(site.type("lockkeeper status --json"))["rollout"]["steps"]
        spans = [(step["action"], step["ended"] - step["began"]) for step in steps if step["began"] and step["ended"] and step["phase"] != "before"]
        failures = sent.failures(PATIENCE)
        print(f"{ending['result']}: outage {ending['outage_ms']} ms, forecast {plan['forecast']['outage']} ms; in ms: {spans}")
        print(f"{len(failures)} of {len(sent.requests)} requests failed; the longest waited {sent.longest_wait():.1f} s")
        assert not failures, failures[:5]
        assert {request.name for request in sent.acknowledged()} <= set(site.sql("select name from notes"))
        assert site.sql(CONTENT) == content
        return ending

    site.sql(f"set role shop; {FAIL}")
    ending = upgrade(4)
    assert "planted" in ending["failure"]["output"], ending
    serve(members, "1.0")
    site.sql("drop function fail cascade")
    upgrade(0)
    serve(members, "3.0")
