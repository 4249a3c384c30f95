"""The hosts of a site, as namespaces on one bridge, and commands on them."""

import os
import shlex
import socket
import subprocess
import sys
import time
import uuid
from pathlib import Path

from testkit import HarnessError, kit, wait_for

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
        self.pid: int | None = None  # of the process that holds its namespaces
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

    def start(self, log: str, *command: str | Path) -> subprocess.Popen[bytes]:
        with (self.logs / f"{self.name}-{log}.log").open("a") as file:
            return subprocess.Popen([*self.enter, *command], stdin=subprocess.DEVNULL, stdout=file, stderr=file)

    def write(self, name: str, text: str, mode: int = 0o644) -> Path:
        path = self.files / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(mode)
        return path


def start_isolated(site: Path, module: str, *arguments: str | Path) -> subprocess.Popen[bytes]:
    """Runs a module with a network and processes of its own."""
    # If this process dies, so does unshare, and with it the site. The shell is process 1 there, and collects orphans.
    command = ["setpriv", "--pdeathsig=KILL", "unshare", "--net", "--ipc", "--pid", "--kill-child", "--mount-proc"]
    command += ["bash", "-c", '"$@"; exit', "site", sys.executable, "-m", module, *map(str, arguments)]
    environment = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LANG": "C.UTF-8"}
    environment |= {name: os.environ[name] for name in ("PYTHONPATH", "LOCKKEEPER_CACHE", "LOCKKEEPER_SLOWNESS") if name in os.environ}
    environment["LOCKKEEPER_KIT"] = kit()
    with (site / "harness.log").open("w") as log:
        return subprocess.Popen(command, stdout=log, stderr=log, env=environment, cwd="/", umask=0o022, start_new_session=True)


def make_server(site: Path, address: str = BALANCER) -> Host:
    server = Host(site, "server")
    # A fixed hardware address: a bridge otherwise changes it when a host is added.
    server.run("sh", "-ec", f"""
        mount -t tmpfs tmpfs /dev/shm
        ip link set lo up
        ip link add site address 02:00:00:00:00:01 up type bridge
        ip address add {address}/24 dev site
        ip address add {DATABASE}/32 dev site""")
    return server


def make_host(server: Host, name: str, address: str) -> Host:
    """A host with its own network, processes, name and /run. It sees its `files` as /srv."""
    host = Host(server.files.parent, name)
    host.write("machine-id", uuid.uuid4().hex + "\n")
    # With SIGCHLD ignored, process 1 leaves no zombies.
    boot = f"""
        mount --bind "$0" /srv
        mount -t tmpfs -o mode=755 tmpfs /run
        [ ! -e /etc/machine-id ] || mount --bind /srv/machine-id /etc/machine-id
        hostname {name}
        touch /srv/booted
        exec env --ignore-signal=CHLD sleep infinity"""
    pid = host.pid = host.start("boot", "unshare", "--net", "--uts", "--pid", "--fork", "--mount-proc", "sh", "-ec", boot, host.files).pid
    wait_for(f"host {name}", (host.files / "booted").exists, 0.05)
    host.enter = ["nsenter", f"--target={pid}", "--net", "--uts", "--mount", f"--pid=/proc/{pid}/ns/pid_for_children"]
    server.run("sh", "-ec", f"ip link add to-{name} type veth peer name eth0 netns {pid}; ip link set to-{name} master site up")
    host.run("sh", "-ec", f"ip link set lo up; ip address add {address}/24 dev eth0; ip link set eth0 up")
    return host
