#!/usr/bin/env python3
"""A node of a master data server that behaves as Profisee does where an upgrade can go wrong.

It knows its own release, its host's files and PostgreSQL, which stands for SQL Server here. It knows nothing of Lockkeeper.
When it is misused it corrupts its data, as the product would, and says so in its log of events: see check.py.

It follows the vendor's pages that coordinator/core/tests/all/facts.md lists. Only the table meta.tSystemCluster has a documented name. The log
format and the request by which a secondary joins are made up, and the sysadmin role is not checked, because PostgreSQL has none.

The product's Configuration Manager is a dialog. These commands stand for its buttons:

    profisee.py create [--upgrade]    Create a New Cluster on the answers' database; --upgrade: it is expected to need an upgrade
    profisee.py join                  Add to a cluster: asks the running primary, and has no database page
    profisee.py remove                Edit an Existing Instance, Remove this Instance
    profisee.py subscribers           whether the file repository's subscribers were built for this release
    profisee.py run                   the service, in the foreground; SIGTERM ends it

Exit codes: 0 done, 10 refused, 12 the schema is of another release, 15 the upgrade failed half-way, 70 the service crashed.
"""
import argparse
import json
import pathlib
import socket
import sys
import threading
import time
import urllib.request
import uuid

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from common import node  # noqa: E402

# Release -> its schema, and the column its code writes to. In the order of the releases.
CODE = {"23.2.0": ("2320", "code"), "24.1.0": ("2410", "golden")}
HTTP_PORT, SERVICE_PORT = 80, 8003
# What Configuration Manager left on this host: the state `absent` is no file.
INSTANCE = pathlib.Path("/etc/profisee/instance")
# While this exists, the authentication service logs an error at its start.
AUTH_FAULT = pathlib.Path("/etc/profisee/auth-fault")
# What a secondary gets from the primary.
SHARED = ("app", "database", "user", "password")


