"""One unattended upgrade that fails at a given step while jobs try to write. Runs inside the site's namespaces."""

import json
import os
import signal
import socket
import sys
import threading
import time
from pathlib import Path
from typing import Any

from testkit import HarnessError, wait_for

from . import application, choices, cluster_file, oracle, web
from .hosts import BALANCER, MEMBERS
from .lockkeeper import ROLLED_BACK
from .site import Site

LONGEST_OUTAGE = 30 * int(os.environ.get("LOCKKEEPER_SLOWNESS", "1"))
# These fail because of the new release.
BAD_RELEASE = ("upgrade-database", "prove")
# These fail because the balancer loses the servers. Any other step hangs beyond the longest outage, because its agent is frozen.
ON_BALANCER = ("drain", "admit")


class WritersSite(Site):
    def __init__(self, directory: Path, binary: str, engine: str, step: str, writers: str) -> None:
        super().__init__(directory, choices.PLAIN | {"engine": engine, "tool": "fails-on-data" if step == "upgrade-database" else "good"}, binary)
        self.step, self.writers, self.injected = step, writers, threading.Event()
        self.lockkeeper.log_filter = "lockkeeper_agent=debug,info"

    def cluster_file(self, **changes: str) -> str:
        tables = cluster_file.all_tables(self.choices | changes, self.database.engine, self.database.port, True)
        tables["policy"] |= {"on_failure": "rollback"} | ({} if self.step in BAD_RELEASE else {"longest_outage": f"{LONGEST_OUTAGE}s"})
        tables["databases.main"]["infrastructure"].append({"login": "nightly"})
        return cluster_file.render(tables)

    def install_application(self) -> None:
        super().install_application()
        if self.step == "prove":
            for host in self.members:
                application.install_release(host, f"app/{application.NEW}", application.NEW, "select * from missing", [])

    def start_jobs(self) -> None:
        self.database.create_superuser("nightly")
        self.other.write("etc/nightly.json", application.login(self.database.engine, self.database.port, "nightly", "nightly"))
        for host, login in (self.members[0], "database"), (self.other, "database"), (self.other, "nightly"):
            host.start(f"{login}-requests", "/srv/bin/job.py", f"/srv/etc/{login}.json", self.directory / f"start-{login}", errors="jobs")

    def follow(self, at: int) -> None:
        """Acts when an agent's log shows that a step has begun. The application's jobs would otherwise write before the lockout."""
        with (self.server.logs / f"{self.members[at].name}-agent.log").open() as log:
            while not self.injected.is_set():
                line = log.readline()
                if not line:
                    time.sleep(0.002)
                elif f"action={self.step} " in line:
                    self.injected.set()
                    self.inject(self.lockkeeper.agents[at])
                elif "action=backup " in line:
                    (self.directory / "start-database").touch()

    def inject(self, parent: int) -> None:
        agent = int(Path(f"/proc/{parent}/task/{parent}/children").read_text().split()[0])
        os.kill(agent, signal.SIGSTOP)
        for login in ("database", "nightly") if self.writers == "all" else ("database",):
            (self.directory / f"start-{login}").touch()
        if self.step in ON_BALANCER:
            for name in MEMBERS:
                with socket.create_connection((BALANCER, 9999)) as balancer:
                    balancer.sendall(f"set server shop/{name} state maint; shutdown sessions server shop/{name}; del server shop/{name}\n".encode())
                    balancer.makefile().read()
        time.sleep(0.5 if self.step in (*BAD_RELEASE, *ON_BALANCER) else LONGEST_OUTAGE + 1)
        os.kill(agent, signal.SIGCONT)

    def settled(self) -> dict[str, Any] | None:
        """The rollout, once it has ended or only a person can move it."""
        rollout = self.lockkeeper.status()["rollout"]
        has_ended = rollout["state"] in ("completed", *ROLLED_BACK)
        return rollout if has_ended or rollout["why"] and rollout["why"][0]["owner"] == "person" and not rollout["current"] else None

    def play(self) -> dict[str, Any]:
        self.start_jobs()
        followers = [threading.Thread(target=self.follow, args=(at,), daemon=True) for at in range(len(self.members))]
        for follower in followers:
            follower.start()
        if not self.lockkeeper.start("--to", application.NEW):
            raise HarnessError("the upgrade was refused")
        wait_for(self.step, lambda: not any(follower.is_alive() for follower in followers))
        wait_for("the rollout to stand still", self.settled, 1, (HarnessError,))
        # Agents find each other again, and jobs that were kept out get in.
        time.sleep(4)
        rollout = wait_for("the rollout to stand still", self.settled, 1, (HarnessError,))
        self.lockkeeper.run("status", "--why")
        self.lockkeeper.run("history", "--diff")
        (past,) = json.loads(self.lockkeeper.run("history", "--json", log="polls").stdout)["rollouts"]
        acknowledged = [request for request in oracle.read_requests(self.directory) if "error" not in request]
        kept = {token for (token,) in self.database.sql("select token from notes")}
        return {
            "state": rollout["state"],
            "halts": len(past["halts"]),
            "acknowledged": len(acknowledged),
            "by_jobs": sum("job" in request for request in acknowledged),
            "lost": sum(request["token"] not in kept for request in acknowledged),
            "served": sorted(set(web.served().values())),
        }


if __name__ == "__main__":
    site = WritersSite(Path(sys.argv[1]), *sys.argv[2:])
    site.build()
    (site.directory / "result.json").write_text(json.dumps(site.play()))
