"""Products that run with Docker Compose, and the phases that they go through."""

import contextlib
import json
import math
import time
from abc import abstractmethod
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from existing import docker
from existing.docker import DockerHost, Project
from existing.hosts import Host
from testkit import eventually

from . import truth
from .course import Course
from .product import Product
from .traffic import Traffic


class Compose(Product):
    UNIT = ""
    # The name of the application's project, service and image.
    APPLICATION: str

    # Set by `install`: the projects of all hosts, and the id of the application's image by version.
    projects: list[Project]
    images: dict[str, str]

    @abstractmethod
    def hold_migration(self) -> None:
        """Makes the next migration wait after it has changed the schema. The old release keeps working."""

    @abstractmethod
    def migrating(self) -> Host:
        """The member whose migration waits there. It is asked again while it raises AssertionError."""

    def pruned(self) -> None:
        """Runs before a rollback, after the images that no container uses were removed."""

    @abstractmethod
    def clear_hold(self) -> None:
        """Also if nothing holds it."""

    def discover_arguments(self) -> str:
        return "" if self.site.seat else " ".join(host.name for host in self.site.hosts)

    def truth_of_project(self) -> dict[str, Any]:
        name = self.APPLICATION
        values = {"kind": "compose", "image": f"localhost/{name}", "project": name, "directory": f"/opt/{name}", "services": [name]}
        files = truth.OneOf([f"/opt/{name}/compose.yaml"], ["compose.yaml"])
        return {f"parameters.release.{key}": value for key, value in (values | {"files": files}).items()}

    def verify(self, version: str) -> None:
        for project in self.projects:
            project.verify(version)
            if project.host in self.members:
                assert project.containers()[self.APPLICATION]["Image"] == self.images[version], f"{project.host.name} runs another image"


