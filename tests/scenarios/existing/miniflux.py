"""Real Miniflux, upgraded with nobody typing: each failure must end on the old release without a failed request."""

import http.client
import json
import shutil
import statistics
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from testkit import eventually

from .hosts import Host
from .site import ROLLBACK, Site, Users

OLD, NEW, DEAD = "2.3.5", "2.3.6", "2.3.7"
TOKEN = "0123456789abcdef"
# It migrates as the new release does, and exits instead of serving.
DEAD_RELEASE = f"""#!/bin/sh
case ${{1:-}} in --version) echo {DEAD} ;; -migrate) exec /mnt/shared/miniflux-{NEW} -migrate ;; *) exit 1 ;; esac
"""
# The new release has two migrations. These let the first one commit, and stop the second.
CONFLICT = ("alter table integrations add fever_token_hash bytea", "alter table integrations drop fever_token_hash")
HANG = (
    """create function hang() returns trigger language plpgsql as 'begin perform pg_sleep(3600); return null; end';
    create trigger hang before update on integrations execute function hang()""",
    "drop function hang cascade",
)


class Readers(Users):
    """Twenty requests a second, every other one a write. Each waits 30 s, and none waits for another."""

    def __init__(self, balancer: Host) -> None:
        super().__init__(balancer)
        self.waits: list[float] = []

    def request(self, writes: bool) -> None:
        name, began, connection = uuid.uuid4().hex, time.monotonic(), http.client.HTTPConnection(self.address, timeout=30)
        method, path, body = ("POST", "/v1/categories", json.dumps({"title": name})) if writes else ("GET", "/v1/me", None)
        try:
            connection.request(method, path, body, {"X-Auth-Token": TOKEN})
            status = str(connection.getresponse().status)
        except (OSError, http.client.HTTPException) as error:
            status = repr(error)
        connection.close()
        self.waits.append(time.monotonic() - began)
        if status == "201":
            self.acknowledged.add(name)
        elif status != "200":
            self.failed.append(status)

    def write(self) -> None:
        began, sent = time.monotonic(), 0
        with ThreadPoolExecutor(700) as pool:
            while not self.over.wait(began + sent / 20 - time.monotonic()):
                pool.submit(self.request, sent % 2 == 0)
                sent += 1


def haproxy(host: Host, members: list[Host]) -> None:
    lines = ["global", "stats socket /run/haproxy/admin.sock level admin", "defaults", "mode http", "option abortonclose"]
    lines += ["timeout connect 5s", "timeout client 60s", "timeout server 60s", "frontend web", "bind :80", "default_backend app"]
    lines += ["backend app", "option httpchk GET /healthcheck", "retries 35", "option redispatch 1", "timeout queue 35s"]
    lines += ["http-after-response set-header Retry-After 30 if { status 503 }", "server hold 127.0.0.1:1 backup disabled no-check"]
    lines += ["http-request set-priority-class date,mod(2000),sub(2047) if { srv_is_up(app/hold) }"]
    lines += [f"server {member.name} {member.address}:5000 check inter 1s" for member in members]
    host.write("/etc/haproxy/haproxy.cfg", "\n".join(lines) + "\n")
    host.run("systemctl enable --now haproxy")


def install(site: Site, balancer: str) -> tuple[list[Host], Host]:
    *members, db = site.boot("w1", "w2", "db")
    url = site.postgres(db, "miniflux")
    shutil.copytree(site.cache / "miniflux", site.shared, dirs_exist_ok=True)
    (site.shared / f"miniflux-{DEAD}").write_text(DEAD_RELEASE)
    settings = f"DATABASE_URL={url}?sslmode=disable\nLISTEN_ADDR=0.0.0.0:5000\nRUN_MIGRATIONS=1\n"
    for member in members:
        member.write("/etc/miniflux.conf", settings + "CREATE_ADMIN=1\nADMIN_USERNAME=admin\nADMIN_PASSWORD=of-the-admin\n", "600")
        member.run(f"""useradd --system miniflux; install /mnt/shared/miniflux-{OLD} /usr/bin/miniflux
            install -m 644 /mnt/shared/miniflux.service /etc/systemd/system; systemctl enable --now miniflux""")
    site.sql(f"insert into api_keys (user_id, token, description) values (1, '{TOKEN}', 'test')")
    (haproxy if balancer == "haproxy" else site.nginx)(db, members)
    return members, db


def running(member: Host) -> str:
    return str(json.loads(member.run(f"curl -sf -H 'X-Auth-Token: {TOKEN}' 127.0.0.1:5000/v1/version"))["version"])


def set_up(site: Site, longest_outage: str = "") -> None:
    answers = {
        "parameters.release.install": ["cp", "/mnt/shared/miniflux-{version}", "/usr/bin/miniflux"],
        "parameters.version.command": ["/usr/bin/miniflux", "--version"],
        "parameters.upgrade.command": ["/usr/bin/miniflux", "-migrate"],
    }
    commands = site.discover("miniflux", answers)
    site.edit('^hold = "auto"', 'hold = "30s"')
    if longest_outage:
        site.edit('^longest_outage = "auto"', f'longest_outage = "{longest_outage}"')
    for command in commands:
        site.type(command)


def kill_leader_in_rollback(site: Site) -> None:
    def leader() -> str:
        status = json.loads(site.hosts[0].run("lockkeeper status --json"))
        assert status["rollout"]["state"] == "restoring"
        return str(status["leader"])

    name = eventually(leader)
    next(host for host in site.hosts if host.name == name).run("systemctl kill --signal KILL --kill-whom main lockkeeper")
    print(f"the leader {name} was killed")


