"""MLflow's tracking server from PyPI on two hosts; PostgreSQL on a third, and nginx on a fourth."""

import json
from pathlib import Path
from typing import Any

from existing import packaging
from existing.hosts import Host
from existing.site import Users

from . import downloads, truth
from .product import Product
from .traffic import EDITED, Reviser

VENV = "/opt/mlflow/venv"
SERVICE = f"User=mlflow\nWorkingDirectory=/var/lib/mlflow\nEnvironmentFile=/etc/mlflow/env\nEnvironment=PATH={VENV}/bin:/usr/bin"
# Fewer processes than by default, so that two servers and a trial fit on a small machine.
SETTINGS = "MLFLOW_DISABLE_TELEMETRY=true\nMLFLOW_WORKERS=1\nMLFLOW_SERVER_ENABLE_JOB_EXECUTION=false\n"


class Scientist(Reviser):
    API = "/api/2.0/mlflow/experiments"

    def edit(self, name: str) -> None:
        self.api("POST", f"{self.API}/update", {"experiment_id": self.read()[name]["experiment_id"], "new_name": f"{name} {EDITED}"})

    def delete(self, name: str) -> None:
        self.api("POST", f"{self.API}/delete", {"experiment_id": self.read()[name]["experiment_id"]})

    def read(self) -> dict[str, Any]:
        return {one["name"].split()[0]: one for one in self.api("POST", f"{self.API}/search", {"max_results": 50_000})["experiments"]}


class MLflow(Product):
    OLD, NEW, UNIT = "2.22.4", "3.14.0", "mlflow"
    WRITES = "experiments"
    SCHEMA = "select * from alembic_version"
    # A table that MLflow 3 adds.
    OBSTACLE = ("set role mlflow; create table logged_models ()", "drop table logged_models")

    @classmethod
    def download(cls, directory: Path) -> None:
        beside = "psycopg2-binary 'sqlalchemy<2.1'"
        downloads.python(directory, ("2025-12-20", f"mlflow=={cls.OLD} {beside}"), ("2026-11-10", f"mlflow=={cls.NEW} {beside}"))

    def install(self) -> None:
        *self.members, database, self.balancer = self.site.boot("n1", "n2", "db1", "lb")
        url = self.site.postgres(database, "mlflow")
        for member in self.members:
            downloads.install_virtualenv(member, self.cached, VENV)
            member.write("/etc/mlflow/env", f"MLFLOW_BACKEND_STORE_URI={url}\n{SETTINGS}", "600")
            member.write("/etc/systemd/system/mlflow.service", packaging.unit(f"{VENV}/bin/mlflow server --host 0.0.0.0 --port 5000", SERVICE))
            member.run("useradd --system --create-home --home-dir /var/lib/mlflow mlflow; systemctl enable --now mlflow")
            # The first one to start creates the tables.
            member.wait("curl -sf 127.0.0.1:5000/health")
        self.site.nginx(self.balancer, self.members)
        self.installed = self.contents()

    def contents(self) -> list[str]:
        listing = "find . -name __pycache__ -prune -o -type f -print0 | sort -z | xargs -0 md5sum | md5sum"
        return [member.run(f"test ! -L {VENV}; cd {VENV}; {listing}") for member in self.members]

    def users(self) -> Users:
        return Scientist(self.balancer, f"{Scientist.API}/create")

    def rows(self) -> list[str]:
        return [name.split()[0] for name in self.site.sql("select name from experiments where lifecycle_stage = 'active'")]

    def running(self, member: Host) -> str:
        return member.run("curl -sf 127.0.0.1:5000/version")

    def truth(self) -> dict[str, Any]:
        return {
            **truth.of_database(self.site, self.members),
            **truth.of_nginx(self.balancer, self.members),
            **truth.of_virtualenv(VENV, "mlflow"),
            "parameters.service.units": ["mlflow.service"],
            "parameters.ready.http": "http://{member.host}:5000/health",
            "parameters.ready.version": "http://{member.host}:5000/version",
        }

    def verify(self, version: str) -> None:
        if version == self.OLD:
            assert self.contents() == self.installed, "the virtualenv is not as it was"
        else:
            assert json.loads(self.site.type("lockkeeper trial --json"))["trials"]["main"]["report"]["start"] == "healthy"
        assert [host.run("ls /etc/lockkeeper/secrets") for host in self.site.hosts] == ["database"] * 3 + [""]


PRODUCT = MLflow