class ComposeCourse(Course):
    product: Compose
    host_was_down = False

    def phases(self) -> dict[str, Callable[[], str]]:
        return super().phases() | {
            "daemon restarted": lambda: self.phase("daemon restarted", self.daemon_restarted),
            "reboot": lambda: self.phase("reboot", self.reboot),
            "member missed the upgrade": self.member_missed,
        }

    def roll_out(self, names: list[str]) -> None:
        assert self.commands == 3 and len(self.answers) <= 2, (self.commands, self.answers)
        self.members = self.product.members
        self.later_override_is_refused()
        super().roll_out(names)

    def play(self, name: str) -> str:
        # An upgrade that was disturbed may have completed.
        if name != "rollback" and self.site.sql(self.product.SCHEMA) != self.old_schema:
            super().play("rollback")
        # A rollback brings back what held the migration.
        self.product.clear_hold()
        self.host_was_down = name == "reboot"
        cell = super().play(name)
        self.host_was_down = False
        self.check_starts()
        return cell

    def later_override_is_refused(self) -> None:
        """Containers that are made anew would lose what it adds."""
        project, check = self.product.projects[0], f"lockkeeper check --to {self.product.NEW} --json"
        override = f"{project.directory}/compose.override.yaml"
        project.host.write(override, f"services: {{{self.product.APPLICATION}: {{environment: {{ADDED: later}}}}}}\n", "640")
        project.compose("up --detach --wait")
        assert override in self.site.type(check, 3)
        project.host.run(f"rm {override}")
        project.compose("up --detach --wait")
        eventually(lambda: self.site.type(check, 0, 2), 60)

    def judge(self, sent: Traffic) -> str:
        if not self.host_was_down:
            return super().judge(sent)
        cell = f"{len(sent.failures())} of {len(sent.requests)}"
        print(f"{cell} requests failed, since nginx was down too")
        self.acknowledged |= {request.name: request for request in sent.acknowledged()}
        self.count()
        return cell

    def print_errors(self, since: float) -> None:
        print(self.product.balancer.run("tail -n 20 /var/log/nginx/error.log"))
        for project in self.product.projects:
            print(project.compose(f"logs --since {since:.0f} --tail 20 2>&1"))

    def check_starts(self) -> None:
        """No container of the old image has started between the beginning of a migration and the end of its restore."""
        old = self.product.images[self.product.OLD]
        starts = [(member.name, start) for member in self.members for start in docker.starts(member) if start.image == old]
        assert starts, "not even the first start was recorded"
        for rollout in json.loads(self.site.type("lockkeeper history --json"))["rollouts"]:
            steps = [step for step in rollout["steps"] if step["action"] == "upgrade-database"]
            attempts = steps + [attempt for attempt in rollout["failed_attempts"] if attempt["step"] in {step["id"] for step in steps}]
            began = min((attempt["began"] for attempt in attempts if attempt["began"]), default=math.inf)
            restores = [step for step in rollout["steps"] if step["action"] == "restore-database"]
            # An abort restores nothing, because the migration has changed nothing.
            ends = [step["ended"] for step in restores if step["ended"]] or [attempt["ended"] or 0 for attempt in attempts]
            ended = math.inf if rollout["state"] == "completed" else max(ends, default=0)
            wrong = [(name, start) for name, start in starts if began < start.time * 1000 < ended]
            assert not wrong, f"the old image has started on the new schema of rollout {rollout['id']} ({began} to {ended}): {wrong}"

    def rollback(self) -> None:
        for host in self.site.hosts:
            host.run("docker image prune --all --force")
        self.product.pruned()
        super().rollback()

    def disturbed(self, upgrade: Callable[[], Any], fault: Callable[[Host], Any]) -> Any:
        """Lets the fault strike the member that migrates. Returns what `upgrade` returns."""
        # The site changes after the trial, which `upgrade` does not repeat.
        self.site.type(f"lockkeeper trial --to {self.product.NEW}")
        self.product.hold_migration()
        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(upgrade)
            member = eventually(lambda: None if running.done() else self.product.migrating(), 600)
            assert member, f"the migration was never held: {running.result()}"
            fault(member)
            return running.result()

    def daemon_restarted(self) -> str:
        product = self.product
        ending, _ = self.disturbed(
            lambda: self.upgrade_to(product.NEW, "completed", "rolled-back"), lambda member: member.run("systemctl restart docker")
        )
        return product.NEW if ending["result"] == "completed" else product.OLD

    def reboot(self) -> str:
        def upgrade() -> None:
            # It dies with its host.
            with contextlib.suppress(AssertionError):
                self.site.type(f"lockkeeper upgrade --to {self.product.NEW} --yes --json")

        def strike(member: Host) -> None:
            boots = member.boots
            member.run("systemctl --no-block reboot")
            docker.wait_for_boot(member, boots + 1)

        def ended() -> str:
            rollout = json.loads(self.site.type("lockkeeper status --json"))["rollout"]
            if rollout["state"] not in {"completed", "restored", "aborted"}:
                time.sleep(3)
                raise AssertionError(rollout)
            return str(rollout["state"])

        self.disturbed(upgrade, strike)
        state = eventually(ended, 300)
        return self.product.NEW if state == "completed" else self.product.OLD

    def member_missed(self) -> str:
        """It comes last, because the member stays excluded."""
        product = self.product
        *product.members, lost = self.members
        assert isinstance(lost, DockerHost)
        product.projects = [project for project in product.projects if project.host != lost]
        # Between rollouts, the administrator takes a lost member out of the balancer.
        product.balancer.run(f"lockkeeper nginx server app {lost.address}:80 --set maint")
        lost.power_off()
        before = docker.starts(lost)
        eventually(lambda: self.site.type(f"lockkeeper exclude {lost.name} --powered-off --reason test"), 60)

        def commands() -> None:
            self.upgrade_to(product.NEW, "completed", without=(lost.name,))
            lost.power_on()
            lost.wait("systemctl is-active ssh")
            time.sleep(15)
            # The boot guard may refuse this.
            lost.run("timeout 60 systemctl restart docker || true")
            time.sleep(15)
            started = [start for start in docker.starts(lost)[len(before) :] if start.image == product.images[product.OLD]]
            assert not started, f"the old image has started on {lost.name}: {started}"

        return self.phase("member missed the upgrade", commands, product.NEW)
