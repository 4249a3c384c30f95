#!/usr/bin/python3 -B
"""The application: any GET is a health check, and POST /notes/TOKEN writes a row. A worker also writes rows unasked."""

import json
import os
import socketserver
from pathlib import Path

from store import Store

RELEASE = json.loads(Path(__file__).with_name("release.json").read_text())
STORE = Store()
JOBS = Path("/srv/log/worker-requests.log")  # only a worker has it


class Handler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        request = self.rfile.readline().decode().split()
        if not request:
            return
        while self.rfile.readline().strip():
            pass
        status, answer = "200 OK", {"release": RELEASE["version"]}
        try:
            STORE.sql(RELEASE["query"])
            if request[0] == "POST":
                answer["schema"] = STORE.write_note(request[1].removeprefix("/notes/"), RELEASE["version"])
        except Exception as error:
            status, answer = "503 Service Unavailable", {"error": str(error)}
        body = json.dumps(answer)
        self.wfile.write(f"HTTP/1.0 {status}\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


class Worker(socketserver.TCPServer):
    def service_actions(self) -> None:
        entry = {"token": os.urandom(8).hex(), "release": RELEASE["version"]}
        try:
            entry["schema"] = STORE.write_note(entry["token"], RELEASE["version"])
        except Exception as error:
            entry["error"] = str(error)
        with JOBS.open("a") as log:
            log.write(json.dumps(entry) + "\n")


for name in RELEASE["opens"]:
    Path(name).open("a").close()
socketserver.TCPServer.allow_reuse_address = True
(Worker if JOBS.exists() else socketserver.TCPServer)(("0.0.0.0", 8080), Handler).serve_forever(1)
