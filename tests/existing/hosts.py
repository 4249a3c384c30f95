"""Hosts under systemd-nspawn, on a bridge in this process's own network."""

import contextlib
import os
import subprocess
import threading
import time
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Any

NET = "10.94.0"
REBOOTED = 133
CGROUPS = [tree for tree in map(Path, ["/sys/fs/cgroup/systemd", "/sys/fs/cgroup/unified", "/sys/fs/cgroup"]) if (tree / "cgroup.procs").exists()]
# Overlays cannot be stacked on the overlay that is the root.
ON_DISK = ["/opt", "/var/lib/lockkeeper", "/var/lib/containers"]


def shell(command: str | list[str], **options: Any) -> str:
    argv = ["bash", "-eo", "pipefail", "-c", command] if isinstance(command, str) else command
    done = subprocess.run(argv, text=True, capture_output=True, timeout=1200, **{"input": "", **options})
    assert done.returncode == 0, f"{command} ended with {done.returncode}:\n{done.stdout}{done.stderr}"
    return done.stdout.strip()


def eventually(attempt: Callable[[], Any], seconds: int = 180) -> Any:
    deadline = time.monotonic() + seconds
    while True:
        try:
            return attempt()
        except (AssertionError, OSError):
            if time.monotonic() > deadline:
                raise
            time.sleep(0.3)


class Host:
    def __init__(self, cache: Path, run: Path, name: str, number: int) -> None:
        self.name, self.address, self.boots = name, f"{NET}.{number}", 0
        self.home, self.disk = run / name, run / name / "disk"
        self.groups = [tree / f"lk-existing-{os.getpid()}-{name}" for tree in CGROUPS]
        for part in ["upper", "scratch", "disk", *(path[1:] for path in ON_DISK)]:
            (self.home / part).mkdir(parents=True)
        shell(f"""
            mount -t overlay overlay -o lowerdir={cache}/base,upperdir={self.home}/upper,workdir={self.home}/scratch {self.disk}
            ip netns add {name}
            ip link add to-{name} master bridge0 up type veth peer eth0 netns {name}
            ip -n {name} address add {self.address}/24 dev eth0
            ip -n {name} link set eth0 up; ip -n {name} link set lo up
            cd {self.disk}/etc
            rm -f systemd/system/*.wants/{{haproxy,nginx,postgresql,podman,apt-,dpkg-,e2scrub,fstrim}}*
            echo {name} >hostname; echo {uuid.uuid4().hex} >machine-id; echo 127.0.0.1 localhost {name} >hosts; : >apt/sources.list
            cp {run}/key.pub ssh/admin; echo AuthorizedKeysFile /etc/ssh/admin >ssh/sshd_config.d/keys.conf
            echo {self.address} $(cat ssh/ssh_host_ed25519_key.pub) >>{run}/known_hosts
            printf 'Host {name}\\n HostName {self.address}\\n' >>{run}/ssh_config""")
        enter = "".join(f"mkdir -p {group}/$$; echo $$ >{group}/$$/cgroup.procs; " for group in self.groups)
        binds = " ".join(f"--bind={self.home}{path}:{path}" for path in ON_DISK)
        self.command = (
            f"{enter}exec systemd-nspawn -q -D {self.disk} -M lke-{os.getpid()}-{name} --hostname={name} --boot --register=no --keep-unit "
            f"--network-namespace-path=/run/netns/{name} --bind-ro={cache}/wheels:/mnt/wheels --bind={run}/shared:/mnt/shared {binds} "
            f"--capability=CAP_NET_ADMIN >>{self.home}/console 2>&1 </dev/null"
        )
        self.boot()
        self.thread = threading.Thread(target=self.reboot_when_asked, daemon=True)
        self.thread.start()

    def boot(self) -> None:
        self.boots += 1
        self.process = subprocess.Popen(["bash", "-c", self.command], start_new_session=True)

    def reboot_when_asked(self) -> None:
        while self.process.wait() == REBOOTED:
            # Longer than an agent may otherwise be silent.
            time.sleep(12)
            self.boot()

    def init(self) -> str:
        return shell(["pgrep", "-P", str(self.process.pid), "-x", "systemd"])

    def run(self, command: str, text: str = "") -> str:
        enter = ["nsenter", "-t", self.init(), "-a", "env", "-i", "PATH=/usr/local/bin:/usr/sbin:/usr/bin"]
        return shell([*enter, "bash", "-eo", "pipefail", "-c", f"export HOME=~; {command}"], input=text)

    def wait(self, command: str) -> str:
        return eventually(lambda: self.run(command))

    def write(self, path: str, text: str, mode: str = "644") -> None:
        self.run(f"install -D -m {mode} /dev/stdin {path}", text)

    def end(self) -> None:
        while self.thread.is_alive():
            with contextlib.suppress(AssertionError, ProcessLookupError):
                os.kill(int(self.init()), 9)
            self.thread.join(1)
        shell(f"umount -l {self.disk}")
        subprocess.run(["find", *self.groups, "-depth", "-type", "d", "-delete"], check=False)
