#!/usr/bin/env python3
"""A server that behaves as Ivanti User Workspace Manager does where an upgrade can go wrong: Management and Personalization Server
in one, as most sites have them.

It knows its own media, its host's files and PostgreSQL, which stands for SQL Server here. Its answers may name the `site` whose
database it serves, else it serves the publisher's. It knows nothing of Lockkeeper.
When it is misused it corrupts its data, as the product would, and says so in its log of events: see check.py.

    uwm.py install --media DIR                       in place, into the website it is in; the databases stay as they are
    uwm.py remove --media DIR                        back to what was there before
    uwm.py create --media DIR                        the databases of a new site, and its replication
    uwm.py update --media DIR --database NAME        Database Updates Required: update this one
    uwm.py replication --database NAME [on|off|snapshot|ready]
                                                     whether this database is replicated; changes it first. `off` drops it as SQL
                                                     Server does: rows written until `on` never arrive. `snapshot` makes a
                                                     subscriber anew, without its archive. `ready` is refused while somebody there
                                                     holds on to it
    uwm.py run --media DIR                           what is installed, in the foreground; SIGTERM ends it

Exit codes: 0 done, 10 refused, 15 the update failed half-way.
"""
import argparse
import functools
import json
import pathlib
import sys
import threading
import time
import uuid

import psycopg2

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from common import node  # noqa: E402

# Releases by their place on the vendor's ladder. The schema is a release's number without its point.
LADDER = ["8.3", "8.4", "8.5", "8.6", "10.0", "10.1"]
PUBLISHER, SUBSCRIBERS = "personalization", ["site_b", "site_c"]
DATABASES = ["management", PUBLISHER, *SUBSCRIBERS]
# Each server's port, and the page there that says how it is.
PAGES = {7771: "/PersonalizationServer/status.aspx", 7751: "/ManagementServer/deployment/status.aspx"}
PASSED = "All tests passed"
# What IIS, the service manager and the installer keep on this host.
HOST = pathlib.Path("/etc/uwm")
ARCHIVED = 5
# Where a host has the tools of Windows, they keep the state of its services here.
WINDOWS, BACKGROUND = pathlib.Path("/etc/windows.json"), "AppSense Personalization Background Service"


def schema(release):
    return int(release.replace(".", ""))


