"""Hosts whose own docker.service is a real daemon, images that behave like the official ones, and Compose projects."""

import hashlib
import json
import os
import shutil
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

from testkit import eventually

from .hosts import Host, shell
from .site import Site

IMAGES = Path(__file__).with_name("images")
STARTS = "/var/log/container-starts"
# It comes before runc in the daemon's PATH. `docker events` would miss what starts together with the daemon.
RUNC = f"""#!/bin/sh
for id; do :; done
case " $* " in *" start $id ")
  echo "$(date +%s.%N) $(grep -oP '"Image":"\\Ksha256:\\w+' /var/lib/docker/containers/$id/config.v2.json | head -1) $id" >>{STARTS} ;;
esac
exec /usr/sbin/runc "$@"
"""


def download(cache: Path, *images: str) -> None:
    for part in ["docker", *(f"image-{name}" for name in images)]:
        shell(["tests/scenarios/existing/prepare", str(cache), part])


class Start(NamedTuple):
    time: float
    image: str
    container: str


class DockerHost(Host):
    BASE = "docker"
    ON_DISK = ["/opt", "/var/lib/lockkeeper", "/var/lib/docker", "/var/lib/containerd"]
    # Version 1 of control groups would be read-only. With version 2 the containers' groups are below the host's, and are removed with it.
    ENVIRONMENT = ["SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1", "SYSTEMD_NSPAWN_API_VFS_WRITABLE=network"]
    OPTIONS = ["--system-call-filter=bpf @keyring"]

    def boot(self) -> None:
        if not self.boots:
            (self.disk / "usr/local/sbin/runc").write_text(RUNC)
            (self.disk / "usr/local/sbin/runc").chmod(0o755)
            (self.disk / STARTS[1:]).touch()
        self.reset_network()
        super().boot()

    def reset_network(self) -> None:
        """The network namespace outlives the host, but a real host's bridges and rules do not."""
        script = "nft flush ruleset; for bridge in $(ip -brief link show type bridge | cut -d' ' -f1); do ip link delete $bridge; done"
        shell(["nsenter", f"--net=/run/netns/{self.name}", "chroot", str(self.disk), "sh", "-ec", script])

    def power_off(self) -> None:
        shell(["kill", "-KILL", self.init()])
        self.thread.join()
        self.reset_network()


def wait_for_boot(host: Host, boots: int) -> None:
    def booted() -> None:
        # The shutdown stops all processes for a moment. An nsenter stops with its command, and then keeps the host from ending.
        shell(f"pkill -CONT -P {os.getpid()} -x nsenter || true")
        assert host.boots == boots and host.run("systemctl is-system-running || true") in {"running", "degraded"}

    eventually(booted)


def starts(host: Host) -> list[Start]:
    """Of every container since the host was made."""
    lines = [line.split() for line in (host.disk / STARTS[1:]).read_text().splitlines()]
    return [Start(float(time), image, container) for time, image, container in lines]


def pull(site: Site, hosts: list[Host], name: str, tag: str, release: Path | None = None) -> str:
    """Gives the hosts the same localhost/NAME:TAG, and returns its id. The first host builds it, unless the cache has it."""
    image, sources = f"localhost/{name}:{tag}", sorted((IMAGES / name).iterdir())
    digest = hashlib.sha256(b"".join(file.read_bytes() for file in sources)).hexdigest()[:12]
    archive = site.cache / f"downloads/images/{name}-{tag}-{digest}.tar"
    for host in hosts:
        host.run("systemctl start docker || { journalctl --unit docker --lines 20; false; }")
    if not archive.exists():
        with tempfile.TemporaryDirectory(dir=site.shared) as work:
            for file, copy in [*((file, file.name) for file in sources), (archive.with_name(f"{name}.tar"), "root.tar"), (release, "release")]:
                if file:
                    shutil.copy(file, Path(work, copy))
            hosts[0].run(f"""cd /mnt/shared/{Path(work).name}; docker build --build-arg VERSION={tag} --tag {image} .
                docker save --output image.tar {image}; docker rmi {image}""")
            Path(work, "image.tar").rename(archive)
    for host in hosts:
        host.run(f"docker load --input /mnt/downloads/images/{archive.name}")
    return hosts[0].run(f"docker inspect --format '{{{{.Id}}}}' {image}")


class Project:
    """A Compose project in /opt/NAME. `files` gives the text of its files for a version of the application."""

    def __init__(self, host: Host, name: str, files: Callable[[str], dict[str, str]], version: str) -> None:
        self.host, self.name, self.directory, self.files = host, name, f"/opt/{name}", files
        for file, text in files(version).items():
            host.write(f"{self.directory}/{file}", text, "640")
        host.run(f"chgrp -R docker {self.directory}")
        self.compose("up --detach --wait")
        self.first_listing, self.first_volumes = self.listing(), self.volumes()

    def command(self, arguments: str) -> str:
        return f"cd {self.directory}; docker compose {arguments}"

    def compose(self, arguments: str, text: str = "") -> str:
        return self.host.run(self.command(arguments), text)

    def listing(self) -> str:
        return self.host.run(f"find {self.directory} -printf '%p %y %u %g %m\\n' | sort")

    def containers(self) -> dict[str, dict[str, Any]]:
        """By service."""
        found = json.loads(self.host.run(f"docker inspect $({self.command('ps --all --quiet')})"))
        services = {container["Config"]["Labels"]["com.docker.compose.service"]: container for container in found}
        assert len(services) == len(found), [container["Name"] for container in found]
        return services

    def volumes(self) -> set[tuple[str, str, str]]:
        return {(service, mount["Destination"], mount["Source"]) for service, one in self.containers().items() for mount in one["Mounts"]}

    def verify(self, version: str) -> None:
        """It is as if its administrator had changed the tag, and typed `docker compose up`."""
        assert self.listing() == self.first_listing, self.listing()
        for file, text in self.files(version).items():
            found = (self.host.home / self.directory[1:] / file).read_bytes().decode()
            assert found == text, f"{file} on {self.host.name}:\n{found}"
        left = self.host.run("docker ps --all --filter label=com.docker.compose.oneoff=True --format '{{.Names}}'")
        assert not left, f"one-off containers are left on {self.host.name}: {left}"
        before = self.containers()
        running = self.host.run("docker ps --quiet --no-trunc").split()
        assert set(running) == {container["Id"] for container in before.values()}, self.host.run("docker ps --all")
        policies = {service: container["HostConfig"]["RestartPolicy"]["Name"] for service, container in before.items()}
        services = json.loads(self.compose("config --format json"))["services"]
        assert policies == {service: settings["restart"] for service, settings in services.items()}, policies
        assert self.volumes() == self.first_volumes, self.volumes() ^ self.first_volumes
        output = self.compose("up --detach 2>&1")
        assert [one["Id"] for _, one in sorted(self.containers().items())] == [one["Id"] for _, one in sorted(before.items())], output
