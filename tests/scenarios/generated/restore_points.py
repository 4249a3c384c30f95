"""The server side of programs/backup: restore points by pg_basebackup, as docs/how-to/backups.md asks for them."""

import itertools
import shutil
import socketserver
import threading

from .databases import Postgres
from .hosts import DATABASE, HarnessError, listens

PORT = 5400


def perform(database: Postgres, verb: str, point: str = "") -> str:
    saved, opened = database.home / f"saved-{point}", database.home / f"opened-{point}"
    match verb:
        case "save":
            database.run("pg_basebackup", "-h", database.home, "-D", saved, "--checkpoint=fast", "--no-sync", "--no-manifest")
            return point
        case "verify" if not saved.exists():
            raise HarnessError(f"no restore point {point}")
        case "open":
            perform(database, "close", point)
            port = next(port for port in itertools.count(5440) if not listens(DATABASE, port))
            database.server.run("cp", "-a", saved, opened)
            database.run("pg_ctl", "start", "-D", opened, "-l", database.home / "points.log", "-o", f"-p {port}")
            return str(port)
        case "close" if opened.exists():
            database.run("pg_ctl", "stop", "-D", opened, "--mode=immediate")
            shutil.rmtree(opened)
        case "forget":
            shutil.rmtree(saved, ignore_errors=True)
    return "done"


def serve(database: Postgres) -> None:
    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            self.wfile.write(perform(database, *self.rfile.readline().decode().split()).encode() + b"\n")

    threading.Thread(target=socketserver.TCPServer((DATABASE, PORT), Handler).serve_forever, daemon=True).start()
