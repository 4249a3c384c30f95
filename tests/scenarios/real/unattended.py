"""Further phases for one product behind nginx and one behind HAProxy: what a hold and an automatic rollback must withstand."""

import json
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from existing.removal import REMOVE, SETUP
from testkit import eventually

from . import traffic
from .course import Course
from .traffic import Traffic

HANG = """create function hang() returns trigger language plpgsql as 'begin perform pg_sleep(3600); return null; end';
    create trigger hang before insert or update on {table} execute function hang()"""
BALANCER_FILES = "find /etc/nginx /etc/haproxy -type f -exec md5sum {} + | sort"


class Unattended(Course):
    is_busy = False

    def usual_phases(self) -> list[str]:
        more = ["migration hangs", "leader killed", "rolling restart", "scheduled upgrade", "writes fail", "removal"]
        return [*(name for name in self.product.PHASES if name != "upgrade again"), *more]

    def phases(self) -> dict[str, Callable[[], str]]:
        old, new = self.product.OLD, self.product.NEW
        return super().phases() | {
            "migration hangs": partial(self.phase, "migration hangs", self.hanging_migration, old),
            "leader killed": partial(self.busy_phase, "leader killed", self.leader_killed_in_rollback, old),
            "rolling restart": partial(self.busy_phase, "rolling restart", self.rolling_restart, old),
            "scheduled upgrade": partial(self.busy_phase, "scheduled upgrade", self.scheduled_upgrade, new),
            "writes fail": self.failing_writes,
            "removal": partial(self.phase, "removal", self.removal, new),
        }

    def busy_phase(self, name: str, commands: Callable[[], None], version: str) -> str:
        """Under twenty requests a second."""
        self.is_busy = True
        cell = self.phase(name, commands, version)
        self.is_busy = False
        return cell

    def steady_traffic(self) -> Traffic:
        if not self.is_busy:
            return super().steady_traffic()
        return Traffic(self.product.balancer.address, traffic.steady(0.1, [traffic.write(self.users), traffic.page(self.product.PAGE)]))

    def set_up(self) -> None:
        """It prepares the balancer only with consent, fails no request, and has nothing to do the second time."""
        files = partial(self.product.balancer.run, BALANCER_FILES)
        self.balancer_files = files()
        assert "LK7011" in self.site.type(SETUP, 64) and files() == self.balancer_files
        with self.steady_traffic() as sent:
            super().set_up()
        assert not sent.failures(), sent.failures()[:5]
        prepared = files()
        assert json.loads(self.site.type(f"{SETUP} --json"))["done"] == [] and files() == prepared != self.balancer_files

    def hanging_migration(self) -> None:
        product = self.product
        # The site changes after the trial, which `upgrade` does not repeat.
        self.site.type(f"lockkeeper trial --to {product.NEW}")
        planned = json.loads(self.site.type(f"lockkeeper plan --to {product.NEW} -o held.plan --json", 2))["client_wait"]
        self.site.sql(f"set role {self.site.database}; {HANG.format(table=product.MIGRATED)}")
        ending, _ = self.upgrade_to(product.NEW, "rolled-back")
        assert (ending["failure"]["code"], ending["client_wait"]) == ("outage-too-long", planned) and ending["hold"]["held"] > 0, ending
        self.site.sql("drop function hang cascade")

    def leader_killed_in_rollback(self) -> None:
        hosts = {host.name: host for host in self.site.hosts}

        def kill() -> None:
            status = json.loads(self.product.balancer.run("lockkeeper status --json"))
            assert status["rollout"]["state"] == "restoring"
            hosts[status["leader"]].run("systemctl kill --signal KILL --kill-whom main lockkeeper")

        with ThreadPoolExecutor(1) as pool:
            killing = pool.submit(eventually, kill, 600)
            self.failed_migration()
            killing.result()
        assert sum(int(host.run("systemctl show --property NRestarts --value lockkeeper")) for host in hosts.values()) == 1

    def rolling_restart(self) -> None:
        def starts() -> set[str]:
            return {member.run(f"systemctl show --property InvocationID --value {self.product.UNIT}") for member in self.product.members}

        before = starts()
        self.site.type(f"lockkeeper plan --to {self.product.OLD} --strategy rolling -o restart.plan", 2)
        self.site.type("lockkeeper apply restart.plan --yes --follow")
        rollout = json.loads(self.site.type("lockkeeper status --json"))["rollout"]
        assert (rollout["state"], rollout["outage_began"]) == ("completed", None) and not before & starts(), rollout

    def scheduled_upgrade(self) -> None:
        trial = json.loads(self.site.type(f"lockkeeper trial --to {self.product.NEW} --json"))["trials"]["main"]
        # The release must be staged before that time.
        start = time.strftime("%FT%TZ", time.gmtime(time.time() + 20 + 2 * trial["report"]["stage_took"] / 1000))
        scheduled = self.site.type(f"lockkeeper upgrade --to {self.product.NEW} --yes --json --at {start} --no-wait", 2)
        assert json.loads(scheduled)["result"] == "scheduled", scheduled
        # This follows the rollout that is waiting.
        self.upgrade()
        rollout = json.loads(self.site.type("lockkeeper status --json"))["rollout"]
        assert rollout["start_at"] <= rollout["outage_began"] and rollout["responses"]["error_rate"] == "steady", rollout

    def failing_writes(self) -> str:
        """After an upgrade the health check passes, and every write fails."""
        table = self.product.WRITES
        self.site.sql(f"alter table {table} add constraint refusal check (false) not valid")

        def reported() -> None:
            findings = json.loads(self.product.balancer.run("lockkeeper doctor --json || true"))["findings"]
            assert "errors-rose" in [finding["code"] for finding in findings], findings

        # A fifth of the requests fail. From a quarter on, the upgrade would be rolled back.
        kinds = [traffic.write(self.users), *[traffic.page(self.product.PAGE)] * 4]
        with Traffic(self.product.balancer.address, traffic.steady(0.2, kinds)) as sent:
            eventually(reported)
        self.site.sql(f"alter table {table} drop constraint refusal")
        return f"reported after {len(sent.failures())} errors"

    def removal(self) -> None:
        self.site.type(f"{REMOVE} --yes")
        assert self.product.balancer.run(BALANCER_FILES) == self.balancer_files
