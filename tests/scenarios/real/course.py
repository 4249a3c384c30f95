"""The commands that are typed on every product, what must hold after each, and the row of the table."""

import json
import shlex
import time
from pathlib import PurePath
from typing import Any

from existing.site import ROLLBACK, Users, toml
from testkit import eventually

from . import truth
from .product import Product

COLUMNS = ["product", "versions", "commands", "answers", "lines edited", "scripts", "failed requests: upgrade", "rollback", "broken upgrade"]
COLUMNS += ["upgrade again", "lost writes", "lost files"]


def is_script(value: Any) -> bool:
    """Whether a typed command needs a shell, or holds a program of several lines."""
    words = [word for word in value if isinstance(word, str)] if isinstance(value, list) else []
    return any(PurePath(word).name in {"sh", "bash"} or "\n" in word for word in words)


def keep_writing(users: Users) -> None:
    """Returns once the site has acknowledged some more writes."""
    wanted = len(users.acknowledged) + 5

    def enough() -> None:
        assert len(users.acknowledged) >= wanted, f"writes fail: {users.failed[-10:]}"

    eventually(enough)


class Course:
    def __init__(self, product: Product) -> None:
        self.product, self.site = product, product.site
        self.answers: dict[str, Any] = {}
        self.edits: dict[str, Any] = {}
        self.acknowledged: set[str] = set()
        # Writes that the rollback has said it would lose: their rows, and their files.
        self.announced: dict[str, set[str]] = {"writes": set(), "files": set()}
        self.lost: dict[str, set[str]] = {}
        self.failed: list[str] = []

    def run(self, discover_only: bool) -> None:
        product = self.product
        product.install()
        self.serves(product.OLD)
        with product.users() as users:
            keep_writing(users)
        self.count(users)
        print(f"{product.name} {product.OLD} is installed, and stores writes")
        self.discover()
        print(f"answers: {self.answers}, lines edited: {self.edits}")
        if discover_only:
            return
        # However often discover ran, a terminal asks all its questions in one run.
        self.site.typed = 1
        for command in [*product.preparation(), "lockkeeper setup hosts.toml --yes"]:
            self.site.type(command)
        commands = self.site.typed + 1
        self.old_schema = self.site.sql(product.SCHEMA)
        with product.users() as users:
            keep_writing(users)
            for phase in [self.upgrade, self.rollback, self.broken, self.upgrade]:
                version = product.NEW if phase == self.upgrade else product.OLD
                failed, stored = len(users.failed), len(users.acknowledged)
                phase(users)
                self.serves(version)
                assert (self.site.sql(product.SCHEMA) == self.old_schema) == (version == product.OLD), "the schema is the other version's"
                keep_writing(users)
                failed, stored = len(users.failed) - failed, len(users.acknowledged) - stored
                self.failed.append(f"{failed} of {failed + stored}")
                print(f"{phase.__name__}: {self.failed[-1]} requests failed", *dict.fromkeys(users.failed[len(users.failed) - failed :]), sep="; ")
                self.count(users)
                product.verify(version)
        self.print_row(commands)

    def serves(self, version: str) -> None:
        running = [eventually(lambda member=member: self.product.running(member), 600) for member in self.product.members]
        assert running == [version] * len(running), running

    def ask(self, directory: str, options: str = "") -> dict[str, Any]:
        hosts = " ".join(host.name for host in self.site.hosts)
        command = f"lockkeeper discover {hosts} --unit {self.product.UNIT} --json --force {options}"
        found: dict[str, Any] = json.loads(self.site.type(f"mkdir -p {directory}; cd {directory}; {command}", 0, 2))
        return found

    def discover(self) -> None:
        product = self.product
        right = truth.of_hosts(self.site, product.members) | truth.of_accounts(product.members[0], product.UNIT) | product.truth()
        faults = [f"without product files: {fault}" for fault in truth.faults(self.ask("../plain", "--no-products")["values"], right)]
        found = self.ask("../questions")
        faults += [f"with product files: {fault}" for fault in truth.faults(found["values"], right)]
        if faults:
            print((self.site.run / "questions/cluster.toml").read_text(), *found["notes"], sep="\n")
        assert not faults, "\n".join(["", *faults])
        assert bool(found["products"]) == product.RECOGNISED, found["products"]

        self.edits = product.edits()
        if product.HOLD:
            self.edits |= {key.removesuffix("kind") + "hold": "30s" for key in right if key.startswith("balancers.") and key.endswith(".kind")}
        # An answer may lead to further questions.
        while True:
            for value in (value for value in found["values"] if value["missing"]):
                assert value["key"] not in self.answers, f"asked again: {value}"
                self.answers[value["key"]] = self.answer(value, right | product.answers())
            typed = self.edits | self.answers
            found = self.ask(".", " ".join(f"--answer {shlex.quote(f'{key}={toml(value)}')}" for key, value in typed.items()))
            if not any(value["missing"] for value in found["values"]):
                return

    @staticmethod
    def answer(question: dict[str, Any], known: dict[str, Any]) -> Any:
        assert question["key"] in known, f"the product has no answer to {question}"
        right = known[question["key"]]
        if truth.agrees(right, proposed := truth.parsed(question)):
            return proposed
        assert isinstance(right, truth.OneOf) or not callable(right), f"the product has no answer to {question}"
        return right.values[0] if isinstance(right, truth.OneOf) else right

    def upgrade(self, _: Users) -> None:
        ending = json.loads(self.site.type(f"lockkeeper upgrade --to {self.product.NEW} --yes --json"))
        assert (ending["result"], ending["users"]) == ("completed", "served"), ending

    def rollback(self, users: Users) -> None:
        preview = json.loads(self.site.type("lockkeeper rollback --dry-run --json"))
        self.site.type(ROLLBACK)
        backup, restored = min(backup["taken"] for backup in preview["backups"].values()) / 1000, time.time()
        since = {name for name, (sent, answered) in users.times.copy().items() if answered > backup and sent < restored}
        if preview["loses_data"] and not preview["only_files"]:
            self.announced["writes"] = since
        if any(files.get("set_aside") for files in preview["files"].values()):
            self.announced["files"] = since

    def broken(self, _: Users) -> None:
        self.product.obstruct()
        # A trial would find the obstacle beforehand.
        ending = json.loads(self.site.type(f"lockkeeper upgrade --to {self.product.NEW} --yes --json --no-trial", 4))
        assert (ending["result"], ending["users"], ending["failure"]["code"]) == ("rolled-back", "served", "step-failed"), ending
        self.product.clear()

    def count(self, users: Users) -> None:
        # The client goes on, so its list is read first.
        self.acknowledged |= users.acknowledged.copy()
        for kind, kept in {"writes": self.product.rows(), "files": self.product.files()}.items():
            if kept is not None:
                self.lost[kind] = self.acknowledged - set(kept)
                silently = self.lost[kind] - self.announced[kind]
                assert not silently, f"{len(silently)} of {len(self.acknowledged)} acknowledged {kind} are lost, such as {min(silently)}"

    def print_row(self, commands: int) -> None:
        def loss(kind: str) -> str:
            if kind not in self.lost:
                return "has none"
            announced = len(self.lost[kind] & self.announced[kind])
            return f"{len(self.lost[kind]) - announced} of {len(self.acknowledged)}" + f", and {announced} announced by rollback" * bool(announced)

        product, typed = self.product, [*self.answers.values(), *self.edits.values()]
        row = [product.name, f"{product.OLD} to {product.NEW}", commands, len(self.answers), len(self.edits), sum(map(is_script, typed))]
        for cells in [COLUMNS, [*row, *self.failed, loss("writes"), loss("files")]]:
            print("|", " | ".join(map(str, cells)), "|")
