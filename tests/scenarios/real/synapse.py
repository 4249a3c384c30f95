"""Synapse from PyPI: the main process on one host, a worker on another; PostgreSQL, Redis and nginx without an upstream on a third."""

import contextlib
import http.client
import json
from pathlib import Path
from typing import Any

from existing.hosts import Host
from existing.site import PASSWORD, Users
from testkit import eventually

from . import downloads, truth
from .product import Product

HOME, CONFIG = "/opt/synapse", "/etc/matrix-synapse/homeserver.yaml"
VENV, WORKER = f"{HOME}/env", "matrix-synapse-worker@generic1.service"
USER = {"user": "tester", "password": "of-the-tester"}
# These replace the same keys of the generated file.
SETTINGS = """
listeners:
  - port: 8008
    type: http
    x_forwarded: true
    bind_addresses: ['0.0.0.0']
    resources:
      - names: [client]
  - port: 9093
    type: http
    bind_addresses: ['0.0.0.0']
    resources:
      - names: [replication]
database:
  name: psycopg2
  args:
    user: synapse
    password: {password}
    dbname: synapse
    host: {server}
    cp_min: 5
    cp_max: 10
redis:
  enabled: true
  host: {server}
  password: of-redis
instance_map:
  main:
    host: {main}
    port: 9093
trusted_key_servers: []
federation_domain_whitelist: []
rc_message:
  per_second: 100
  burst_count: 100
"""
WORKER_SETTINGS = """worker_app: synapse.app.generic_worker
worker_name: generic1
worker_listeners:
  - type: http
    port: 8083
    x_forwarded: true
    bind_addresses: ['0.0.0.0']
    resources:
      - names: [client]
"""
NGINX = """server {{
    listen 80;
    proxy_http_version 1.1;
    proxy_set_header Host $host;
    proxy_set_header X-Forwarded-For $remote_addr;
    proxy_set_header X-Forwarded-Proto $scheme;
    location ~ ^/_matrix/client/v3/(sync$|rooms/.*/send) {{
        proxy_pass http://{worker}:8083;
    }}
    location ~ ^(/_matrix|/_synapse/client) {{
        proxy_pass http://{main}:8008;
    }}
}}
"""


def unit(arguments: str) -> str:
    lines = ["[Unit]", "PartOf=matrix-synapse.target", "[Service]", "Type=notify", "NotifyAccess=main", "User=synapse", f"WorkingDirectory={HOME}"]
    lines += [f"ExecStart={VENV}/bin/python -m {arguments}", "Restart=always", "RestartSec=3", "[Install]", "WantedBy=matrix-synapse.target"]
    return "\n".join(lines) + "\n"


class Sender(Users):
    """Uploads a file to the main process, and sends it to a room through the worker."""

    PAUSE = 1.0

    def __init__(self, balancer: Host) -> None:
        super().__init__(balancer)
        self.headers: dict[str, str] = {}
        with contextlib.closing(http.client.HTTPConnection(self.address, timeout=60)) as connection:
            login = self.call(connection, "POST", "client/v3/login", json.dumps({"type": "m.login.password", **USER}))
            self.headers["Authorization"] = f"Bearer {login['access_token']}"
            self.room = self.call(connection, "POST", "client/v3/createRoom", "{}")["room_id"]

    def call(self, connection: http.client.HTTPConnection, method: str, path: str, body: str) -> Any:
        connection.request(method, f"/_matrix/{path}", body, self.headers)
        with contextlib.closing(connection):
            response = connection.getresponse()
            if response.status != 200:
                raise http.client.HTTPException(response.status)
            return json.load(response)

    def send(self, connection: http.client.HTTPConnection, name: str) -> str:
        url = self.call(connection, "POST", "media/v3/upload", name)["content_uri"]
        message = json.dumps({"msgtype": "m.file", "body": name, "url": url})
        self.call(connection, "PUT", f"client/v3/rooms/{self.room}/send/m.room.message/{name}", message)
        return self.STORED


