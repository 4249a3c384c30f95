"""Installs real Miniflux, and measures the pause of its upgrade."""

import http.client
import json
import shutil
import statistics
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

from .hosts import Host
from .site import ROLLBACK, Site, Users

OLD, NEW = "2.3.5", "2.3.6"
TOKEN = "0123456789abcdef"
# The new release has two migrations. This lets the first one commit, and stops the second.
CONFLICT = ("alter table integrations add fever_token_hash bytea", "alter table integrations drop fever_token_hash")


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


def install(site: Site, balancer: str) -> tuple[list[Host], Host]:
    *members, db = site.boot("w1", "w2", "db")
    url = site.postgres(db, "miniflux")
    shutil.copytree(site.cache / "miniflux", site.shared, dirs_exist_ok=True)
    settings = f"DATABASE_URL={url}?sslmode=disable\nLISTEN_ADDR=0.0.0.0:5000\nRUN_MIGRATIONS=1\n"
    for member in members:
        member.write("/etc/miniflux.conf", settings + "CREATE_ADMIN=1\nADMIN_USERNAME=admin\nADMIN_PASSWORD=of-the-admin\n", "600")
        member.run(f"""useradd --system miniflux; install /mnt/shared/miniflux-{OLD} /usr/bin/miniflux
            install -m 644 /mnt/shared/miniflux.service /etc/systemd/system; systemctl enable --now miniflux""")
    site.sql(f"insert into api_keys (user_id, token, description) values (1, '{TOKEN}', 'test')")
    if balancer == "haproxy":
        site.haproxy(db, members, 5000, "option httpchk GET /healthcheck")
    else:
        site.nginx(db, members)
    return members, db


def running(member: Host) -> str:
    return str(json.loads(member.run(f"curl -sf -H 'X-Auth-Token: {TOKEN}' 127.0.0.1:5000/v1/version"))["version"])


def set_up(site: Site) -> None:
    answers = {
        "parameters.release.install": ["cp", "/mnt/shared/miniflux-{version}", "/usr/bin/miniflux"],
        "parameters.version.command": ["/usr/bin/miniflux", "--version"],
        "parameters.upgrade.command": ["/usr/bin/miniflux", "-migrate"],
    }
    for command in site.discover("miniflux", answers):
        site.type(command)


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
    # The script has failed requests, and nginx would avoid those members for another ten seconds.
    db.run("systemctl restart nginx")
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
