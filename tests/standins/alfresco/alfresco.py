#!/usr/bin/env python3
"""A repository node that behaves as Alfresco Content Services does where an upgrade can go wrong.

It knows its own release, its properties files and PostgreSQL or MySQL. It knows nothing of Lockkeeper. Log lines, URLs
and names of tables and columns follow the source in alfresco-community-repo; code and texts are its own. When it
is misused it corrupts its data, as the product would, and says so in the table `standin_corrupt` and in its log of events:
see check.py.

    alfresco.py run --release DIR [--properties FILE]        in the foreground; SIGTERM ends it

Exit codes: 0 ended on request, 11 another node holds the schema, 12 a script or patch failed, 15 content is missing.
"""
import argparse
import contextlib
import hashlib
import json
import os
import pathlib
import socket
import sys
import threading
import time
import uuid

import psycopg2

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from common import node  # noqa: E402

# Release -> what its code brings: the schema's number, scripts and patches that lead there from the release before.
# Numbers and names are made up.
CODE = {
    "7.3.1": {"schema": 9016, "scripts": [], "patches": ["patch.fillSitePresets"]},
    "7.4.1.3": {"schema": 10200, "scripts": ["add-content-size", "fill-content-size", "drop-server-table"],
              "patches": ["patch.renameSiteAuthority", "patch.addUnmovableAspect"]},
}
# A hotfix brings no script and no patch, and keeps the number: the vendor's 23.4.0 to 23.4.4 all have 19300.
CODE["23.3.0"] = CODE["7.3.1"] | {"schema": 19200}
CODE["23.4.0"] = CODE["23.4.1"] = CODE["7.4.1.3"] | {"schema": 19300}
SCRIPTS = {
    "add-content-size": "alter table alf_content add column size bigint",
    "fill-content-size": "update alf_content set size = length(url)",
    "drop-server-table": "drop table alf_server",
}
HTTP_PORT, CLUSTER_PORT = 8080, 5701
SETTINGS = "tomcat/shared/classes/alfresco-global.properties"
SOLR_SETTINGS = "solrhome/alfresco/conf/solrcore.properties"
READY = "/alfresco/api/-default-/public/alfresco/versions/1/probes/-ready-"
# The product's own patience with a schema lock, scaled to seconds of a test: 24 times 5 s.
LOCK_TRIES, LOCK_WAIT = 24, 0.25


def properties(path):
    """Java's rules: `=`, `:` or a blank separates, the last of two equal keys wins."""
    values = {}
    for line in pathlib.Path(path).read_text().splitlines():
        line = line.strip()
        if line and line[0] not in "#!":
            at = min((line.find(c) for c in "=: " if c in line), default=len(line))
            values[line[:at].strip()] = line[at:].lstrip(" =:").strip()
    return values


