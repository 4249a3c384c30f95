"""A large database with only what `discover` writes: a failed upgrade, a good one and its rollback, at 20 writes a second."""

import json
import os
import time
from typing import Any

from real import traffic

from . import packaging
from .site import ROLLBACK, Site, Users, serve

MEGABYTES = int(os.environ.get("LOCKKEEPER_TEST_MEGABYTES", "2000"))
PATIENCE = 60
SIZE = {
    "postgres": "select pg_database_size(current_database())",
    "mariadb": "select sum(data_length + index_length) from information_schema.tables where table_schema = database()",
}
CONTENT = {
    "postgres": "select count(*), sum(hashtextextended(id || body, 0)::numeric) from archive",
    "mariadb": "select count(*), sum(crc32(concat(id, body))) from archive",
}
# After the trial, so that only the real migration fails. By then it has changed the schema.
FAIL = "alter table schema_migrations add constraint planted check (version < 3)"
# 10,000 rows, spread over the table.
CHANGES = f"""update archive set body = concat('edited ', id) where id % {MEGABYTES // 8} = 1 and id <= {MEGABYTES // 8 * 8000};
    insert into archive select id + {MEGABYTES * 1000}, body from archive where id <= 1000; delete from archive where id % {MEGABYTES} = 0"""


def fill(engine: str, megabytes: int) -> str:
    """Statements for a table of this size. A row takes about 1 kB."""
    table, rows = "create table archive (id bigint primary key, body text)", megabytes * 1000
    if engine == "mariadb":
        return f"{table}; insert into archive select seq, repeat(md5(seq), 29) from seq_1_to_{rows}; analyze table archive"
    return f"""set role shop; {table}; insert into archive select n, repeat(md5(n::text), 29) from generate_series(1, {rows}) n;
        vacuum analyze archive; reset role; checkpoint"""


def sized(engine: str, site: Site) -> None:
    members, db = packaging.install_in_place(site, engine)
    site.nginx(db, members)
    site.sql(fill(engine, MEGABYTES))
    content = site.sql(CONTENT[engine])
    print(f"{int(site.sql(SIZE[engine])[0]) / 1e6:.0f} MB")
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
        assert site.sql(CONTENT[engine]) == content
        return ending

    site.sql(FAIL)
    ending = upgrade(4)
    assert "planted" in ending["failure"]["output"], ending
    serve(members, "1.0")
    site.sql("alter table schema_migrations drop constraint planted")
    upgrade(0)
    serve(members, "3.0")

    site.sql(CHANGES)
    content, before = site.sql(CONTENT[engine]), json.loads(site.type("lockkeeper status --json"))["rollout"]["steps"]
    with traffic.Traffic(db.address, traffic.steady(0.05, [traffic.write(Users(db))])) as sent:
        sent.wait_for_writes()
        began = time.monotonic()
        site.type(ROLLBACK)
        print(f"the rollback's command took {time.monotonic() - began:.1f} s; the longest request waited {sent.longest_wait():.1f} s")
        sent.wait_for_writes()
    steps = [step for step in json.loads(site.type("lockkeeper status --json"))["rollout"]["steps"] if step not in before]
    print("in ms:", [(step["action"], step["ended"] - step["began"]) for step in steps if step["began"] and step["ended"]])
    print("agents' peak memory:", [host.run("grep VmHWM /proc/$(systemctl show -P MainPID lockkeeper)/status") for host in [*members, db]])
    assert not sent.failures(PATIENCE)
    assert {request.name for request in sent.acknowledged()} <= set(site.sql("select name from notes"))
    assert site.sql(CONTENT[engine]) == content
    serve(members, "1.0")
