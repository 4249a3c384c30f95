"""The commands that are typed on every product, what must hold after each, and the row of the table."""

import json
import shlex
from collections.abc import Callable
from functools import partial
from pathlib import PurePath
from typing import Any

from existing.removal import SETUP
from existing.site import ROLLBACK, toml
from testkit import eventually

from . import traffic, truth
from .faults import MIGRATION_FAILS, PAGE_FAILS, Cause, Fault
from .product import Product
from .traffic import EDITED, Request, Reviser, Traffic

# The exit status of `upgrade`, by its result.
STATUS = {"completed": 0, "rolled-back": 4}


def is_script(value: Any) -> bool:
    """Whether a typed command needs a shell, or holds a program of several lines."""
    words = [word for word in value if isinstance(word, str)] if isinstance(value, list) else []
    return any(PurePath(word).name in {"sh", "bash"} or "\n" in word for word in words)


class Course:
    def __init__(self, product: Product) -> None:
        self.product, self.site = product, product.site
        self.answers: dict[str, Any] = {}
        self.acknowledged: dict[str, Request] = {}
        # The writes that were edited, and those that were deleted and so have left `acknowledged`.
        self.edited: set[str] = set()
        self.deleted: set[str] = set()
        # By table, the rows for which the last rollback's preview had no place.
        self.named: dict[str, int | None] = {}
        # What the last rollback has said it would lose, "writes" or "files", and from when to when.
        self.announcement: tuple[set[str], float, float] = (set(), 0, 0)
        self.announced: dict[str, set[str]] = {"writes": set(), "files": set()}
        self.lost: dict[str, set[str]] = {}
        # The seconds that clients must be willing to wait, by the last plan. None if it holds no requests.
        self.patience: float | None = None
        self.longest_wait = 0.0
        # Of the last upgrade that completed, as it reported it.
        self.outage = ""
        # Phases in which requests failed that must not. The later ones still run, so that one run gives all figures.
        self.shortfalls: list[str] = []

    def run(self, discover_only: bool, phases: list[str]) -> None:
        """Without `phases`, it runs all that the product has."""
        product = self.product
        product.install()
        self.serves(product.OLD)
        self.users = product.users()
        with self.steady_traffic() as sent:
            sent.wait_for_writes()
        self.acknowledged |= {request.name: request for request in sent.acknowledged()}
        self.count()
        print(f"{product.name} {product.OLD} is installed, and stores writes")
        self.discover()
        print(f"answers: {self.answers}")
        if discover_only:
            return
        self.set_up()
        self.old_schema = self.site.sql(product.SCHEMA)
        self.roll_out(phases or self.usual_phases())
        assert not self.shortfalls, self.shortfalls

    def set_up(self) -> None:
        # However often discover ran, a terminal asks all its questions in one run.
        self.site.typed = 1
        for command in [*self.product.preparation(), f"{SETUP} --yes"]:
            self.site.type(command)
        self.commands = self.site.typed + 1

    def usual_phases(self) -> list[str]:
        return self.product.PHASES

    def phases(self) -> dict[str, Callable[[], str]]:
        """Each returns its cell of the table."""
        old, new = self.product.OLD, self.product.NEW
        return {
            "failed migration": partial(self.phase, "failed migration", self.failed_migration, old),
            "release exits": partial(self.faulty_phase, "release exits", Fault.EXITS),
            "pages fail": partial(self.faulty_phase, "pages fail", Fault.PAGES),
            "upgrade": partial(self.phase, "upgrade", self.upgrade, new),
            "rollback": partial(self.phase, "rollback", self.rollback, old),
            "upgrade again": partial(self.phase, "upgrade again", self.upgrade, new),
        }

    def roll_out(self, names: list[str]) -> None:
        assert set(names) <= set(self.phases()), f"the phases are {list(self.phases())}"
        self.print_row(names, [self.play(name) for name in names])

    def play(self, name: str) -> str:
        return self.phases()[name]()

    def faulty_phase(self, name: str, fault: Fault) -> str:
        version = fault.version(self.product.NEW)
        is_built = self.product.build_faulty(fault, version)
        return self.phase(name, partial(self.faulty_release, fault, version), self.product.OLD) if is_built else "not built"

    def steady_traffic(self) -> Traffic:
        kinds = [traffic.write(self.users), *([traffic.page(self.product.PAGE)] if self.product.PAGE else [])]
        return Traffic(self.product.balancer.address, traffic.steady(self.users.PAUSE, kinds))

    def phase(self, name: str, commands: Callable[[], str | None], version: str = "") -> str:
        """Types the commands under traffic. They must end on `version`, or on the one that they return. Returns the table's cell."""
        with self.steady_traffic() as sent:
            sent.wait_for_writes()
            version = commands() or version
            self.serves(version)
            sent.wait_for_writes()
        assert (self.site.sql(self.product.SCHEMA) == self.old_schema) == (version == self.product.OLD), "the schema is the other version's"
        print(f"{name}: ", end="")
        cell = self.judge(sent)
        self.read_back()
        self.product.verify(version)
        return cell

    def judge(self, sent: Traffic) -> str:
        """Asserts what the clients have seen, and that their writes are kept."""
        failures = sent.failures(self.patience or traffic.TIMEOUT)
        cell, self.longest_wait = f"{len(failures)} of {len(sent.requests)}", max(self.longest_wait, sent.longest_wait())
        planned = f"the plan allows {self.patience:.0f} s" if self.patience else "the plan holds no requests"
        print(f"{cell} requests failed; the longest waited {sent.longest_wait():.1f} s, and {planned}", *failures[:10], sep="\n  ")
        self.acknowledged |= {request.name: request for request in sent.acknowledged()}
        self.count()
        if failures or not self.patience:
            self.shortfalls.append(f"{cell} requests failed, and {planned}")
            self.print_errors(since=min(request.sent for request in sent.requests))
        return cell

    def print_errors(self, since: float) -> None:
        for member in self.product.members:
            errors = f"journalctl --quiet --since @{since:.0f} --unit {self.product.UNIT} --grep 'ERROR|Caused by' --lines 30 || true"
            print(*(line[:400] for line in member.run(errors).splitlines()), sep="\n")

    def serves(self, version: str) -> None:
        running = [eventually(lambda member=member: self.product.running(member), 600) for member in self.product.members]
        assert running == [version] * len(running), running

    def ask(self, directory: str, options: str = "") -> dict[str, Any]:
        command = f"lockkeeper discover {self.product.discover_arguments()} --json --force {options}"
        found: dict[str, Any] = json.loads(self.site.type(f"mkdir -p {directory}; cd {directory}; {command}", 0, 2))
        return found

    def discover(self) -> None:
        product = self.product
        right = truth.of_hosts(self.site, product.members) | truth.of_accounts(product.members[0], product.UNIT) | product.truth()
        faults = [f"without product files: {fault}" for fault in truth.faults(self.ask("../plain", "--no-products")["values"], right)]
        found = self.ask("../questions")
        faults += [f"with product files: {fault}" for fault in truth.faults(found["values"], right)]
        if faults:
            print((self.site.desk.parent / "questions/cluster.toml").read_text(), *found["notes"], sep="\n")
        assert not faults, "\n".join(["", *faults])
        assert bool(found["products"]) == product.RECOGNISED, found["products"]

        # An answer may lead to further questions.
        while True:
            questions = {value["key"]: value for value in found["values"] if value["missing"]}
            # The answer about the URL settles its status, as on a terminal.
            if "parameters.ready.http" in questions:
                questions.pop("parameters.ready.status", None)
            for value in questions.values():
                assert value["key"] not in self.answers, f"asked again: {value}"
                self.answers[value["key"]] = self.answer(value, right | product.answers())
            found = self.ask(".", " ".join(f"--answer {shlex.quote(f'{key}={toml(value)}')}" for key, value in self.answers.items()))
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

    def upgrade_to(self, version: str, *results: str, without: tuple[str, ...] = ()) -> tuple[dict[str, Any], dict[str, Any]]:
        """What `upgrade` has printed, and its rollout in the history."""
        ending = json.loads(self.site.type(f"lockkeeper upgrade --to {version} --yes --json", *(STATUS[result] for result in results)))
        print(ending["closing"])
        assert ending["result"] in results and ending["users"] == "served" and set(ending["without"]) <= set(without), ending
        self.patience = ending["client_wait"] and ending["client_wait"]["worst_ms"] / 1000
        if ending["result"] == "completed":
            self.outage = f"{ending['outage_ms'] / 1000:.1f} s"
        rollouts = json.loads(self.site.type("lockkeeper history --json"))["rollouts"]
        rollout = next(rollout for rollout in rollouts if rollout["id"] == ending["rollout"])
        trial = rollout["trials"]["main"]
        assert trial["end"]["verdict"] == "succeeded" and trial["way"]["to"] == rollout["to"], trial
        return ending, rollout

    def upgrade(self) -> None:
        ending, rollout = self.upgrade_to(self.product.NEW, "completed")
        assert not rollout["halts"], rollout["halts"]
        assert not self.patience or ending["hold"]["held"] > 0, ending

    def revise(self) -> None:
        """Edits and deletes the oldest writes, which the backup has, and the newest ones, which it lacks."""
        if not isinstance(self.users, Reviser):
            return
        untouched = set(self.acknowledged) - self.edited - self.lost["writes"]
        first, second, *_, last_but_one, last = sorted(untouched, key=lambda name: self.acknowledged[name].sent)
        for edited, deleted in [(first, second), (last, last_but_one)]:
            self.users.edit(edited)
            self.users.delete(deleted)
            self.edited.add(edited)
            self.deleted.add(deleted)
            del self.acknowledged[deleted]
        self.read_back()

    def undone(self) -> set[str]:
        """The writes whose edit or deletion the running release does not show."""
        shown = self.users.read() if isinstance(self.users, Reviser) else {}
        return {name for name in self.edited if EDITED not in str(shown.get(name))} | (self.deleted & set(shown))

    def read_back(self) -> None:
        """Once writes were revised, the running release must show each as its user has left it."""
        if isinstance(self.users, Reviser) and self.edited | self.deleted:
            missing, undone = set(self.acknowledged) - self.lost["writes"] - set(self.users.read()), self.undone()
            assert not missing and not undone, f"the product does not show the writes {missing}, or the changes to {undone}"

    def check_losses(self, carry: dict[str, Any], previewed: set[str]) -> None:
        """What the preview has named is lost, and it has counted at least what is lost of the writes that it could see."""
        self.named = {table: lost["rows"] for table, lost in carry["lost"].items()}
        print(f"the preview keeps {carry['kept']} rows, and has no place for {carry['lost'] or 'none'}")
        schema = "database()" if self.site.engine == "mariadb" else "current_schema()"
        tables = self.site.sql(f"select table_name from information_schema.tables where table_schema = {schema}")
        assert not [table for table in tables if "new-table" in carry["lost"].get(table, {}).get("reasons", [])], "the old schema has these tables"
        if self.product.WRITES in self.named and not self.product.KEEPS_ALL:
            undone, rows = self.undone(), set(self.product.rows())
            lost, counted = (previewed - rows) | undone, self.named[self.product.WRITES]
            print(f"{len(lost)} of the client's changes before the preview are lost")
            assert lost and (counted is None or len(lost) <= counted), (lost, self.named)
            self.edited, self.deleted = self.edited - undone, self.deleted - undone

    def rollback(self) -> None:
        self.revise()
        previewed = set(self.acknowledged) - self.lost["writes"]
        preview = json.loads(self.site.type("lockkeeper rollback --dry-run --json"))
        carry = preview["backups"]["main"].get("carry")
        assert carry, f"the rollback would discard all later writes: {preview}"
        assert bool(carry["lost"]) == (preview["loses_data"] and not preview["only_files"]), preview
        self.site.type(ROLLBACK)
        self.serves(self.product.OLD)
        self.check_losses(carry, previewed)
        loses = {"writes": self.product.WRITES in self.named, "files": any(files.get("set_aside") for files in preview["files"].values())}
        backup = preview["backups"]["main"]["taken"] / 1000
        rollout = json.loads(self.site.type("lockkeeper status --json"))["rollout"]
        assert rollout["state"] == "restored", rollout
        # A write that was held during the rollback is answered by the old release, and must be kept.
        stopped = max(step["ended"] for step in rollout["steps"] if step["action"] == "stop-service" and step["ended"]) / 1000
        self.announcement = ({kind for kind in loses if loses[kind] and not self.product.KEEPS_ALL}, backup, stopped)

    def rolled_back(self, version: str, cause: Cause) -> dict[str, Any]:
        """Returns the report of the trial."""
        ending, rollout = self.upgrade_to(version, "rolled-back")
        first = min(rollout["failed_attempts"], key=lambda attempt: attempt["ended"])
        action = next(step["action"] for step in rollout["steps"] if step["id"] == first["step"])
        assert ending["failure"]["code"] == cause.failure and first["code"] in cause.steps.get(action, ()), (ending, action, first)
        report: dict[str, Any] = rollout["trials"]["main"]["report"]
        return report

    def failed_migration(self) -> None:
        # The site changes after the trial, which `upgrade` does not repeat.
        self.site.type(f"lockkeeper trial --to {self.product.NEW}")
        self.product.obstruct()
        self.rolled_back(self.product.NEW, MIGRATION_FAILS)
        self.product.clear()

    def faulty_release(self, fault: Fault, version: str) -> None:
        trial = self.rolled_back(version, self.product.ON_EXIT if fault == Fault.EXITS else PAGE_FAILS)
        assert trial["start"] == "healthy" and (fault != Fault.EXITS or trial["start_writes"]), trial
        assert any(member.run(f"journalctl --quiet --grep '{fault.mark}' || true") for member in self.product.members), "the fault has not struck"

    def count(self) -> None:
        kinds, backup, stopped = self.announcement
        for kind in kinds:
            self.announced[kind] |= {name for name, request in self.acknowledged.items() if backup < request.answered < stopped}
        for kind, kept in {"writes": self.product.rows(), "files": self.product.files()}.items():
            if kept is not None:
                self.lost[kind] = set(self.acknowledged) - set(kept)
                silently = self.lost[kind] - self.announced[kind]
                assert not silently, f"{len(silently)} of {len(self.acknowledged)} {kind} are lost, such as {self.acknowledged[min(silently)]}"

    def print_row(self, phases: list[str], failed: list[str]) -> None:
        def loss(kind: str) -> str:
            if kind not in self.lost:
                return "has none"
            announced = len(self.lost[kind] & self.announced[kind])
            return f"{len(self.lost[kind]) - announced} of {len(self.acknowledged)}" + f", and {announced} announced by rollback" * bool(announced)

        product = self.product
        row = [product.name, f"{product.OLD} to {product.NEW}", self.commands, len(self.answers), sum(map(is_script, self.answers.values()))]
        columns = ["product", "versions", "commands", "answers", "scripts", f"failed requests: {phases[0]}", *phases[1:]]
        columns += ["outage", "longest wait", "lost writes", "lost files", "rows without a place"]
        named = ", ".join(f"{'some' if rows is None else rows} of {table}" for table, rows in self.named.items()) or "none"
        for cells in [columns, [*row, *failed, self.outage, f"{self.longest_wait:.0f} s", loss("writes"), loss("files"), named]]:
            print("|", " | ".join(map(str, cells)), "|")
