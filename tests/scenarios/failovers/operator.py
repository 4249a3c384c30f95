"""A person who types what `status --why` and `doctor` advise, and knows nothing else but which servers are down."""

import json
import math
import shlex
import time
from collections import Counter
from collections.abc import Callable
from typing import Any

from generated.lockkeeper import Lockkeeper

from .database import ADDRESSES, Patroni
from .oracle import RELEASES

# Seconds without any change after which the operator gives up.
PATIENCE = 120
# How often the same advice is followed before the next one is tried.
REPEATS = 2
# What `doctor` reports after a failover took back a part of a rollout.
REPAIRS = ("LK8021", "LK8022", "LK8023")


class Operator:
    def __init__(self, lockkeeper: Lockkeeper, patroni: Patroni) -> None:
        self.lockkeeper, self.patroni = lockkeeper, patroni
        self.typed: list[str] = []
        self.problems: list[str] = []
        self.announced: float = 0
        self.followed: Counter[str] = Counter()

    def advice(self, rollout: dict[str, Any]) -> list[str]:
        """The commands on offer, in their order. Nobody cancels a running step or excludes what works."""
        down = [word for name in self.patroni.dead | self.patroni.cut_off for word in (name, ADDRESSES[name])]

        def is_sensible(why: dict[str, Any], action: dict[str, Any]) -> bool:
            if action["action"].startswith("exclude"):
                return any(word in action["command"] for word in down)
            return why["owner"] == "person" and action["action"] not in ("logs", "manual", "cancel", "accept-owed", "accept-migration")

        return [action["command"] for why in rollout["why"] for action in why["actions"] if is_sensible(why, action)]

    def attend(self, until: Callable[[dict[str, Any]], bool] = lambda _: False) -> str:
        """Follows the advice until the rollout ends or nothing helps. Returns its state."""
        last, changed = None, time.monotonic()
        while time.monotonic() - changed < PATIENCE:
            rollout = self.lockkeeper.status()["rollout"]
            if rollout["state"] in RELEASES or until(rollout):
                break
            commands = [command for command in self.advice(rollout) if self.followed[command] < REPEATS]
            now = ([step["state"] for step in rollout["steps"]], commands)
            if now != last:
                last, changed = now, time.monotonic()
            elif commands:
                self.lockkeeper.run("status", "--why")
                if not self.follow(commands[0]) and commands[0] in self.advice(self.lockkeeper.status()["rollout"]):
                    self.problems.append(f"advised and refused: {commands[0]}")
                    self.followed[commands[0]] = REPEATS
                last = None
            time.sleep(2)
        self.lockkeeper.run("status", "--why")
        return rollout["state"]

    def follow(self, command: str) -> bool:
        words = shlex.split(command)[1:]
        self.followed[command] += 1
        self.typed.append(words[0])
        if words[0] == "rollback":
            return self.roll_back()
        if "--accept-loss" in words:
            rows = words[words.index("--accept-loss") + 1]
            self.announced += math.inf if rows == "all" else int(rows)
        return self.lockkeeper.run(*words).returncode == 0

    def roll_back(self) -> bool:
        if self.lockkeeper.status()["rollout"]["state"] == "completed":
            self.lockkeeper.run("rollback", "--approve")
        done = self.lockkeeper.run("rollback", "--yes", "--json")
        if done.returncode == 0 and (preview := json.loads(done.stdout))["loses_data"]:
            backup = preview["backups"]["main"]
            # Of a rollback that keeps later writes, `--yes` accepts any count in the tables shown.
            rows = None if "carry" in backup else backup["lost"]["rows"]
            self.announced += math.inf if rows is None else rows
        return done.returncode == 0

    def repair(self) -> list[str]:
        """Applies the remedies of `doctor`, one at a time. Returns the codes that it has found."""
        found: list[str] = []
        while True:
            findings = json.loads(self.lockkeeper.run("doctor", "--json").stdout)["findings"]
            finding = next((finding for finding in findings if finding["code"] in REPAIRS), None)
            if not finding:
                return found
            if finding["code"] in found:
                self.problems.append(f"the remedy of {finding['code']} does not help")
                return found
            found.append(finding["code"])
            self.lockkeeper.run("doctor")
            if finding["remedy"].startswith("lockkeeper "):
                self.follow(finding["remedy"])
                self.attend()
            else:
                self.typed.append(finding["remedy"].split()[0])
                self.lockkeeper.members[0].run("env", "PGPASSWORD=lockkeeper", "sh", "-c", finding["remedy"], must=False, log="lockkeeper")
