"""Hosts under systemd-nspawn, on the kit's switch in this process's own network."""

import subprocess
import threading
from pathlib import Path
from typing import Any

from testkit import SYSTEMD_HOST, eventually, kit

NET = "10.94.0"
REBOOTED = 133


def shell(command: str | list[str], **options: Any) -> str:
    argv = ["bash", "-eo", "pipefail", "-c", command] if isinstance(command, str) else command
    done = subprocess.run(argv, text=True, capture_output=True, timeout=1200, **{"input": "", **options})
    assert done.returncode == 0, f"{command} ended with {done.returncode}:\n{done.stdout}{done.stderr}"
    return done.stdout.strip()


class Host:
    # The root file system in the cache, and what systemd-nspawn gets besides the usual.
    BASE = "base"
    OPTIONS: list[str] = []
    ENVIRONMENT: list[str] = []
    # Overlays cannot be stacked on the overlay that is the root.
    ON_DISK = ["/opt", "/var/lib/lockkeeper", "/var/lib/containers"]

    def __init__(self, cache: Path, run: Path, name: str, number: int) -> None:
        self.name, self.address, self.boots = name, f"{NET}.{number}", 0
        self.home, self.disk = run / name, run / name / "disk"
        for path in self.ON_DISK:
            (self.home / path[1:]).mkdir(parents=True)
        shell(f"""
            {SYSTEMD_HOST} make {self.home} {cache}/{self.BASE}
            ip netns add {name}
            {kit()} plug {name} {self.address} /run/netns/{name}
            cd {self.disk}/etc
            rm -f systemd/system/*.wants/{{haproxy,nginx,postgresql,podman,apt-,dpkg-,e2scrub,fstrim}}*
            echo 127.0.0.1 localhost {name} >hosts; : >apt/sources.list
            cp {run}/key.pub ssh/admin; echo AuthorizedKeysFile /etc/ssh/admin >ssh/sshd_config.d/keys.conf
            echo {self.address} $(cat ssh/ssh_host_ed25519_key.pub) >>{run}/known_hosts
            printf 'Host {name}\\n HostName {self.address}\\n' >>{run}/ssh_config""")
        binds = [f"--bind={self.home}{path}:{path}" for path in self.ON_DISK]
        binds += [f"--bind-ro={cache}/wheels:/mnt/wheels", f"--bind-ro={cache}/downloads:/mnt/downloads", f"--bind={run}/shared:/mnt/shared"]
        self.options = [f"--network-namespace-path=/run/netns/{name}", "--capability=CAP_NET_ADMIN", *binds, *self.OPTIONS]
        self.ended = threading.Event()
        self.power_on()

    def power_on(self) -> None:
        self.boot()
        self.thread = threading.Thread(target=self.reboot_when_asked, daemon=True)
        self.thread.start()

    def boot(self) -> None:
        self.boots += 1
        command = ["env", *self.ENVIRONMENT, kit(), "tied", str(SYSTEMD_HOST), "boot", str(self.home), *self.options]
        self.process = subprocess.Popen(command, start_new_session=True)

    def reboot_when_asked(self) -> None:
        # The pause is longer than an agent may otherwise be silent.
        while self.process.wait() == REBOOTED and not self.ended.wait(12):
            self.boot()

    def init(self) -> str:
        return shell(["pgrep", "-P", str(self.process.pid), "-x", "systemd"])

    def entrance(self) -> str:
        """Enters it from this machine, also after a reboot."""
        return f"nsenter -t $(pgrep -P $(cat {self.home}/nspawn) -x systemd) -a env -i HOME=/root PATH=/srv/bin:/usr/local/bin:/usr/sbin:/usr/bin"

    def run(self, command: str, text: str = "") -> str:
        enter = ["nsenter", "-t", self.init(), "-a", "env", "-i", "PATH=/usr/local/bin:/usr/sbin:/usr/bin"]
        return shell([*enter, "bash", "-eo", "pipefail", "-c", f"export HOME=~; {command}"], input=text)

    def wait(self, command: str) -> str:
        return eventually(lambda: self.run(command))

    def write(self, path: str, text: str, mode: str = "644") -> None:
        self.run(f"install -D -m {mode} /dev/stdin {path}", text)

    def end(self) -> None:
        self.ended.set()
        shell([str(SYSTEMD_HOST), "end", str(self.home)])
        self.thread.join()
