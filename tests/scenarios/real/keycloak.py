"""Keycloak's distribution, unpacked to /opt/keycloak and built for production, on two hosts; PostgreSQL and HAProxy on a third."""

import http.client
import json
from pathlib import Path
from typing import Any

from existing.hosts import Host, shell
from existing.site import PASSWORD, Users
from testkit import eventually

from . import downloads, faults, truth
from .faults import Fault
from .product import Product
from .traffic import EDITED, Reviser

ROOT, TOKENS = "/opt/keycloak", "/realms/master/protocol/openid-connect/token"
LOGIN = "grant_type=client_credentials&client_id=robot&client_secret=of-the-robot"
# Two of these share the test's processors with everything else.
JAVA = "-XX:TieredStopAtLevel=1"
SERVICE = f"""[Unit]
After=network.target
[Service]
User=keycloak
Environment=JAVA_OPTS_APPEND={JAVA} KC_BOOTSTRAP_ADMIN_CLIENT_ID=robot KC_BOOTSTRAP_ADMIN_CLIENT_SECRET=of-the-robot
ExecStart={ROOT}/bin/kc.sh start --optimized
SuccessExitStatus=143
Restart=on-failure
[Install]
WantedBy=multi-user.target
"""


def token(member: Host) -> str:
    return str(json.loads(member.run(f"curl -sf --data '{LOGIN}' 127.0.0.1:8080{TOKENS}"))["access_token"])


class Registrar(Reviser):
    PAUSE, STORED = 0.5, "201"

    def __init__(self, balancer: Host, token: str) -> None:
        super().__init__(balancer, "/admin/realms/master/users")
        self.headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}

    def send(self, connection: http.client.HTTPConnection, name: str) -> str:
        connection.request("POST", self.path, json.dumps({"username": name}), self.headers)
        return str(connection.getresponse().status)

    def edit(self, name: str) -> None:
        self.api("PUT", f"{self.path}/{self.read()[name]['id']}", {"username": name, "firstName": EDITED})

    def delete(self, name: str) -> None:
        self.api("DELETE", f"{self.path}/{self.read()[name]['id']}")

    def read(self) -> dict[str, Any]:
        return {user["username"]: user for user in self.api("GET", f"{self.path}?briefRepresentation=true&max=100000")}


