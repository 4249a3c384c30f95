"""Restore points by deploy/backups/pgbackrest, with one repository for all servers."""

import shutil
import socketserver
import threading
from pathlib import Path

from generated.hosts import DATABASE, as_user

from .database import ADDRESSES, Patroni

PORT = 5400
HOME = Path("/dev/shm/pgbackrest")
ENVIRONMENT = ["env", f"PGBACKREST_CONFIG={HOME}/conf"]
COMMAND = ["/srv/bin/backup", DATABASE, str(PORT)]


def install() -> dict[str, str]:
    """Returns the settings that PostgreSQL needs."""
    HOME.mkdir()
    shutil.chown(HOME, "postgres")
    shutil.copy(Path(__file__).parents[3] / "deploy/backups/pgbackrest", HOME / "program")
    options = [f"repo1-path={HOME}/repository", "repo1-bundle=y", "repo1-retention-full=9", "compress-type=none", "start-fast=y"]
    options += ["lock-path=/run/postgresql/locks", "log-level-file=off"]
    (HOME / "conf").write_text("\n".join(["[global]", *options, "[main]", "pg1-path=/run/postgresql/data", ""]))
    return {"archive_mode": "on", "archive_command": " ".join([*ENVIRONMENT, "pgbackrest --stanza=main archive-push %p"])}


def serve(patroni: Patroni) -> None:
    """Takes the first backup. Then runs what COMMAND sends on the primary of that moment, as ssh to a floating address would."""

    def on_primary(*command: str | Path) -> str:
        return patroni.hosts[patroni.primary].run(*as_user("postgres"), *ENVIRONMENT, *command, log="pgbackrest").stdout

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            options = ["--directory", "/run/postgresql/points", "--host", ADDRESSES[patroni.primary]]
            self.wfile.write(on_primary("bash", HOME / "program", "main", *options, *self.rfile.readline().decode().split()).encode() + b"\n")

    for verb in ("stanza-create", "backup"):
        on_primary("pgbackrest", "--stanza=main", verb)
    threading.Thread(target=socketserver.ThreadingTCPServer((DATABASE, PORT), Handler).serve_forever, daemon=True).start()
