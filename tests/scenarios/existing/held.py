"""With only what `discover` writes, requests are held and an outage has a limit. Nobody edits the balancer."""

import json
from typing import Any

from . import packaging
from .removal import REMOVE, SETUP
from .site import Site, Users, serve

# After the trial, so that only the real migration hangs.
HANG = """create function hang() returns trigger language plpgsql as 'begin perform pg_sleep(3600); return null; end';
    create trigger hang before update on schema_migrations execute function hang()"""


def held(balancer: str, site: Site) -> None:
    members, db = packaging.install_in_place(site)
    if balancer == "haproxy":
        site.haproxy(db, members, 5000, "option httpchk GET /health")
    else:
        site.nginx(db, members)
    listing = f"find /etc/{balancer} -type f -exec md5sum {{}} + | sort"
    before = db.run(listing)
    for command in site.discover("shop", packaging.IN_PLACE):
        if command.startswith(SETUP):
            assert "LK7011" in site.type(SETUP, 64) and db.run(listing) == before
            with Users(db) as users:
                site.type(command)
            assert users.failed == [], users.failed[:5]
        else:
            site.type(command)
    prepared = db.run(listing)
    assert json.loads(site.type(f"{SETUP} --json"))["done"] == [] and db.run(listing) == prepared

    site.type("lockkeeper trial --to 3.0")
    wait = json.loads(site.type("lockkeeper plan --to 3.0 -o held.plan --json", 2))["client_wait"]

    def upgrade(status: int) -> dict[str, Any]:
        users = Users(db)
        users.patience = wait["worst_ms"] / 1000
        with users:
            ending: dict[str, Any] = json.loads(site.type("lockkeeper upgrade --to 3.0 --yes --json", status))
        print(f"{ending['result']}: outage {ending['outage_ms']} ms, {ending['hold']}, planned {ending['client_wait']}")
        users.kept(site.sql("select name from notes"))
        assert users.failed == [] and ending["hold"]["held"] > 0, (users.failed[:5], ending)
        return ending

    site.sql(f"set role shop; {HANG}")
    ending = upgrade(4)
    assert (ending["failure"]["code"], ending["client_wait"]) == ("outage-too-long", wait), ending
    serve(members, "1.0")
    site.sql("drop function hang cascade")
    upgrade(0)
    serve(members, "3.0")

    with Users(db) as users:
        site.type(f"{REMOVE} --yes")
    assert users.failed == [] and db.run(listing) == before
