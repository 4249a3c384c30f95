"""The program of a faulty release, which runs on the hosts. `faults.launcher` appends the call of `launch`."""

import contextlib
import http.client
import os
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any


def write_row(url: str, statement: str) -> None:
    import psycopg2

    with contextlib.closing(psycopg2.connect(url)) as connection, connection, connection.cursor() as cursor:
        cursor.execute(statement)


def serve_only_health(port: int, inner_port: int, health: str, mark: str) -> None:
    """Passes the health check on to the product, and answers everything else with 500."""

    class Handler(BaseHTTPRequestHandler):
        def health(self) -> tuple[int, bytes]:
            try:
                with contextlib.closing(http.client.HTTPConnection("127.0.0.1", inner_port)) as connection:
                    connection.request("GET", self.path, headers=dict(self.headers))
                    answer = connection.getresponse()
                    return answer.status, answer.read()
            except (OSError, http.client.HTTPException):
                return 503, b""

        def do_GET(self) -> None:
            status, body = self.health() if self.path == health else (500, b"")
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        do_POST = do_GET

        def log_message(self, *_: Any) -> None:
            if self.path != health:
                print(mark, file=sys.stderr)

    ThreadingHTTPServer(("", port), Handler).serve_forever()


def launch(release: dict[str, Any]) -> None:
    arguments, environment = sys.argv[1:], dict(os.environ)
    if arguments == ["--version"]:
        print(release["version"])
        return
    is_start = arguments == release["start"] and release["migrating"] not in environment
    # A trial runs the unit's command, but not in the unit.
    in_production = f"/{release['unit']}.service\n" in Path("/proc/self/cgroup").read_text()
    if is_start and release["fault"] == "exits":
        write_row(release["url"], release["row"])
        if in_production:
            sys.exit(release["mark"])
    if is_start and release["fault"] == "pages" and in_production:
        if not os.fork():
            serve_only_health(release["port"], release["inner_port"], release["health"], release["mark"])
        arguments += release["inner_arguments"]
        environment |= release["inner_environment"]
    os.execve(release["program"][0], [*release["program"], *arguments], environment)
