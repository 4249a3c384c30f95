"""Operates Lockkeeper as an administrator's script would: by exit codes and JSON."""

import json
import time
from pathlib import Path
from typing import Any

from testkit import HarnessError, kit, wait_for

from .hosts import AGENTS, Done, Host, OwnHost

HOME = "/srv/lockkeeper"
REASON = ("--reason", "generated site")
ROLLED_BACK = ("aborted", "restored")
# Seconds without progress after which a rollout counts as waiting for a person, and as stalled.
PERSON_AFTER, STALLED_AFTER = 5, 150


class Lockkeeper:
    def __init__(self, binary: str, server: Host, members: list[OwnHost]) -> None:
        self.binary, self.server, self.members = binary, server, members
        self.agents: list[int] = []  # the parent process of each
        self.has_check_to = self.run("check", "--to", "1", "--help", log="setup").returncode == 0
        self.has_rollback = self.run("rollback", "--help", log="setup").returncode == 0
        self.loss_announced = self.going_back = False
        self.log_filter = "info"

    def run(self, *words: str, must: bool = False, log: str = "lockkeeper") -> Done:
        return self.members[0].run(self.binary, "--socket", f"{HOME}/agent.sock", *words, must=must, log=log)

    def install(self, cluster_file: str, database_programs: Path) -> None:
        # 0.2.0 has no such setting, so it can be tried on Debian's servers only.
        programs = f'database_programs = "{database_programs}"' if self.has_rollback else ""
        for host in self.members:
            host.write("lockkeeper/password", "lockkeeper", 0o600)
            (host.files / "lockkeeper/backups").mkdir()
            host.write("lockkeeper/agent.toml", f"""
                name = "{host.name}"
                listen = "{AGENTS[host.name]}:7440"
                data = "{HOME}/data"
                {programs}
                socket = {{ path = "{HOME}/agent.sock", group = "" }}
                log = {{ filter = "{self.log_filter}" }}
            """)
        first, *others = self.members
        self.start_agent(first, "found", "shop")
        self.apply_cluster_file(cluster_file, must=True)
        wait_for("the first agent to show the cluster file", lambda: len(self.status()["members"]) == len(self.members), 0.5)
        for host in others:
            self.start_agent(host, "join", str(first.pid))
        wait_for("all agents", lambda: all(member["last_seen"] for member in self.status()["members"]), 0.5)

    def start_agent(self, host: OwnHost, *how: str) -> None:
        options = ["--directory", HOME, "--log", host.logs / f"{host.name}-agent.log"]
        program = ["env", f"HOME={HOME}", self.binary, "--socket", f"{HOME}/agent.sock"]
        self.agents.append(int(self.server.run(kit(), *how, str(host.pid), *options, "--", *program).stdout))

    def apply_cluster_file(self, text: str, must: bool = False) -> bool:
        """False if the file is refused for its content."""
        self.members[0].write("lockkeeper/cluster.toml", text)
        faults = json.loads(self.run("cluster", "check", f"{HOME}/cluster.toml", "--json").stdout)["faults"]
        valid = all(fault["severity"] != "error" for fault in faults)
        return self.run("cluster", "apply", f"{HOME}/cluster.toml", must=must or valid).returncode == 0

    def status(self) -> dict[str, Any]:
        return json.loads(self.run("status", "--why", "--json", must=True, log="polls").stdout)

    def predict(self, command: str, version: str) -> int:
        """The exit code of `check` or `trial`."""
        to = ["--to", version] if command == "trial" or self.has_check_to else []
        done = self.run(command, *to, "--json")
        if done.returncode not in (0, 2, 3):
            raise HarnessError(f"{command} exited with {done.returncode}: {done.stderr[-400:]}")
        return done.returncode

    def roll_out(self, *options: str) -> str:
        return self.wait() if self.start(*options) else "refused"

    def start(self, *options: str) -> bool:
        plan = f"{HOME}/upgrade.plan"
        if self.run("plan", *options, "-o", plan, "--force").returncode != 2:
            return False
        self.run("approve", plan, "--as", "approver", must=True)
        return self.run("apply", plan, "--yes", "--anyway").returncode == 0

    def wait(self) -> str:
        """Waits until nothing more happens without a person. Returns the rollout's state, `waiting` or `stalled`."""
        progress, changed, unattended = None, time.monotonic(), time.monotonic()
        while True:
            time.sleep(1)
            rollout, now = self.status()["rollout"], time.monotonic()
            state, steps = rollout["state"], [step["state"] for step in rollout["steps"]]
            if state in ("completed", *ROLLED_BACK):
                return state
            if steps != progress:
                progress, changed, unattended = steps, now, now
                continue
            if state == "halted" or all(why["owner"] != "person" for why in rollout["why"]):
                unattended = now
            if now - unattended > PERSON_AFTER:
                state = "waiting"
            elif now - changed > STALLED_AFTER:
                state = "stalled"
            elif state != "halted" or rollout["current"]:
                continue
            self.run("status", "--why")
            return state

    def roll_back(self) -> str:
        """Starts the rollback, or repeats its failed steps. Returns as `wait` does."""
        rollout = self.status()["rollout"]
        if not self.has_rollback:
            return self.abort_or_restore()
        # `rollback` waits for a running migration, so one that hangs is cancelled.
        if any(step["action"] == "upgrade-database" for step in rollout["current"]):
            for advice in (advice for why in rollout["why"] for advice in why["actions"] if advice["action"] == "cancel"):
                self.run("cancel", str(advice["step"]), *REASON)
        if rollout["state"] == "completed":
            self.run("rollback", "--approve", *REASON)
        done = self.run("rollback", "--yes", "--json", *REASON)
        if done.returncode == 0:
            self.loss_announced |= json.loads(done.stdout)["loses_data"]
        return self.wait()

    def abort_or_restore(self) -> str:
        """The rollback of 0.2.0."""
        if self.going_back:
            self.run("retry")
        elif self.run("abort", *REASON).returncode == 0:
            self.going_back = True
        else:
            self.run("pause", *REASON)
            self.going_back = self.run("restore", *REASON).returncode == 0
        state = self.wait()
        if all(why["code"] != "loss-not-accepted" for why in self.status()["rollout"]["why"]):
            return state
        self.loss_announced = True
        self.run("restore", "--accept-loss", "all", *REASON)
        return self.wait()
