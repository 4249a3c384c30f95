"""Kinto from PyPI on two hosts, configured by `kinto init`; PostgreSQL and HAProxy on a third."""

import base64
import http.client
import itertools
import json
from pathlib import Path
from typing import Any

from existing import packaging
from existing.hosts import Host
from existing.site import Users

from . import downloads, truth
from .product import Product
from .traffic import EDITED, Reviser

VENV, INI, PORT = "/opt/kinto/env", "/etc/kinto/kinto.ini", 8888
LOGIN = "admin:of-the-admin"


class Client(Reviser):
    """Kinto answers 409 when two writes to one collection meet in the same millisecond. So these come from many users, with one each."""

    STORED, COLLECTIONS = "201", 100
    turns = itertools.count()
    headers = {"Authorization": f"Basic {base64.b64encode(LOGIN.encode()).decode()}"}

    def send(self, connection: http.client.HTTPConnection, name: str) -> str:
        collection = f"notes-{next(self.turns) % self.COLLECTIONS}"
        connection.request("PUT", f"/v1/buckets/default/collections/{collection}/records/{name}", headers=self.headers)
        return str(connection.getresponse().status)

    def edit(self, name: str) -> None:
        self.api("PATCH", self.read()[name]["path"], {"data": {"note": EDITED}})

    def delete(self, name: str) -> None:
        self.api("DELETE", self.read()[name]["path"])

    def read(self) -> dict[str, Any]:
        paths = [f"/v1/buckets/default/collections/notes-{number}/records" for number in range(self.COLLECTIONS)]
        return {record["id"]: record | {"path": f"{path}/{record['id']}"} for path in paths for record in self.api("GET", path)["data"]}


class Kinto(Product):
    OLD, NEW, UNIT = "20.6.1", "26.5.0", "kinto"
    SCHEMA = "select max(value::int) from metadata where name = 'storage_schema_version'"
    # There are three migrations. The last one cannot record itself.
    OBSTACLE = ("alter table metadata add constraint obstacle check (value <> '26')", "alter table metadata drop constraint obstacle")
    PAGE = "/v1/"
    MIGRATED, WRITES, KEEPS_ALL = "metadata", "objects", True

    @classmethod
    def download(cls, directory: Path) -> None:
        old, new = f"'kinto[postgresql]=={cls.OLD}' 'setuptools<80'", f"'kinto[postgresql]=={cls.NEW}'"
        downloads.python(directory, ("2025-09-15", old), ("2026-11-10", new), eager=True)

    def install(self) -> None:
        *self.members, self.balancer = self.site.boot("w1", "w2", "db")
        url, first = self.site.postgres(self.balancer, "kinto"), self.members[0]
        for member in self.members:
            downloads.install_virtualenv(member, self.cached, VENV)
            member.write("/etc/systemd/system/kinto.service", packaging.unit(f"{VENV}/bin/kinto start --ini {INI}", "User=kinto\nRestart=on-failure"))
            member.run("useradd --system kinto")
        settings = first.run(f"""{VENV}/bin/kinto init --ini /tmp/kinto.ini --backend postgresql --cache-backend postgresql --host 0.0.0.0 >&2
            sed -E 's#^(kinto.(storage|cache|permission)_url =).*#\\1 {url}#' /tmp/kinto.ini; rm /tmp/kinto.ini""")
        for member in self.members:
            member.write(INI, settings + "\n", "640")
            member.run(f"chgrp kinto {INI}")
        name, password = LOGIN.split(":")
        first.run(f"{VENV}/bin/kinto migrate --ini {INI}; {VENV}/bin/kinto create-user --ini {INI} --username {name} --password {password}")
        for member in self.members:
            member.run("systemctl enable --now kinto")
        self.site.haproxy(self.balancer, self.members, PORT, "option httpchk GET /v1/__lbheartbeat__")

    def users(self) -> Users:
        url = f"127.0.0.1:{PORT}/v1/buckets/default/collections/notes-[0-{Client.COLLECTIONS - 1}]"
        self.members[0].wait(f"curl -sf --user {LOGIN} --request PUT '{url}'")
        return Client(self.balancer)

    def rows(self) -> list[str]:
        return self.site.sql("select id from objects where resource_name = 'record' and not deleted")

    def running(self, member: Host) -> str:
        return str(json.loads(member.run(f"curl -sf 127.0.0.1:{PORT}/v1/"))["project_version"])

    def truth(self) -> dict[str, Any]:
        api = f"http://{{member.host}}:{PORT}/v1"
        return {
            **truth.of_database(self.site, self.members),
            **truth.of_haproxy(self.balancer, self.members),
            **truth.of_virtualenv(VENV, "kinto"),
            "parameters.service.units": ["kinto.service"],
            "parameters.upgrade.files": [INI],
            "parameters.ready.http": truth.OneOf(f"{api}/__heartbeat__", f"{api}/__lbheartbeat__"),
            "parameters.ready.version": f"{api}/",
        }


PRODUCT = Kinto