class Keycloak(Product):
    OLD, NEW, UNIT = "26.4.0", "26.7.3", "keycloak"
    WRITES = "user_entity"
    SCHEMA = "select version from migration_model order by update_time desc limit 1"
    PAGE = "/realms/master/account/"
    # Liquibase applies the first three changes, and cannot record the fourth.
    OBSTACLE = (
        """set role keycloak;
        select format('alter table databasechangelog add constraint obstacle check (orderexecuted <= %s)', max(orderexecuted) + 3)
        from databasechangelog \\gexec""",
        "alter table databasechangelog drop constraint obstacle",
    )

    @classmethod
    def download(cls, directory: Path) -> None:
        downloads.debs(directory, "debs", "default-jre-headless")
        for version in [cls.OLD, cls.NEW]:
            downloads.maven_artifact(f"org.keycloak:keycloak-quarkus-dist:{version}:tar.gz", directory / f"keycloak-{version}.tar.gz")
        shell(f"""cd {directory}; tar -xzf keycloak-{cls.OLD}.tar.gz --no-same-owner; cd keycloak-{cls.OLD}
            printf 'db=postgres\\nhealth-enabled=true\\n' >>conf/keycloak.conf; JAVA_OPTS_APPEND={JAVA} bin/kc.sh build""")

    def install(self) -> None:
        *self.members, self.balancer = self.site.boot("w1", "w2", "db")
        self.url = self.site.postgres(self.balancer, "keycloak")
        shell(f"cp -l {self.cached}/keycloak-*.tar.gz {self.site.shared}")
        address = self.balancer.address
        settings = {"db-url": f"jdbc:postgresql://{address}/keycloak", "db-username": "keycloak", "db-password": PASSWORD}
        settings |= {"hostname": f"http://{address}", "http-enabled": "true", "proxy-headers": "xforwarded"}
        for member in self.members:
            downloads.install_debs(member, f"{self.downloads}/debs")
            member.run(f"useradd --system --home {ROOT} keycloak; cp -a {self.downloads}/keycloak-{self.OLD} {ROOT}; chown -R keycloak: {ROOT}")
            member.run(f"cat >>{ROOT}/conf/keycloak.conf", "".join(f"{key}={value}\n" for key, value in settings.items()))
            member.write("/etc/systemd/system/keycloak.service", SERVICE)
            member.run("systemctl enable --now keycloak")
        for member in self.members:
            eventually(lambda member=member: self.running(member), 600)
        self.site.haproxy(self.balancer, self.members, 8080, "option forwardfor", "option httpchk GET /health/ready", "default-server port 9000")

    def users(self) -> Users:
        # The default token expires after a minute, also while its request is held.
        first = self.members[0]
        admin = f"curl -sf --oauth2-bearer {token(first)} 127.0.0.1:8080/admin/realms/master"
        first.run(f"{admin} --request PUT --json @-", json.dumps({"accessTokenLifespan": 36000}))
        return Registrar(self.balancer, token(first))

    def rows(self) -> list[str]:
        return self.site.sql("select username from user_entity")

    def running(self, member: Host) -> str:
        return str(json.loads(member.run(f"curl -sf --oauth2-bearer {token(member)} 127.0.0.1:8080/admin/serverinfo"))["systemInfo"]["version"])

    def truth(self) -> dict[str, Any]:
        return {
            **truth.of_database(self.site, self.members),
            **truth.of_haproxy(self.balancer, self.members),
            "parameters.service.units": ["keycloak.service"],
            "parameters.release.kind": "in-place",
            "parameters.release.path": ROOT,
            "parameters.version.file": f"{ROOT}/version.txt",
            "parameters.upgrade.files": [f"{ROOT}/conf/keycloak.conf"],
            "parameters.ready.http": "http://{member.host}:9000/health/ready",
        }

    def answers(self) -> dict[str, Any]:
        return {"parameters.release.install": "/mnt/shared/keycloak-{version}.tar.gz"}

    def build_faulty(self, fault: Fault, version: str) -> bool:
        script = faults.launcher(
            fault,
            version,
            unit=self.UNIT,
            program=[f"{ROOT}/bin/kc-sound.sh"],
            start=["start", "--optimized"],
            migrating="KC_DB_USERNAME",
            url=self.url,
            row="insert into event_entity (id, type) values (gen_random_uuid(), 'started')",
            port=8080,
            health="/realms/master",
            inner_environment={"KC_HTTP_PORT": str(faults.INNER_PORT)},
        )
        tree = f"keycloak-{version}"
        shell(
            f"""mkdir {tree}; tar -xzf keycloak-{self.NEW}.tar.gz -C {tree} --strip-components=1; sed -i s/{self.NEW}/{version}/ {tree}/version.txt
            mv {tree}/bin/kc.sh {tree}/bin/kc-sound.sh; install /dev/stdin {tree}/bin/kc.sh; tar -c {tree} | gzip -1 >{tree}.tar.gz; rm -r {tree}""",
            cwd=self.site.shared,
            input=script,
        )
        return True

    def verify(self, version: str) -> None:
        assert self.site.sql("select distinct tableowner from pg_tables where schemaname = 'public'") == ["keycloak"]
        assert self.site.sql("select rolname from pg_roles where starts_with(rolname, 'lk_')") == [], "a temporary login is left"
        assert self.site.sql("select id from databasechangelog group by id, author, filename having count(*) > 1") == [], "applied twice"

        def one_cluster() -> None:
            assert len(self.site.sql("select name from jgroups_ping")) == len(self.members)

        eventually(one_cluster)
        # A library of the other release must not be left behind.
        for member in self.members:
            assert member.run(f"cd {ROOT}/lib/lib/main; ls org.keycloak.keycloak-core-*") == f"org.keycloak.keycloak-core-{version}.jar"


PRODUCT = Keycloak
