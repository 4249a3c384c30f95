"""A site, its administrator, and its users."""

import http.client
import json
import os
import re
import shlex
import shutil
import subprocess
import threading
import time
import uuid
from pathlib import Path
from typing import Any

from testkit import kit

from .hosts import NET, Host, shell

PASSWORD = "of-the-application"
ROLLBACK = "lockkeeper rollback --reason test --yes --follow"


def serve(members: list[Host], version: str, path: str = "/") -> None:
    assert [member.wait(f"curl -sf 127.0.0.1:5000{path}") for member in members] == [version] * len(members)


def toml(value: Any) -> str:
    if isinstance(value, dict):
        return "{ " + ", ".join(f"{json.dumps(key)} = {toml(item)}" for key, item in value.items()) + " }"
    return f"[{', '.join(map(toml, value))}]" if isinstance(value, list) else json.dumps(value)


class Site:
    def __init__(self, cache: Path, run: Path) -> None:
        self.cache, self.run, self.desk, self.shared = cache, run, run / "desk", run / "shared"
        self.hosts: list[Host] = []
        self.typed = self.edited = 0
        # The host on which commands are typed, if not at the desk. The command that takes SQL, if not the server's own client.
        self.seat: Host | None = None
        self.client = ""
        shell(f"""
            mkdir -p /run/netns {self.desk} {self.shared} {run}/bin {cache}/wheels {cache}/downloads; mount -t tmpfs tmpfs /run/netns
            {kit()} switch {NET}.1
            ssh-keygen -q -t ed25519 -N '' -f {run}/key
            strip -o {run}/bin/lockkeeper "$LOCKKEEPER_BIN" """)
        (run / "ssh_config").write_text(f"User root\nIdentityFile {run}/key\nUserKnownHostsFile {run}/known_hosts\n")
        (run / "bin/ssh").write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F {run}/ssh_config "$@"\n')
        (run / "bin/ssh").chmod(0o755)
        self.environment = {"HOME": str(self.desk), "PATH": f"{run}/bin:/usr/sbin:/usr/bin"}

    def entrance(self) -> str:
        return f"nsenter -t {os.getpid()} -n -m env -i -C {self.desk} HOME={self.desk} PATH={self.environment['PATH']} bash"

    def sit_at(self, host: Host) -> None:
        """From now on commands are typed on this host, as root in /srv/desk. It has no sshd."""
        self.seat, self.desk = host, host.disk / "srv/desk"
        shell(f"mkdir {self.desk}; install -D -t {host.disk}/srv/bin {self.run}/bin/lockkeeper")
        host.run("systemctl disable --now ssh")

    def boot(self, *names: str, kind: type[Host] = Host) -> list[Host]:
        for name in names:
            self.hosts.append(kind(self.cache, self.run, name, 11 + len(self.hosts)))
        for host in self.hosts:
            host.wait("systemctl is-active ssh")
        return self.hosts

    def postgres(self, host: Host, name: str, options: str = "") -> str:
        """Admits only the application, and returns its URL. The options are those of CREATE DATABASE."""
        self.engine, self.server, self.database = "postgres", host, name
        host.run(f"""cd /etc/postgresql/*/main
            printf '%s\\n' "listen_addresses = '*'" 'port = 5432' >>postgresql.conf
            echo host {name} {name} {NET}.0/24 scram-sha-256 >>pg_hba.conf
            systemctl enable --now postgresql""")
        host.wait("pg_isready")
        host.run("runuser -u postgres psql", f"create role {name} login password '{PASSWORD}'; create database {name} owner {name} {options};")
        return f"postgresql://{name}:{PASSWORD}@{host.address}/{name}"

    def mariadb(self, host: Host, name: str, options: str = "character set utf8mb4") -> None:
        """The same on a host that has got the package mariadb-server. The login is `name` with PASSWORD."""
        self.engine, self.server, self.database = "mariadb", host, name
        host.write("/etc/mysql/mariadb.conf.d/90-site.cnf", "[mysqld]\nbind-address = 0.0.0.0\n")
        host.run("systemctl enable mariadb; systemctl restart mariadb")
        account = f"{name}@'{NET}.%'"
        host.run("mariadb", f"create database {name} {options}; create user {account} identified by '{PASSWORD}'; grant all on {name}.* to {account}")

    def sql(self, query: str) -> list[str]:
        client = "mariadb --batch --skip-column-names" if self.engine == "mariadb" else "runuser -u postgres -- psql -At -v ON_ERROR_STOP=1"
        return self.server.run(f"{self.client or client} {self.database}", query).splitlines()

    def nginx(self, host: Host, members: list[Host], port: int = 5000) -> None:
        servers = "".join(f"    server {member.address}:{port};\n" for member in members)
        # It must not hide a failed request by trying the next server.
        location = "location / { proxy_pass http://app; proxy_set_header Host $host; proxy_next_upstream off; }"
        host.write("/etc/nginx/conf.d/app.conf", f"upstream app {{\n{servers}}}\nserver {{ listen 80; {location} }}\n")
        host.run("rm /etc/nginx/sites-enabled/default; systemctl enable --now nginx")

    def haproxy(self, host: Host, members: list[Host], port: int, *checks: str) -> None:
        """Adds the backend `app` to Debian's configuration. `checks` are its lines that say how servers are checked."""
        lines = ["frontend web", "bind :80", "default_backend app", "backend app", *checks]
        lines += [f"server {member.name} {member.address}:{port} check" for member in members]
        host.run("cat >>/etc/haproxy/haproxy.cfg; systemctl enable haproxy; systemctl restart haproxy", "\n".join(lines) + "\n")

    def type(self, command: str, *statuses: int) -> str:
        """What it printed: with --json only its standard output."""
        began, self.typed = time.monotonic(), self.typed + 1
        line = f"{self.seat.entrance()} env -C /srv/desk bash -c {shlex.quote(command)}" if self.seat else command
        done = subprocess.run(["bash", "-c", line], cwd=self.desk, env=self.environment, input="", text=True, capture_output=True, timeout=1500)
        print(f"$ {command[:120]}: status {done.returncode}, {time.monotonic() - began:.0f} s")
        with (self.run / "typed").open("a") as log:
            log.write(f"$ {command}\n{done.stderr}{done.stdout}")
        assert done.returncode in (statuses or [0]), done.stderr + done.stdout
        assert PASSWORD not in done.stdout + done.stderr
        return done.stdout if "--json" in command else done.stderr + done.stdout

    def edit(self, pattern: str, new: str) -> None:
        file = self.desk / "cluster.toml"
        text, count = re.subn(pattern, new, file.read_text(), flags=re.MULTILINE)
        assert count == 1, f"{pattern} in\n{text}"
        file.write_text(text)
        self.edited += 1

    def halt_on_failure(self) -> None:
        self.edit('^on_failure = "rollback"', 'on_failure = "halt"')

    def discover(self, unit: str, answers: dict[str, Any], options: str = "--no-products") -> list[str]:
        """Without product files. Fills in exactly the keys of `answers`, confirms the other guesses, and returns the commands that come next."""
        listing = "find /etc /opt /srv /usr/local /var/lib/dpkg /var/cache/apt -name __pycache__ -prune -o -type f -printf '%p %C@\\n' | md5sum"
        before = [host.run(listing) for host in self.hosts]
        names = " ".join(host.name for host in self.hosts)
        found = json.loads(self.type(f"lockkeeper discover {names} --unit {unit} {options} --json", *([2] if answers else [0, 2])))
        assert before == [host.run(listing) for host in self.hosts]
        missing = [value for value in found["values"] if value["missing"]]
        assert {value["key"] for value in missing if value.get("basis") != "guessed" or value["key"] in answers} == set(answers), missing
        for value in missing:
            key = value["key"].rsplit(".", 1)[1]
            right = toml(answers[value["key"]]) if value["key"] in answers else value["value"]
            self.edit("^" + re.escape(f"# {key} = {value['value']}"), f"{key} = {right}".replace("\\", r"\\"))
        password = (self.desk / "database.password").read_text().strip()
        assert password not in str(found)
        for file in self.desk.glob("[!.]*"):
            assert PASSWORD not in file.read_text() and (password not in file.read_text() or file.stat().st_mode & 0o777 == 0o600), file
        # setup asks before it prepares a balancer or edits pg_hba.conf.
        holds = any(value["key"].endswith(".hold") and value.get("basis") == "chosen" for value in found["values"])
        asks = holds or any(command.startswith("# add to the end of pg_hba.conf") for command in found["next"])
        return [f"{command} --yes" if asks and command.startswith("lockkeeper setup") else command for command in found["next"]]


