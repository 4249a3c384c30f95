"""The addresses of a site, its hosts from the kit, and logged commands on them."""

import os
import shlex
import socket
import subprocess
import sys
import time
from pathlib import Path

from testkit import HarnessError, kit

NETWORK = "10.77.0.0/24"
BALANCER = "10.77.0.10"
DATABASE = "10.77.0.20"
MEMBERS = {"n1": "10.77.0.11", "n2": "10.77.0.12"}
WORKER = {"w1": "10.77.0.13"}
WITNESS = "lb"  # nginx's host
AGENTS = MEMBERS | WORKER | {WITNESS: BALANCER}
BRIDGE = "10.77.0.1"  # if the balancer has a host of its own
OTHER = "10.77.0.99"

Done = subprocess.CompletedProcess[str]


def listens(address: str, port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((address, port)) == 0


def as_user(user: str) -> list[str]:
    return ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups"]


class Host:
    """Runs commands and logs them. Used directly, it is the host of the bridge, the database and the balancer."""

    def __init__(self, site: Path, name: str) -> None:
        self.name, self.logs, self.files = name, site / "logs", site / name
        self.enter: list[str] = []
        self.logs.mkdir(exist_ok=True)
        self.files.mkdir()

    def run(self, *command: str | Path, must: bool = True, log: str = "setup") -> Done:
        words, began = list(map(str, command)), time.time()
        done = subprocess.run(self.enter + words, stdin=subprocess.DEVNULL, capture_output=True, text=True, errors="replace", timeout=300)
        with (self.logs / f"{log}.log").open("a") as file:
            file.write(f"[{began:.1f}] {self.name}$ {shlex.join(words)}\n{done.stdout}{done.stderr}")
            file.write(f"[exit {done.returncode} after {time.time() - began:.1f} s]\n\n")
        if must and done.returncode:
            raise HarnessError(f"{shlex.join(words)} exited with {done.returncode}: {done.stderr[-400:]}")
        return done

    def start(self, log: str, *command: str | Path, errors: str = "") -> subprocess.Popen[bytes]:
        """An output that is parsed needs another log for `errors`, since libpq prints a server's notices there."""
        with (self.logs / f"{self.name}-{log}.log").open("a") as out, (self.logs / f"{self.name}-{errors or log}.log").open("a") as err:
            return subprocess.Popen([*self.enter, *command], stdin=subprocess.DEVNULL, stdout=out, stderr=err)

    def write(self, name: str, text: str, mode: int = 0o644) -> Path:
        path = self.files / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(mode)
        return path


class OwnHost(Host):
    """A host of the kit. It sees its `files` as /srv."""

    def __init__(self, server: Host, name: str, address: str) -> None:
        site = server.files.parent
        super().__init__(site, name)
        self.holder = subprocess.Popen([kit(), "host", name, address, site / "hosts"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        if not (pid := self.holder.stdout.readline()):
            raise HarnessError(f"host {name} does not start")
        self.pid = int(pid)
        self.enter = [kit(), "on", str(self.pid)]
        self.run("mount", "--bind", self.files, "/srv")


def start_isolated(site: Path, module: str, *arguments: str | Path) -> subprocess.Popen[bytes]:
    """Runs a module with a network and processes of its own. They end with this process."""
    command = [kit(), "isolated", "--processes", sys.executable, "-m", module, *arguments]
    environment = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LANG": "C.UTF-8"}
    environment |= {name: os.environ[name] for name in ("PYTHONPATH", "LOCKKEEPER_CACHE", "LOCKKEEPER_SLOWNESS") if name in os.environ}
    environment["LOCKKEEPER_KIT"] = kit()
    with (site / "harness.log").open("w") as log:
        return subprocess.Popen(command, stdout=log, stderr=log, env=environment, cwd="/", umask=0o022, start_new_session=True)


def make_server(site: Path, address: str = BALANCER) -> Host:
    server = Host(site, "server")
    server.run(kit(), "switch", address, DATABASE)
    return server
