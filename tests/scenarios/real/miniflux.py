"""Miniflux: one binary with the vendor's unit on two hosts; PostgreSQL and nginx on a third."""

import http.client
import json
from pathlib import Path
from typing import Any

from existing import miniflux
from existing.hosts import Host, shell
from existing.site import PASSWORD, Users

from . import faults, truth
from .faults import Fault
from .product import Product
from .traffic import EDITED, Reviser


class Subscriber(Reviser):
    PAUSE, STORED = 0.4, "201"
    headers = {"X-Auth-Token": miniflux.TOKEN}

    def send(self, connection: http.client.HTTPConnection, name: str) -> str:
        connection.request("POST", "/v1/categories", json.dumps({"title": name}), self.headers)
        return str(connection.getresponse().status)

    def edit(self, name: str) -> None:
        self.api("PUT", f"/v1/categories/{self.read()[name]['id']}", {"title": f"{name} {EDITED}"})

    def delete(self, name: str) -> None:
        self.api("DELETE", f"/v1/categories/{self.read()[name]['id']}")

    def read(self) -> dict[str, Any]:
        return {category["title"].split()[0]: category for category in self.api("GET", "/v1/categories")}


class Miniflux(Product):
    OLD, NEW, UNIT = miniflux.OLD, miniflux.NEW, "miniflux"
    SCHEMA, OBSTACLE = "select version from schema_version", miniflux.CONFLICT
    PAGE, BALANCER = "/", "nginx"
    MIGRATED, WRITES, KEEPS_ALL = "integrations", "categories", True

    @classmethod
    def download(cls, directory: Path) -> None:
        # It is built once, for tests/existing-sites too.
        shell(["tests/scenarios/existing/prepare", str(directory.parents[1]), "miniflux"])

    def install(self) -> None:
        self.members, self.balancer = miniflux.install(self.site, self.BALANCER)

    def users(self) -> Users:
        return Subscriber(self.balancer)

    def rows(self) -> list[str]:
        return self.site.sql("select split_part(title, ' ', 1) from categories")

    def running(self, member: Host) -> str:
        return miniflux.running(member)

    def truth(self) -> dict[str, Any]:
        return {
            **truth.of_database(self.site, self.members),
            **(truth.of_nginx if self.BALANCER == "nginx" else truth.of_haproxy)(self.balancer, self.members),
            "parameters.service.units": ["miniflux.service"],
            "parameters.release.kind": "in-place",
            "parameters.release.path": "/usr/bin/miniflux",
            "parameters.ready.http": "http://{member.host}:5000/healthcheck",
        }

    def answers(self) -> dict[str, Any]:
        return {"parameters.release.install": "/mnt/shared/miniflux-{version}"}

    def build_faulty(self, fault: Fault, version: str) -> bool:
        script = faults.launcher(
            fault,
            version,
            unit=self.UNIT,
            program=[f"/mnt/shared/miniflux-{self.NEW}"],
            start=[],
            url=f"postgresql://miniflux:{PASSWORD}@{self.site.server.address}/miniflux",
            row="insert into acme_cache (key, data, updated_at) values (gen_random_uuid(), '', now())",
            port=5000,
            health="/healthcheck",
            inner_environment={"LISTEN_ADDR": f"127.0.0.1:{faults.INNER_PORT}"},
        )
        self.members[0].write(f"/mnt/shared/miniflux-{version}", script, "755")
        return True


PRODUCT = Miniflux