class Users:
    """Writes five times a second, on a new connection each time, and never retries."""

    PAUSE, STORED = 0.2, "200"
    patience = 60.0

    def __init__(self, balancer: Host, path: str = "/") -> None:
        self.address, self.path, self.over = balancer.address, path, threading.Event()
        self.acknowledged: set[str] = set()
        # When each of those was sent and answered.
        self.times: dict[str, tuple[float, float]] = {}
        self.failed: list[str] = []
        self.thread = threading.Thread(target=self.write)

    def send(self, connection: http.client.HTTPConnection, name: str) -> str:
        connection.request("POST", self.path, json.dumps({"name": name}), {"Content-Type": "application/json"})
        return str(connection.getresponse().status)

    def write(self) -> None:
        while not self.over.wait(self.PAUSE):
            name, sent, connection = uuid.uuid4().hex, time.time(), http.client.HTTPConnection(self.address, timeout=self.patience)
            try:
                status = self.send(connection, name)
            except (OSError, http.client.HTTPException) as error:
                status = repr(error)
            connection.close()
            if status == self.STORED:
                self.times[name] = (sent, time.time())
                self.acknowledged.add(name)
            else:
                self.failed.append(status)

    def __enter__(self) -> "Users":
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.over.set()
        self.thread.join()

    def kept(self, stored: list[str]) -> None:
        lost = self.acknowledged - set(stored)
        print(f"{len(self.acknowledged)} writes acknowledged, {len(lost)} lost, {len(self.failed)} requests failed")
        assert self.acknowledged and not lost