class Server(node.Node):
    def __init__(self, media, answers):
        super().__init__("uwm", (pathlib.Path(media) / "VERSION").read_text().strip())
        self.schema, self.answers = schema(self.version), node.pairs(answers)
        self.site = self.answers.get("site", PUBLISHER)

    def cursor(self, name, role=""):
        """As the product's own login, or as its `dba.`"""
        user, password = (self.answers[role + word] for word in ("user", "password"))
        return self.connect(self.answers["database"], name, user, password).cursor()

    def found(self, cursor):
        cursor.execute("select schema from product")
        return cursor.fetchone()[0]

    # ---- installer and portal ------------------------------------------------------------------------------------

    def install(self):
        before = (HOST / "installed").read_text().strip() if (HOST / "installed").exists() else ""
        if (HOST / "root").read_text().strip() not in ("", "uwm"):
            self.event("corrupt", reason="root_overwritten")
        (HOST / "root").write_text("uwm")
        (HOST / "before").write_text(before)
        (HOST / "installed").write_text(self.version)
        self.log(f"Installed {self.version}")

    def remove(self):
        (HOST / "installed").write_text((HOST / "before").read_text())
        self.log(f"Removed {self.version}")

    def create(self):
        for name in DATABASES:
            cursor = self.cursor(name)
            cursor.execute(f"""
                create table product (schema int, damaged boolean default false);
                create table replication (enabled boolean, held text default 'no');
                create table profile (id text primary key, written_by text, tracked boolean default true);
                create table archive (id int);
                insert into product values ({self.schema});
                insert into replication values ({name != "management"});
                insert into archive select generate_series(1, {ARCHIVED})""")

    def update(self, name):
        cursor = self.cursor(name)
        found = self.found(cursor)
        if found == self.schema:
            return self.log(f"{name}: no upgrade is required")
        if self.replicated(cursor):
            self.fail(10, f"{name} is replicated: disable replication on the master and the subscribers first")
        rungs = [schema(release) for release in LADDER]
        if rungs.index(self.schema) - rungs.index(found) > 2:
            self.event("corrupt", reason="untested_hop")
        self.event("upgrade-begin", database=name)
        cursor.execute("update product set schema = 0")
        cursor.execute(f"alter table profile add column s{self.schema} text")
        time.sleep(0.3)
        cursor.execute("select damaged from product")
        if cursor.fetchone()[0]:
            self.fail(15, f"{name}: Upgrade Failed")
        cursor.execute("update product set schema = %s", (self.schema,))
        self.log(f"{name}: Upgrade Successful")
        self.event("upgrade-end", database=name)

    def replicated(self, cursor):
        cursor.execute("select enabled from replication")
        return cursor.fetchone()[0]

    def replication(self, name, wanted):
        cursor = self.cursor(name, "dba.")
        if wanted == "ready":
            cursor.execute("select held from replication")
            if cursor.fetchone()[0] == "openly":
                self.fail(10, f"somebody at {name} holds on to its replication")
            wanted = None
        if wanted == "snapshot" and name in SUBSCRIBERS:
            # What is there is deleted first, and the publisher has no archive of theirs to send.
            cursor.execute("truncate profile, archive")
        if wanted:
            # A subscriber that somebody holds on to: the command says nothing of it.
            cursor.execute("update replication set enabled = %s where held = 'no'", (wanted in ("on", "snapshot"),))
        if wanted in ("on", "snapshot"):
            self.carry({database: self.cursor(database, "dba.") for database in DATABASES[1:]})
        cursor.execute("select case when enabled then 'on' else 'off' end from replication")
        print(cursor.fetchone()[0])

    def carry(self, cursors):
        """Every site that takes part gets what it lacks, except what was written while replication was off."""
        if not self.replicated(cursors[PUBLISHER]):
            return
        sites = [cursor for cursor in cursors.values() if self.replicated(cursor)]
        if len({self.found(site) for site in sites}) > 1:
            self.event("corrupt", reason="replicated_between_schemas")
        there = []
        for site in sites:
            site.execute("select id, written_by from profile where tracked")
            there.append(set(site.fetchall()))
        for site, rows in zip(sites, there):
            site.executemany("insert into profile (id, written_by) values (%s, %s) on conflict do nothing",
                             sorted(set().union(*there) - rows))

    # ---- what is installed ---------------------------------------------------------------------------------------

    def run(self):
        self.begin()
        self.tests = "starting"
        for port, page in PAGES.items():
            self.serve(port, functools.partial(self.answer, page))
        # The page needs its time, and says whether all is well. Its status does not.
        threading.Timer(0.5, self.test).start()
        self.live(self.work)

    def answer(self, page, path):
        if not self.up.is_set():
            return 503, "starting"
        if path == page:
            return 200, f"{self.host}: {self.tests}"
        if path in PAGES.values():
            return 404, "this is the other server"
        # A user, who is served by whatever is there.
        passed = self.tests == PASSED
        self.event("client", passed=passed)
        return 200 if passed else 500, self.version

    def test(self):
        broken = HOST / "broken"
        wrong = ["a component cannot be loaded"] if broken.exists() and broken.read_text() == self.version else []
        for name in ("management", self.site):
            try:
                found = self.found(self.cursor(name))
                wrong += [f"{name} has schema {found}, not {self.schema}"] if found != self.schema else []
            except psycopg2.Error as error:
                wrong.append(f"{name}: {str(error).strip().splitlines()[0]}")
        self.tests = f"Failed: {', '.join(wrong)}" if wrong else PASSED

    def work(self, cursors):
        """The background service writes whether or not users come, and replication carries it to the other sites."""
        if WINDOWS.exists() and not json.loads(WINDOWS.read_text())["service"].get(BACKGROUND, {"runs": True})["runs"]:
            return cursors
        cursors = cursors or {name: self.cursor(name) for name in DATABASES[1:]}
        own, record = cursors[self.site], uuid.uuid4().hex
        if self.found(own) != self.schema:
            self.event("corrupt", reason="locked_out_write")
        own.execute("insert into profile (id, written_by, tracked) select %s, %s, enabled from replication",
                    (record, self.version))
        self.carry(cursors)
        self.event("write", record=record)
        return cursors


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("do", choices=["install", "remove", "create", "update", "replication", "run"])
    parser.add_argument("wanted", nargs="?", choices=["on", "off", "snapshot", "ready"])
    parser.add_argument("--media", required=True)
    parser.add_argument("--answers", default="/etc/uwm/answers")
    parser.add_argument("--database")
    arguments = parser.parse_args()
    server = Server(arguments.media, arguments.answers)
    if arguments.do == "update":
        server.update(arguments.database)
    elif arguments.do == "replication":
        server.replication(arguments.database, arguments.wanted)
    else:
        getattr(server, arguments.do)()


if __name__ == "__main__":
    sys.exit(main())