def miniflux(balancer: str, site: Site) -> None:
    members, db = install(site, balancer)
    # The longest outage and the rollback must fit into the 30 s that clients wait.
    set_up(site, "15s")
    schema = site.sql("select version from schema_version")

    def upgrade(what: str, to: str, options: str, status: int) -> dict[str, Any]:
        with Readers(db) as users:
            ending: dict[str, Any] = json.loads(site.type(f"lockkeeper upgrade --to {to} --yes --json {options}", status))
        assert ending["outage_ms"], (site.run / "typed").read_text()[-3000:]
        print(f"{what}: {ending['result']}, outage {ending['outage_ms'] / 1000:.1f} s, longest wait {max(users.waits):.1f} s")
        users.kept(site.sql("select title from categories"))
        assert users.failed == [], users.failed[:5]
        assert ending["users"] == "served", ending
        for member in members:
            assert running(member) == (OLD if status else NEW)
        assert (site.sql("select version from schema_version") == schema) == bool(status)
        return ending

    def fails(what: str, to: str, code: str, obstacle: tuple[str, str] = ("", "")) -> None:
        site.sql(f"set role miniflux; {obstacle[0]}")
        # A trial would find each of these beforehand.
        ending = upgrade(what, to, "--no-trial", 4)
        assert (ending["result"], ending["failure"]["code"]) == ("rolled-back", code), ending
        site.sql(obstacle[1])

    fails("a migration that fails half-way", NEW, "step-failed", CONFLICT)
    fails("a migration that hangs", NEW, "outage-too-long", HANG)
    fails("a release that does not start", DEAD, "step-failed")
    killer = threading.Thread(target=kill_leader_in_rollback, args=[site])
    restarts = "systemctl show --property NRestarts --value lockkeeper"
    killer.start()
    fails("the leader is killed during the rollback", NEW, "step-failed", CONFLICT)
    killer.join()
    assert sum(int(host.run(restarts)) for host in site.hosts) == 1

    site.type(f"lockkeeper trial --to {NEW}")
    start = time.strftime("%FT%TZ", time.gmtime(time.time() + 25))
    assert json.loads(site.type(f"lockkeeper upgrade --to {NEW} --yes --json --at {start} --no-wait", 2))["result"] == "scheduled"
    assert upgrade("a good upgrade", NEW, "", 0)["result"] == "completed"
    rollout = json.loads(site.type("lockkeeper status --json"))["rollout"]
    assert rollout["start_at"] <= rollout["outage_began"]
    assert rollout["responses"]["error_rate"] == "steady", rollout["responses"]
    failing_writes(site, db)


def failing_writes(site: Site, balancer: Host) -> None:
    """From here on the health check passes, and every write gets 500."""
    site.sql("alter table categories add check (false) not valid")

    def reported() -> None:
        findings = json.loads(balancer.run("lockkeeper doctor --json || true"))["findings"]
        assert "errors-rose" in [finding["code"] for finding in findings], findings

    with Readers(balancer) as users:
        eventually(reported)
    print(f"failing writes were reported after {len(users.failed)} errors")


def by_script(site: Site, members: list[Host], db: Host) -> float:
    """Stops, dumps, migrates and starts. Returns the seconds until a member is healthy, and puts the old release back."""
    first, second = members
    first.run("systemctl stop miniflux")
    began = time.monotonic()
    second.run("systemctl stop miniflux")
    db.run("runuser -u postgres -- pg_dump -Fc -f /tmp/miniflux.dump miniflux")
    first.run(f"""cp /mnt/shared/miniflux-{NEW} /usr/bin/miniflux; miniflux -c /etc/miniflux.conf -migrate; systemctl start miniflux
        until curl -sf 127.0.0.1:5000/healthcheck; do sleep 0.02; done""")
    took = time.monotonic() - began
    first.run(f"systemctl stop miniflux; cp /mnt/shared/miniflux-{OLD} /usr/bin/miniflux")
    db.run("runuser -u postgres -- pg_restore --clean --create -d postgres /tmp/miniflux.dump")
    for member in members:
        member.run("systemctl reset-failed miniflux; systemctl start miniflux")
    return took


def pause(site: Site) -> None:
    """A benchmark: five upgrades by a script, then five by Lockkeeper behind nginx, all under the same load."""
    members, db = install(site, "nginx")
    with Readers(db):
        script = [by_script(site, members, db) for _ in range(5)]
    set_up(site)
    forecasts, outages, waits = [], [], []
    for _ in range(5):
        with Readers(db) as users:
            outages.append(json.loads(site.type(f"lockkeeper upgrade --to {NEW} --yes --json"))["outage_ms"] / 1000)
        assert users.failed == [], users.failed[:5]
        waits.append(max(users.waits))
        last = max(json.loads(site.type("lockkeeper history --json"))["rollouts"], key=lambda rollout: rollout["id"])
        forecasts.append(last["forecast_outage"] / 1000)
        site.type(ROLLBACK)
    for name, seconds in {"script": script, "outage": outages, "longest wait": waits, "forecast": forecasts}.items():
        print(f"{name}: median {statistics.median(seconds):.2f} s of {' '.join(f'{one:.2f}' for one in seconds)}")
    print(f"outage to script: {statistics.median(outages) / statistics.median(script):.1f}")
    print(f"forecast to outage: {statistics.median(a / b for a, b in zip(forecasts, outages, strict=True)):.2f}")