class Node(node.Node):
    def __init__(self, release, first):
        self.release = pathlib.Path(release)
        # What is told at a start comes before the installation's own. Solr reads only its own file.
        # Under Tomcat (Repository.java) all settings are told, and there is no Solr.
        own, solr = self.release / SETTINGS, self.release / SOLR_SETTINGS
        self.settings = (properties(own) if own.exists() else {}) | (properties(first) if first else {})
        # A second one on the same host, with a repository of its own, writes its events elsewhere.
        name = self.settings.get("standin.name", "alfresco")
        pathlib.Path("/var/log", name).mkdir(exist_ok=True)
        super().__init__(name, (self.release / "VERSION").read_text().strip())
        self.code = CODE[self.version]
        self.content = pathlib.Path(self.settings["dir.root"]) / "contentstore"
        self.index = pathlib.Path(properties(solr)["data.dir.root"]) if solr.exists() else self.content.with_name("index")
        self.on_mysql = self.settings["db.url"].startswith("jdbc:mysql:")
        self.cluster, self.database, self.others = None, None, {}

    def log(self, text, level="INFO"):
        """The product's layout for Log4j 2 removes line breaks."""
        super().log(text.replace("\n", ""), level)

    def corrupt(self, cursor, reason):
        cursor.execute("create table if not exists standin_corrupt (reason text, node text, at timestamp default now())")
        cursor.execute("insert into standin_corrupt (reason, node) values (%s, %s)", (reason, self.host))
        self.event("corrupt", reason=reason)

    # ---- the database --------------------------------------------------------------------------------------------

    def connect(self):
        # jdbc:ENGINE://HOST:PORT/NAME
        place, _, name = self.settings["db.url"].partition("//")[2].partition("/")
        if self.on_mysql:
            from mysql_driver import connect
            return connect(place, name, self.settings["db.username"], self.settings["db.password"])
        return super().connect(place, name, self.settings["db.username"], self.settings["db.password"])

    def number(self, cursor, descriptor):
        """`descriptor` keeps the schema of the first installation; `descriptor-current` has that of whoever started last."""
        cursor.execute("""select p.long_value from alf_store s
                          join alf_child_assoc c on c.parent_node_id = s.root_node_id and c.qname_localname = %s
                          join alf_node_properties p on p.node_id = c.child_node_id
                          join alf_qname q on q.id = p.qname_id and q.local_name = 'versionSchema'
                          where s.protocol = 'system' and s.identifier = 'system'""", (descriptor,))
        return cursor.fetchone()[0]

    def record(self, cursor, patch, to, executed=True, succeeded=True):
        """What became of a script or patch. `to` is -1 for a script, and for a patch the schema of the first installation."""
        cursor.execute("delete from alf_applied_patch where id = %s and not succeeded", (patch,))
        try:
            cursor.execute("""insert into alf_applied_patch (id, applied_to_schema, target_schema, applied_on_date, applied_to_server,
                                                             was_executed, succeeded) values (%s, %s, %s, now(), %s, %s, %s)""",
                           (patch, to, self.code["schema"], self.host, executed, succeeded))
        except psycopg2.IntegrityError:
            return False
        return True

    def outstanding(self, cursor, patches):
        cursor.execute("select id from alf_applied_patch where succeeded")
        done = {row[0] for row in cursor.fetchall()}
        return [patch for patch in patches if patch not in done]

    def exists(self, cursor, table):
        schema = "database()" if self.on_mysql else "current_schema()"
        cursor.execute(f"select count(*) from information_schema.tables where table_schema = {schema} and table_name = %s", (table,))
        return cursor.fetchone()[0]

    def bootstrap(self, cursor):
        if self.settings.get("db.schema.update", "true") != "true":
            return self.log("Bypassing schema update checks.")
        if not self.exists(cursor, "alf_applied_patch"):
            return self.create(cursor)
        # A newer schema is not refused by the product either: see write().
        for attempt in range(1, LOCK_TRIES + 1):
            if not self.exists(cursor, "alf_bootstrap_lock"):
                scripts = self.outstanding(cursor, self.code["scripts"])
                if not scripts:
                    return self.log("No changes were made to the schema.")
                with contextlib.suppress(psycopg2.errors.DuplicateTable):
                    cursor.execute("create table alf_bootstrap_lock (charval char(1) not null)")
                    return self.upgrade(cursor, scripts)
            self.log("Another Alfresco cluster node is updating the DB; waiting for another chance to bootstrap the DB schema. "
                     f"Attempt: {attempt} of {LOCK_TRIES}")
            time.sleep(LOCK_WAIT)
        self.fail(11, "A long running upgrade was found to be running on another node of the cluster. This node is shutting down.")

    def create(self, cursor):
        self.log("Creating the schema of a new repository")
        flag = "bit" if self.on_mysql else "boolean"
        cursor.execute(f"""
            create table alf_applied_patch (id varchar(64) primary key, description varchar(1024), fixes_from_schema int,
              fixes_to_schema int, applied_to_schema int, target_schema int, applied_on_date timestamp, applied_to_server varchar(64),
              was_executed {flag}, succeeded {flag}, report varchar(1024));
            create table alf_store (id bigint primary key, protocol varchar(50), identifier varchar(100), root_node_id bigint);
            create table alf_qname (id bigint primary key, local_name varchar(200));
            create table alf_child_assoc (id bigint primary key, parent_node_id bigint, child_node_id bigint,
              qname_localname varchar(255));
            create table alf_node_properties (node_id bigint, qname_id bigint, long_value bigint, primary key (node_id, qname_id));
            insert into alf_store values (1, 'system', 'system', 10), (2, 'workspace', 'SpacesStore', 20);
            insert into alf_qname values (1, 'versionSchema');
            insert into alf_child_assoc values (1, 10, 11, 'descriptor'), (2, 10, 12, 'descriptor-current');
            create table alf_prop_string_value (string_value text);
            create table alf_content (url varchar(64) primary key, hash text, written_by text);
            create table alf_server (ip text);
            create table alf_cluster_member (host varchar(64) primary key, port int, registered timestamp)""")
        cursor.execute("insert into alf_node_properties values (11, 1, %(schema)s), (12, 1, %(schema)s)", self.code)
        cursor.execute("insert into alf_prop_string_value values (%s)", (f"MainRepository-{uuid.uuid4()}",))
        # A new installation has in its tables what scripts and patches bring.
        for patch in self.code["scripts"] + self.code["patches"]:
            self.record(cursor, patch, self.code["schema"], executed=False)
        self.write(cursor, "system")

    def upgrade(self, cursor, scripts):
        """One node changes the schema; the marker table is the lock, and a node that dies leaves it."""
        self.log("Bootstrap started.")
        self.event("upgrade-begin")
        for script in scripts:
            self.log(f"Executing database script {script}.sql")
            if self.settings.get("standin.fail_at") == script:
                self.fail(12, f"Statement execution failed: {script}. A previous schema upgrade failed or was not completed.")
            time.sleep(float(self.settings.get("standin.script_seconds", 0.3)))
            try:
                cursor.execute(SCRIPTS[script])
            except psycopg2.Error as error:
                self.fail(12, f"Statement execution failed: {SCRIPTS[script]}: {error}")
            self.record(cursor, script, -1)
        cursor.execute("drop table alf_bootstrap_lock")
        self.event("upgrade-end")
        self.log("Bootstrap completed.")

    def describe(self, cursor):
        """Between scripts and patches: whoever dies now leaves the new number, and a database without its patches."""
        cursor.execute("update alf_node_properties set long_value = %s where node_id = 12 and qname_id = 1", (self.code["schema"],))

    def patches(self, cursor):
        """They have no lock of their own: two nodes that start together both run them."""
        self.log("Checking for patches to apply ...")
        installed = self.number(cursor, "descriptor")
        outstanding = self.outstanding(cursor, self.code["patches"])
        for patch in outstanding:
            time.sleep(0.2)
            if self.settings.get("standin.patch_fail") == patch:
                self.record(cursor, patch, installed, succeeded=False)
                self.log(f"=== Failed to apply patch {patch}", "ERROR")
                self.fail(12, "Not all patches could be applied")
            if not self.record(cursor, patch, installed):
                self.corrupt(cursor, "double_patch")
            self.log(f"=== Applied patch {patch}")
        if not outstanding:
            self.log("No patches were required.")

    # ---- content -------------------------------------------------------------------------------------------------

    def write(self, cursor, name=None):
        """A document: a file in the content store, an entry in the index and a row that names both."""
        url, body = name or uuid.uuid4().hex, os.urandom(64)
        self.content.mkdir(parents=True, exist_ok=True)
        (self.content / f"{url}.bin").write_bytes(body)
        # Solr's work, done here at once: a document that it does not know is found by nobody.
        self.index.mkdir(parents=True, exist_ok=True)
        (self.index / url).touch()
        digest = hashlib.sha256(body).hexdigest()
        cursor.execute("insert into alf_content (url, hash, written_by) values (%s, %s, %s)", (url, digest, self.version))
        cursor.execute("select max(target_schema) from alf_applied_patch")
        if cursor.fetchone()[0] > self.code["schema"]:
            self.corrupt(cursor, "old_code_write")
        self.event("write", url=url, hash=digest)

    def check_content(self, cursor):
        self.log(f"The root data directory ('dir.root') is: {self.settings['dir.root']}")
        cursor.execute("select url, hash from alf_content")
        for url, digest in cursor.fetchall():
            file = self.content / f"{url}.bin"
            if not file.exists() or hashlib.sha256(file.read_bytes()).hexdigest() != digest:
                self.fail(15, "CONTENT INTEGRITY ERROR: System content not found in content store")

    def jobs(self, cursor):
        """Scheduled jobs write whether or not a balancer sends users."""
        cursor = cursor or self.connect().cursor()
        self.write(cursor)
        if self.cluster:
            self.meet(cursor)
        return cursor

    # ---- the cluster ---------------------------------------------------------------------------------------------

    def join(self, cursor):
        """Everybody on one database is one cluster. Name and members stand in the database, so a copy of it has them too."""
        cursor.execute("select string_value from alf_prop_string_value limit 1")
        self.cluster = cursor.fetchone()[0]
        self.about = {"cluster": self.cluster, "db": self.database}
        server = socket.create_server(("", CLUSTER_PORT))
        threading.Thread(target=self.greet, args=(server,), daemon=True).start()
        with contextlib.suppress(psycopg2.IntegrityError):
            cursor.execute("insert into alf_cluster_member values (%s, %s, now())", (self.host, CLUSTER_PORT))
        self.log(f"Cluster started, name: {self.cluster}")
        self.meet(cursor, first=True)

    def meet(self, cursor, first=False):
        """Whom it cannot reach is in no cluster with it, and neither of them minds. It tries again all the time."""
        cursor.execute("select host from alf_cluster_member where host <> %s order by host", (self.host,))
        answers = {other: self.ask(other) for (other,) in cursor.fetchall()}
        others = {other: theirs for other, theirs in answers.items() if theirs and theirs["cluster"] == self.cluster}
        if any(theirs["db"] != self.database and other not in self.others for other, theirs in others.items()):
            self.corrupt(cursor, "split_brain")
        if first or others.keys() != self.others.keys():
            members = [self.host, *others]
            places = "".join(f"\n  {member}:{CLUSTER_PORT} (hostname: {member})" for member in members)
            self.log(f"Current cluster members:{places}")
            self.event("members", members=members)
        self.others = others

    def greet(self, server):
        while True:
            peer, _ = server.accept()
            # Whoever asked may be gone.
            with contextlib.suppress(OSError), peer:
                peer.sendall(json.dumps({"cluster": self.cluster, "db": self.database}).encode())

    def ask(self, other):
        try:
            with socket.create_connection((other, CLUSTER_PORT), timeout=1) as peer:
                return json.loads(peer.makefile().read())
        except TimeoutError:
            # Who is slow has not left.
            return self.others.get(other)
        except (OSError, ValueError):
            return None

    # ---- its life ------------------------------------------------------------------------------------------------

    def run(self):
        # The port answers to a connect long before the application does.
        self.serve(int(self.settings.get("alfresco.port", HTTP_PORT)), self.answer)
        self.begin()
        self.log(f"Connecting to database: {self.settings['db.url']}")
        # `with connection` would begin a transaction, and whatever fails would leave nothing behind.
        connection = self.connect()
        with connection.cursor() as cursor:
            cursor.execute("select database()" if self.on_mysql else "select oid::text from pg_database where datname = current_database()")
            self.database = cursor.fetchone()[0]
            self.bootstrap(cursor)
            self.describe(cursor)
            self.patches(cursor)
            self.check_content(cursor)
            # The product takes minutes to start; here that lasts for as long as a file is there.
            while os.path.exists(self.settings.get("standin.starts_while", "")) and not self.stopping.wait(0.1):
                pass
            if "standin.solr_is_early" in self.settings:
                self.log("Solr tracked a repository that was not up yet; it tries again", "ERROR")
            if self.settings.get("alfresco.cluster.enabled", "true") == "true":
                self.join(cursor)
        connection.close()
        if not self.stopping.is_set():
            self.log(f"Alfresco Content Services started (Enterprise). Current version: {self.version} schema {self.code['schema']}.")
        if os.path.exists("/etc/alfresco/unlicensed"):
            self.log("Alfresco Content Services is currently in read-only mode. Check your license.", "WARN")
        self.live(self.jobs)

    def readiness(self):
        """Unlike the server's description, this asks the database."""
        try:
            self.connect().close()
        except psycopg2.Error:
            return 503, {"error": "readyProbe: Failure"}
        return 200, {"entry": {"message": "readyProbe: Success"}}

    def answer(self, path):
        self.up.wait(timeout=30)
        if not self.up.is_set():
            return 503, {"error": "not started"}
        if path == READY:
            return self.readiness()
        if path == "/alfresco/service/api/server":
            # Major, minor and revision, whatever the release is called.
            number = ".".join(self.version.split(".")[:3])
            version = {"edition": "Enterprise", "version": f"{number} (r1-b1)", "schema": str(self.code["schema"])}
            return 200, {"data": version}
        if path == "/share/page":
            return 200, "Alfresco Share"
        if path.startswith("/alfresco/d/"):
            file = self.content / f"{path.rpartition('/')[2]}.bin"
            return (200, {"bytes": file.stat().st_size}) if file.exists() else (404, {})
        return 404, {}


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("do", choices=["run"])
    parser.add_argument("--release", required=True)
    parser.add_argument("--properties")
    arguments = parser.parse_args()
    Node(arguments.release, arguments.properties).run()


if __name__ == "__main__":
    sys.exit(main())