class Synapse(Product):
    OLD, NEW, UNIT = "1.135.2", "1.144.0", "matrix-synapse"
    WRITES = "event_json"
    SCHEMA = "select version from schema_version"
    # The migration cannot record that it has reached the new schema.
    OBSTACLE = ("alter table schema_version add constraint obstacle check (version < 93)", "alter table schema_version drop constraint obstacle")

    @classmethod
    def download(cls, directory: Path) -> None:
        old, new = (f"'matrix-synapse[redis]=={version}' psycopg2-binary" for version in [cls.OLD, cls.NEW])
        downloads.python(directory, ("2025-08-20", old), ("2025-12-20", new))
        downloads.debs(directory, "redis", "redis-server")

    def install(self) -> None:
        *self.members, self.balancer = self.site.boot("main", "worker", "db")
        main, worker, server = self.site.hosts
        self.site.postgres(server, "synapse", "encoding UTF8 locale 'C' template template0")
        downloads.install_debs(server, f"{self.downloads}/redis")
        server.run("cat >>/etc/redis/redis.conf; systemctl restart redis-server", "bind 0.0.0.0\nrequirepass of-redis\n")
        for member in self.members:
            member.run(f"useradd --system --uid 900 --create-home --home-dir {HOME} synapse")
            downloads.install_virtualenv(member, self.cached, VENV)
            member.write("/etc/systemd/system/matrix-synapse.target", "[Install]\nWantedBy=multi-user.target\n")
        main.run(f"cd {HOME}; {VENV}/bin/python -m synapse.app.homeserver -H example.test -c {CONFIG} --generate-config --report-stats=no")
        main.run(f"sed -i -zE 's/\\n(listeners|database|trusted_key_servers):(\\n [^\\n]*)+//g' {CONFIG}")
        main.run(f"cat >>{CONFIG}", SETTINGS.format(password=PASSWORD, server=server.address, main=main.address))
        main.run("cp -r /etc/matrix-synapse /mnt/shared")
        worker.run("mv /mnt/shared/matrix-synapse /etc")
        worker.write("/etc/matrix-synapse/workers/generic1.yaml", WORKER_SETTINGS)
        main.write("/etc/systemd/system/matrix-synapse.service", unit(f"synapse.app.homeserver --config-path={CONFIG}"))
        arguments = f"synapse.app.generic_worker --config-path={CONFIG} --config-path=/etc/matrix-synapse/workers/%i.yaml"
        worker.write("/etc/systemd/system/matrix-synapse-worker@.service", unit(arguments))
        for member, name in [(main, "matrix-synapse"), (worker, WORKER)]:
            member.run(f"chown -R synapse: {HOME} /etc/matrix-synapse; systemctl enable --now matrix-synapse.target {name}")
        main.run(f"{VENV}/bin/register_new_matrix_user -c {CONFIG} -u {USER['user']} -p {USER['password']} --no-admin http://127.0.0.1:8008")
        server.write("/etc/nginx/conf.d/matrix.conf", NGINX.format(main=main.address, worker=worker.address))
        server.run("rm /etc/nginx/sites-enabled/default; systemctl enable --now nginx")

        # A new Synapse builds indexes in the background for a few minutes.
        def has_settled() -> None:
            assert self.site.sql("select update_name from background_updates") == []

        eventually(has_settled, 600)

    def users(self) -> Users:
        return Sender(self.balancer)

    def rows(self) -> list[str]:
        return self.site.sql("select json::json #>> '{content,body}' from event_json")

    def files(self) -> list[str]:
        return self.members[0].run(f"grep -rh '' {HOME}/media_store/local_content").splitlines()

    def running(self, member: Host) -> str:
        port = 8008 if member is self.members[0] else 8083
        return member.run(f"curl -sf -o /dev/null -w '%header{{server}}' 127.0.0.1:{port}/_matrix/client/versions").removeprefix("Synapse/")

    def truth(self) -> dict[str, Any]:
        main, worker = self.members
        return {
            **truth.of_database(self.site, self.members),
            "balancers.front.kind": "nginx",
            "balancers.front.servers": {"main": f"{main.address}:8008"},
            "balancers.front-2.kind": "nginx",
            "balancers.front-2.servers": {"worker": f"{worker.address}:8083"},
            **truth.of_virtualenv(VENV, "matrix-synapse"),
            "parameters.service.units": ["matrix-synapse.service"],
            "parameters.service.roles": lambda roles: list(roles.values()) == [WORKER],
            "members.worker.labels": lambda labels: list(labels) == ["role"],
            "parameters.upgrade.files": [CONFIG],
            "parameters.ready.http": "http://{member.host}:8008/health",
        }


PRODUCT = Synapse
