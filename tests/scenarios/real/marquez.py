"""Marquez: one jar under Debian's Java on two hosts, with its login in environment variables; PostgreSQL and HAProxy on a third."""

import http.client
import json
from pathlib import Path
from typing import Any

from existing.hosts import Host
from existing.site import PASSWORD, Users
from testkit import eventually

from . import downloads, truth
from .product import Product
from .traffic import EDITED, Reviser

JAR, CONFIG = "/opt/marquez/marquez-api.jar", "/etc/marquez/marquez.yml"
SETTINGS = """server:
  applicationConnectors:
  - type: http
    port: ${MARQUEZ_PORT:-8080}
  adminConnectors:
  - type: http
    port: ${MARQUEZ_ADMIN_PORT:-8081}
db:
  driverClass: org.postgresql.Driver
  url: jdbc:postgresql://${POSTGRES_HOST}:${POSTGRES_PORT:-5432}/${POSTGRES_DB}
  user: ${POSTGRES_USER}
  password: ${POSTGRES_PASSWORD}
migrateOnStartup: true
"""
JAVA = ["/usr/bin/java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-jar", JAR]
SERVICE = f"""[Unit]
After=network.target
[Service]
User=marquez
EnvironmentFile=/etc/default/marquez
ExecStart={" ".join(JAVA)} server {CONFIG}
SuccessExitStatus=143
Restart=on-failure
[Install]
WantedBy=multi-user.target
"""
MANIFEST = "import sys, zipfile; print(zipfile.ZipFile(sys.argv[1]).read('META-INF/MANIFEST.MF').decode())"


class Engineer(Reviser):
    def send(self, connection: http.client.HTTPConnection, name: str) -> str:
        connection.request("PUT", f"/api/v1/namespaces/{name}", json.dumps({"ownerName": "test"}), {"Content-Type": "application/json"})
        return str(connection.getresponse().status)

    def edit(self, name: str) -> None:
        # A namespace's description cannot be changed.
        self.api("PUT", f"/api/v1/namespaces/{name}", {"ownerName": EDITED})

    def delete(self, name: str) -> None:
        self.api("DELETE", f"/api/v1/namespaces/{name}")

    def read(self) -> dict[str, Any]:
        return {one["name"]: one for one in self.api("GET", "/api/v1/namespaces?limit=100000")["namespaces"] if not one["isHidden"]}


class Marquez(Product):
    OLD, NEW, UNIT, RECOGNISED = "0.49.0", "0.50.0", "marquez", False
    WRITES = "namespaces"
    SCHEMA = "select count(*) from flyway_schema_history"
    # The last of the release's migrations adds this column.
    OBSTACLE = ("alter table jobs add current_run_uuid uuid", "alter table jobs drop current_run_uuid")

    @classmethod
    def download(cls, directory: Path) -> None:
        downloads.debs(directory, "debs", "default-jre-headless")
        for version in [cls.OLD, cls.NEW]:
            downloads.maven_artifact(f"io.github.marquezproject:marquez-api:{version}", directory / f"marquez-api-{version}.jar")

    def install(self) -> None:
        *self.members, self.balancer = self.site.boot("w1", "w2", "db")
        self.site.postgres(self.balancer, "marquez")
        login = {"HOST": self.balancer.address, "DB": "marquez", "USER": "marquez", "PASSWORD": PASSWORD}
        for member in self.members:
            downloads.install_debs(member, f"{self.downloads}/debs")
            member.write(CONFIG, SETTINGS)
            member.write("/etc/default/marquez", "".join(f"POSTGRES_{key}={value}\n" for key, value in login.items()), "600")
            member.write("/etc/systemd/system/marquez.service", SERVICE)
            member.run(f"""useradd --system marquez; install -D -m 644 {self.downloads}/marquez-api-{self.OLD}.jar {JAR}
                systemctl enable --now marquez""")
            # The first one creates the schema.
            eventually(lambda member=member: self.running(member), 600)
        self.site.haproxy(self.balancer, self.members, 8080, "option httpchk GET /healthcheck", "default-server port 8081")

    def users(self) -> Users:
        return Engineer(self.balancer)

    def rows(self) -> list[str]:
        return self.site.sql("select name from namespaces where is_hidden is not true")

    def running(self, member: Host) -> str:
        manifest = member.run(f"""curl -sf -o /dev/null 127.0.0.1:8081/healthcheck
            python3 -c "{MANIFEST}" $(find /proc/$(systemctl show --property MainPID --value marquez)/fd -lname '*.jar*')""")
        return manifest.split("Implementation-Version:")[1].split()[0]

    def truth(self) -> dict[str, Any]:
        return {
            **truth.of_database(self.site, self.members),
            **truth.of_haproxy(self.balancer, self.members),
            "parameters.service.units": ["marquez.service"],
            "parameters.release.kind": "in-place",
            "parameters.release.path": truth.OneOf(JAR, "/opt/marquez"),
            "parameters.ready.http": "http://{member.host}:8081/healthcheck",
        }

    def answers(self) -> dict[str, Any]:
        return {
            "parameters.release.install": ["install", "-m", "644", f"{self.downloads}/marquez-api-{{version}}.jar", JAR],
            "parameters.version.command": [*JAVA, "--version"],
            "parameters.upgrade.command": [*JAVA, "db-migrate", CONFIG],
        }


PRODUCT = Marquez
