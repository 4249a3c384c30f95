"""Miniflux and PostgreSQL as the services of the vendor's Compose file, behind nginx. It is one host, and the commands are typed on it."""

import uuid
from pathlib import Path
from typing import Any

from existing import docker, miniflux
from existing.docker import DockerHost, Project
from existing.hosts import Host
from existing.site import PASSWORD

from . import truth
from .compose import Compose
from .miniflux import Miniflux

COMPOSE = """# Our feed reader. First installed as localhost/miniflux:{first}.
services:
  miniflux:
    image: localhost/miniflux:{version}   # read the release notes first
    restart: always
    ports:
      - "127.0.0.1:5000:8080"
    depends_on:
      db:
        condition: service_healthy
    environment:
      - DATABASE_URL=postgres://miniflux:{password}@db/miniflux?sslmode=disable
      - RUN_MIGRATIONS=1
      - CREATE_ADMIN=1
      - ADMIN_USERNAME=admin
      - ADMIN_PASSWORD=of-the-admin

  # Only the project's network reaches it.
  db:
    image: localhost/postgres:15
    restart: always
    environment:
      - POSTGRES_USER=miniflux
      - POSTGRES_PASSWORD={password}
      - POSTGRES_DB=miniflux
    volumes:
      - miniflux-db:/var/lib/postgresql/data
    healthcheck:
      test: ["CMD", "pg_isready", "-U", "miniflux"]
      interval: 10s
      start_period: 30s
volumes:
  miniflux-db:
"""
NGINX = """server {
    listen 80;
    location / {
        proxy_pass http://127.0.0.1:5000;
        proxy_set_header Host $host;
    }
}
"""
# It stops the second of the two migrations, until the server is restarted.
HOLD = """create function hold() returns trigger language plpgsql as $$ begin
    if pg_postmaster_start_time() < '%s' then raise log 'held %s'; perform pg_sleep(3600); end if;
    return null;
end $$;
create trigger hold before update on integrations execute function hold()"""


class MinifluxCompose(Compose, Miniflux):
    APPLICATION, PHASES = "miniflux", ["failed migration", "daemon restarted", "reboot", "upgrade", "rollback"]

    @classmethod
    def download(cls, directory: Path) -> None:
        super().download(directory)
        docker.download(directory.parents[1], "miniflux", "postgres")

    def install(self) -> None:
        site = self.site
        self.members = site.boot("app", kind=DockerHost)
        self.balancer = host = self.members[0]
        site.sit_at(host)
        docker.pull(site, [host], "postgres", "15")
        self.images = {tag: docker.pull(site, [host], "miniflux", tag, site.cache / f"miniflux/miniflux-{tag}") for tag in [self.OLD, self.NEW]}
        self.projects = [Project(host, "miniflux", self.project_files, self.OLD)]
        site.engine, site.server, site.database = "postgres", host, "miniflux"
        site.client = self.projects[0].command("exec -T db psql -U miniflux -At -v ON_ERROR_STOP=1")
        host.wait("curl -sf 127.0.0.1:5000/healthcheck")
        site.sql(f"insert into api_keys (user_id, token, description) values (1, '{miniflux.TOKEN}', 'test')")
        host.write("/etc/nginx/conf.d/app.conf", NGINX)
        host.run("rm /etc/nginx/sites-enabled/default; systemctl enable --now nginx")

    def project_files(self, version: str) -> dict[str, str]:
        return {"compose.yaml": COMPOSE.format(first=self.OLD, version=version, password=PASSWORD)}

    def truth(self) -> dict[str, Any]:
        name = self.balancer.name
        return {
            **truth.of_database(self.site, self.members),
            **self.truth_of_project(),
            f"members.{name}.address": "127.0.0.1:7440",
            "databases.main.instances": ["db.miniflux.compose:5432"],
            "databases.main.application": truth.OneOf("miniflux", ["miniflux"]),
            "databases.main.client_image": "localhost/postgres:15",
            # The only superuser is the application.
            "databases.main.infrastructure": [],
            "database.service": "db.miniflux.compose",
            "balancers.front.kind": "nginx",
            "balancers.front.servers": {name: "127.0.0.1:5000"},
            "balancers.front.executors": [name],
            "parameters.ready.http": truth.OneOf("http://127.0.0.1:5000/healthcheck", "http://{member.host}:5000/healthcheck"),
        }

    def answers(self) -> dict[str, Any]:
        return {}

    def hold_migration(self) -> None:
        self.mark = uuid.uuid4().hex
        self.site.sql(HOLD % (self.site.sql("select now()")[0], self.mark))

    def migrating(self) -> Host:
        self.projects[0].compose(f"logs db | grep 'LOG: *held {self.mark}'")
        return self.members[0]

    def clear_hold(self) -> None:
        self.site.sql("drop function if exists hold cascade")


PRODUCT = MinifluxCompose