class Node(node.Node):
    def __init__(self, release, answers):
        super().__init__("profisee", (pathlib.Path(release) / "VERSION").read_text().strip())
        self.schema, self.column = CODE[self.version]
        self.answers = node.pairs(answers)
        self.subscribers = pathlib.Path(self.answers["files"]) / self.version / "Subscribers"
        self.release, self.component = pathlib.Path(release), "Configuration"

    def log(self, text, level="INFO", component=None):
        """Configuration Manager and every service have a log of their own, inside the installation."""
        super().log(text, level)
        directory = self.release / (component or self.component) / "LogFiles"
        directory.mkdir(parents=True, exist_ok=True)
        with open(directory / "SystemLog.log", "a", encoding="utf-8") as log:
            log.write(f"{time.strftime('%F %T')} [{level[:3]}] {text}\n")

    # ---- the database --------------------------------------------------------------------------------------------

    def cursor(self):
        place, _, name = self.answers["database"].partition("/")
        return self.connect(place, name, self.answers["user"], self.answers["password"]).cursor()

    def found_schema(self, cursor):
        cursor.execute("select to_regclass('product')")
        if cursor.fetchone()[0] is None:
            return None
        cursor.execute("select schema from product")
        return cursor.fetchone()[0]

    def create_database(self, cursor):
        """Another name in the dialog makes an empty system, and no error."""
        self.log("Create database: Succeeded")
        cursor.execute(f"""
            create table product (schema text, config_rev int, primary_host text);
            create schema meta;
            create table meta.tSystemCluster (ServerName text primary key);
            create table strategy (name text primary key, valid boolean);
            create table record (id text primary key, {self.column} text, written_by text);
            insert into product values ('{self.schema}', 0, '{self.host}');
            insert into strategy values ('Customers by name', true), ('Addresses', true)""")

    def upgrade(self, cursor):
        """No way back: a column is made anew and the old one goes. What fails half-way stays half-way."""
        self.event("upgrade-begin")
        cursor.execute("update product set schema = 'half-way'")
        cursor.execute(f"alter table record add column {self.column} text")
        self.log("Prepare database: Succeeded")
        time.sleep(0.3)
        cursor.execute("select string_agg(name, ', ') from strategy where not valid")
        invalid = cursor.fetchone()[0]
        if invalid:
            self.fail(15, f"Convert strategies: Failed. Invalid: {invalid}")
        self.log("Convert strategies: Succeeded")
        cursor.execute("select string_agg(id, ', ') from record where code is null")
        damaged = cursor.fetchone()[0]
        if damaged:
            self.fail(15, f"Convert records: Failed. Without a code: {damaged}")
        cursor.execute(f"update record set {self.column} = code")
        cursor.execute("alter table record drop column code")
        cursor.execute("update product set schema = %s", (self.schema,))
        self.log("Upgrade database: Succeeded")
        self.event("upgrade-end")

    # ---- Configuration Manager -----------------------------------------------------------------------------------

    def create(self, upgrade):
        if INSTANCE.exists():
            self.fail(10, "There is an instance on this host. Remove it first.")
        cursor = self.cursor()
        found = self.found_schema(cursor)
        known = [schema for schema, _ in CODE.values()]
        if found not in [None, *known[:known.index(self.schema) + 1]]:
            self.fail(12, f"The database has schema {found}, this release knows {self.schema}.")
        if upgrade != (found not in (None, self.schema)):
            self.fail(10, f"Upgrade existing database: {'not ' if upgrade else ''}needed, which nobody expected.")
        if found is not None:
            cursor.execute("select primary_host from product")
            if cursor.fetchone()[0] != self.host:
                self.fail(10, "The database belongs to another server's cluster. Use Add to a cluster.")
        # The dialog's login serves only now; the services get their own.
        self.answers.update(user=self.answers["service_user"], password=self.answers["service_password"])
        self.configured(0)
        self.log("Create web application: Succeeded")
        if found is None:
            self.create_database(cursor)
        elif upgrade:
            self.upgrade(cursor)
        # Every run on the primary makes the other nodes' configuration stale.
        cursor.execute("update product set config_rev = config_rev + 1 returning config_rev")
        self.register(cursor, cursor.fetchone()[0])

    def join(self):
        if INSTANCE.exists():
            self.fail(10, "There is an instance on this host. Remove it first.")
        url = f"{self.answers['primary']}/join/{self.answers['client_id']}"
        try:
            with urllib.request.urlopen(url, timeout=30) as response:
                primary = json.load(response)
        except OSError as error:
            self.fail(10, f"The primary does not answer: {error}")
        if primary["version"] != self.version:
            self.fail(12, f"The primary has release {primary['version']}.")
        self.answers.update(primary)
        self.register(self.cursor(), primary["config_rev"])

    def register(self, cursor, revision):
        cursor.execute("insert into meta.tSystemCluster values (upper(%s)) on conflict do nothing", (self.host,))
        (self.release / "appsettings.json").write_text(json.dumps({"ServerName": self.host}))
        self.log("Configure services: Succeeded")
        self.configured(revision)
        self.event("configured", role=self.answers["role"])

    def configured(self, revision):
        """The service lives by this. Revision 0: Configuration Manager is not through."""
        kept = {key: self.answers[key] for key in SHARED}
        lines = {**kept, "version": self.version, "config_rev": revision}
        INSTANCE.write_text("".join(f"{key}={value}\n" for key, value in lines.items()))

    def remove(self):
        if not INSTANCE.exists():
            self.fail(10, "There is no instance on this host.")
        instance = node.pairs(INSTANCE)
        if (instance["app"], instance["version"]) != (self.answers["app"], self.version):
            self.fail(10, f"Instance {instance['app']} is of release {instance['version']}: use its Configuration Manager.")
        cursor = self.cursor()
        cursor.execute("delete from meta.tSystemCluster where ServerName = upper(%s)", (self.host,))
        if self.answers["role"] == "primary":
            cursor.execute("select count(*) from meta.tSystemCluster")
            if cursor.fetchone()[0]:
                self.event("corrupt", reason="orphan_secondaries")
        INSTANCE.unlink()
        self.log("Remove this Instance: Succeeded")
        self.event("removed", role=self.answers["role"])

    # ---- the service ---------------------------------------------------------------------------------------------

    def load_subscribers(self, code):
        for file in sorted(self.subscribers.glob("*.dll")):
            built_for = file.read_text().strip()
            if built_for != self.version:
                self.fail(code, f"Could not load {file}: it was built for {built_for}")

    def run(self):
        self.stale, self.away = False, []
        self.component = "Services/Monolith"
        if AUTH_FAULT.exists():
            self.log("The signing certificate cannot be read", "ERROR", "Services/Auth")
        for component in ("Services/Auth", "Gateway"):
            self.log("Starting", component=component)
        self.begin()
        if not INSTANCE.exists() or node.pairs(INSTANCE)["version"] != self.version:
            self.fail(10, f"There is no instance of {self.version} on this host.")
        self.answers.update(node.pairs(INSTANCE))
        self.revision = int(self.answers["config_rev"])
        self.serve(HTTP_PORT, self.answer)
        cursor = self.cursor()
        if self.found_schema(cursor) != self.schema:
            self.fail(12, f"The database has another schema than {self.schema}.")
        cursor.connection.close()
        # Accepting is all the others ask for.
        self.peers = socket.create_server(("", SERVICE_PORT), backlog=64)
        threading.Thread(target=self.greet, daemon=True).start()
        self.log(f"Profisee {self.version} started")
        self.live(self.work)

    def greet(self):
        while True:
            self.peers.accept()[0].close()

    def work(self, cursor):
        """Event processing writes whether or not users come. Its first event loads the subscribers."""
        if cursor is None:
            self.load_subscribers(70)
            cursor = self.cursor()
        cursor.execute("select config_rev from product")
        stale = cursor.fetchone()[0] != self.revision
        if stale and not self.stale:
            self.log("This node was not configured after the primary", "ERROR")
            self.event("stale")
        self.stale = stale
        cursor.execute("select lower(ServerName) from meta.tSystemCluster where ServerName <> upper(%s) order by 1", (self.host,))
        self.away = [host for (host,) in cursor.fetchall() if not reachable(host)]
        record = uuid.uuid4().hex
        cursor.execute(f"insert into record (id, {self.column}, written_by) values (%s, 'x', %s)", (record, self.version))
        self.event("write", record=record)
        return cursor

    def health(self):
        status = "Unhealthy" if self.stale else "Degraded" if self.away else "Healthy"
        cluster = {"status": status, "description": f"unreachable: {', '.join(self.away) or 'nobody'}"}
        return 503 if self.stale else 200, {"status": status, "healthChecks": {"Cluster": cluster}}

    def answer(self, path):
        application, _, page = path.strip("/").partition("/")
        if application != self.answers["app"]:
            return 404, "no such application"
        if not self.up.is_set():
            return 503, "starting"  # no JSON before it is up
        if page == "rest/health":
            return self.health()
        if page == f"join/{self.answers['client_id']}":
            return 200, {key: self.answers[key] for key in (*SHARED, "version", "config_rev")}
        # A user's computer gets the client of this node's release, for good. No user works on the server itself.
        if not node.REQUEST.is_local:
            self.event("client")
        return 500 if self.stale else 200, self.version


def reachable(host):
    try:
        socket.create_connection((host, SERVICE_PORT), timeout=1).close()
        return True
    except OSError:
        return False


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("do", choices=["create", "join", "remove", "subscribers", "run"])
    parser.add_argument("--release", required=True)
    parser.add_argument("--answers", default="/etc/profisee/answers")
    parser.add_argument("--upgrade", action="store_true")
    arguments = parser.parse_args()
    here = Node(arguments.release, arguments.answers)
    if arguments.do == "create":
        here.create(arguments.upgrade)
    elif arguments.do == "subscribers":
        here.load_subscribers(10)
    else:
        getattr(here, arguments.do)()


if __name__ == "__main__":
    sys.exit(main())
