"""Builds one site and takes it through check, trial, rollout and rollback. Runs inside the site's namespaces."""

import json
import sys
from pathlib import Path
from typing import Any

from testkit import HarnessError, wait_for

from . import application, cluster_file, oracle, packages, restore_points, web
from .application import NEW, OLD
from .choices import Choices
from .databases import POOLER_PORT, MariaDB, Postgres
from .hosts import BALANCER, BRIDGE, MEMBERS, OTHER, WITNESS, OwnHost, listens, make_server
from .lockkeeper import ROLLED_BACK, Lockkeeper


class Site:
    def __init__(self, directory: Path, choices: Choices, binary: str) -> None:
        self.directory, self.choices = directory, choices
        has_nginx = choices["balancer"] == "nginx"
        self.server = make_server(directory, BRIDGE if has_nginx else BALANCER)
        self.nginx = OwnHost(self.server, WITNESS, BALANCER) if has_nginx else None
        self.workers = cluster_file.workers(choices)
        self.members = [OwnHost(self.server, name, address) for name, address in (MEMBERS | self.workers).items()]
        self.other = OwnHost(self.server, "other", OTHER)
        self.database = (Postgres if choices["engine"].startswith("postgres") else MariaDB)(self.server, choices)
        self.lockkeeper = Lockkeeper(binary, self.server, [*self.members, self.nginx] if self.nginx else self.members)

    def cluster_file(self, **changes: str) -> str:
        return cluster_file.text(self.choices | changes, self.database.engine, self.database.port, self.lockkeeper.has_check_to)

    def build(self) -> None:
        self.database.start()
        self.install_application()
        if self.choices["backup"] == "program":
            restore_points.serve(self.database)
        if self.choices["tool"] == "needs-cache":
            self.other.start("cache", "/srv/bin/cache.py")
            wait_for("the cache", lambda: listens(OTHER, application.CACHE_PORT))
        if self.nginx:
            web.start_nginx(self.nginx)
            enable = [self.lockkeeper.binary, "nginx", "enable", "shop"]
            codes = [self.nginx.run(*enable, *option, "--", *web.NGINX, must=False).returncode for option in (["--check"], [], ["--check"])]
            assert codes == [2, 0, 0], codes
        else:
            web.start_balancer(self.server, by_health_url=self.choices["balancer"] == "health")
        self.lockkeeper.install(self.cluster_file(mistake="none", layout="staged"), self.database.programs)
        self.start_application()
        self.start_other_client()
        web.start_user(self.server)
        wait_for("the first write", lambda: any("member" in request for request in oracle.read_requests(self.directory)))

    def install_application(self) -> None:
        engine, port = self.database.engine, self.database.port
        for host in self.members:
            application.install_base(host, application.login(engine, port if self.choices["pooler"] == "none" else POOLER_PORT, "app", "app"))
            if host.name in self.workers:
                host.write("log/worker-requests.log", "", 0o666)
            host.write("etc/migration.json", application.login(engine, port, "{credential.user}", "{credential.password}", "{credential.database}"))
        application.install_releases(self.members, self.choices)
        user = "monitor" if self.choices["client"] == "monitor" else "app"
        application.install_base(self.other, application.login(engine, port, user, user))

    def start_application(self) -> None:
        if self.choices["service"] == "command":
            for host in self.members:
                host.run(cluster_file.CONTROL, "start")
        # Lockkeeper stops only a process that it has started itself.
        elif self.lockkeeper.roll_out("--to", OLD, "--strategy", "rolling") != "completed":
            raise HarnessError("the rolling restart did not start the application")
        wait_for("the application", lambda: all(listens(address, 8080) for address in (MEMBERS | self.workers).values()))
        wait_for("all members in the balancer", lambda: web.served() == dict.fromkeys(MEMBERS, OLD), 0.5)
        if self.choices["layout"] == "directory":
            for host in self.members:
                application.make_current_a_directory(host)

    def start_other_client(self) -> None:
        client = self.choices["client"]
        if client == "monitor":
            self.database.create_monitor()
        if client == "prepared":
            self.database.prepare_transaction()
        elif client != "none":
            (self.members[0] if client == "cron" else self.other).start("requests", "/srv/bin/client.py", client, errors="client")
            wait_for(client, lambda: any("error" not in request for request in oracle.read_requests(self.directory)))

    def remove_causes(self) -> None:
        """For a rollback that has stopped. Its plan cannot be amended (LK3038), so the hosts are changed to fit a wrong one."""
        if self.choices["client"] == "unknown-writer":
            self.other.write("stop-client", "")
        self.database.end_prepared_transaction()
        for host in self.members:
            if self.choices["layout"] == "directory":
                application.make_current_a_link(host)
            host.run("ln", "-s", cluster_file.CONTROL, cluster_file.MISSING_PROGRAM)
            for verb in ("start", "run"):
                host.write(f"bin/control {verb}", f"#!/bin/sh\nexec {cluster_file.CONTROL} {verb}\n", 0o755)
        if self.choices["mistake"] == "health-of-balancer":
            if self.nginx:
                web.answer_health_in_nginx(self.nginx)
            else:
                web.answer_health_in_balancer(self.server)

    def observe(self) -> oracle.Snapshot:
        kind = self.choices["release"]
        installed = {host.name: packages.installed(host, kind) for host in self.members if kind in packages.KINDS}
        return oracle.observe(self.directory, self.database.engine, self.database.sql, web.served() | web.working(self.workers), installed)

    def play(self) -> dict[str, Any]:
        lockkeeper = self.lockkeeper
        if not lockkeeper.apply_cluster_file(self.cluster_file(), must=self.choices["mistake"] == "none"):
            return {"summary": "cluster file refused", "succeeded": False, "counts": {}}
        new = f"{NEW}-{packages.REVISION}" if self.choices["release"] in packages.KINDS else NEW
        before = self.observe()
        check, trial = lockkeeper.predict("check", new), lockkeeper.predict("trial", new)
        after_trial = self.observe()
        rollout = lockkeeper.roll_out("--to", new)
        run = oracle.Run(check, trial, rollout, before, after_trial, self.observe())
        summary = f"check {check}, trial {trial}, rollout {rollout}"
        if rollout != "refused" and (lockkeeper.has_rollback or rollout != "completed"):
            run.rollback = lockkeeper.roll_back()
            summary += f", rollback {run.rollback}"
            if run.rollback not in ROLLED_BACK:
                self.remove_causes()
                run.rollback = lockkeeper.roll_back()
                summary += f", after a fix {run.rollback}"
            run.after_rollback, run.loss_announced = self.observe(), lockkeeper.loss_announced
        lockkeeper.run("history", "--diff")
        (self.server.logs / "oracle.log").write_text("".join(f"{name}: {value}\n" for name, value in vars(run).items()))
        return {"summary": summary, "succeeded": oracle.succeeded(run), "counts": oracle.count(run)}


def main(directory: Path, binary: str) -> None:
    site = Site(directory, json.loads((directory / "choices.json").read_text()), binary)
    site.build()
    (directory / "result.json").write_text(json.dumps(site.play()))


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
