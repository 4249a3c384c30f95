"""The boot guard under a real systemd, before units of several kinds."""

import json

from .hosts import Host
from .site import Site

SLEEPS = "ExecStart=/bin/sleep infinity\nEnvironmentFile=/opt/env\nRestart=on-failure\nRestartSec=4s\n"
UNITS = {
    "prepares": "User=nobody\nExecStartPre=/bin/mktemp /var/marks/started.XXXX\nExecStop=/bin/touch /var/marks/stopped",
    "legacy": "User=nobody\nPermissionsStartOnly=yes",
    "sandboxed": "DynamicUser=yes\nPrivateNetwork=yes\nRestrictAddressFamilies=none\nInaccessiblePaths=/bin/sh\nTemporaryFileSystem=/run",
    "overridden": "User=nobody",
    "many@": "User=nobody",
}
RUNNING = r"prepares legacy sandboxed overridden 'many@a\x2db'"
OLD = "[Service]\nExecStartPre=+/bin/sh -c '[ ! -x /usr/local/bin/lockkeeper ] || exec /usr/local/bin/lockkeeper agent guard'\n"


def outdated(site: Site) -> int:
    findings = json.loads(site.type("lockkeeper doctor --json", 0, 2))["findings"]
    return sum(finding["code"] == "LK7453" for finding in findings)


def replaces_old_guards(site: Site, host: Host) -> None:
    site.type("lockkeeper setup hosts.toml")
    host.run("lockkeeper guard disable prepares")
    for unit in ["prepares", "legacy"]:
        host.write(f"/etc/systemd/system/{unit}.service.d/lockkeeper.conf", OLD)
    host.run("systemctl daemon-reload")
    assert outdated(site) == 2
    site.type("lockkeeper setup hosts.toml")
    assert outdated(site) == 1
    host.run("lockkeeper guard update; lockkeeper guard show")
    assert outdated(site) == 0


def guard(site: Site) -> None:
    (host,) = site.boot("w1")
    host.write("/opt/env", "LD_DEBUG=statistics\nLD_DEBUG_OUTPUT=/var/marks/loader\n")
    for name, settings in UNITS.items():
        host.write(f"/etc/systemd/system/{name}.service", f"[Service]\n{SLEEPS}{settings}\n")
    host.write("/etc/systemd/system/overridden.service.d/override.conf", "[Service]\nEnvironmentFile=\nEnvironmentFile=/opt/env\n")
    host.run(f"install -d -m 1777 /var/marks; systemctl start {RUNNING}")
    (site.desk / "hosts.toml").write_text(
        f'cluster = "shop"\nunit = "prepares"\n[isolation]\nallow = ["10.94.0.1"]\n[members.w1]\naddress = "{host.address}:7440"\n'
    )
    replaces_old_guards(site, host)

    def states() -> set[str]:
        return set(host.run(f"systemctl show -p SubState --value {RUNNING}").split())

    host.run(f"for unit in {' '.join(UNITS)}; do lockkeeper guard enable $unit; done; systemctl restart {RUNNING}")
    assert states() == {"running"}
    host.run("rm /var/marks/stopped")

    # The guard refuses a host whose settings it cannot read. What runs already is left alone, and can still be stopped.
    host.run(f"echo broken >>/etc/lockkeeper/agent.toml; rm /var/marks/started.*; systemctl start {RUNNING}")
    assert states() == {"running"}
    host.run(f"! systemctl restart {RUNNING}")
    host.run("test -e /var/marks/stopped")
    host.wait("test $(systemctl show -p NRestarts --value prepares) -ge 1")
    assert "running" not in states() and host.run("find /var/marks -name 'started.*'") == ""
    host.run("sed -i '$d' /etc/lockkeeper/agent.toml")
    host.wait(f"test $(systemctl is-active {RUNNING} | grep -cx active) = {len(UNITS)}")

    # A restart after a crash is asked about too, and the unit's own journal has the reason.
    host.run("echo broken >/var/lib/lockkeeper/quarantine; systemctl kill -s KILL --kill-who=main sandboxed")
    host.wait("journalctl -u sandboxed | grep -F 'refused[LK7412]'")
    host.run("! systemctl is-active sandboxed")

    # It decides only after the units that the application is ordered after.
    host.write("/etc/systemd/system/slow.service", "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'sleep 3; rm /var/lib/lockkeeper/quarantine'\n")
    host.write("/etc/systemd/system/legacy.service.d/order.conf", "[Unit]\nWants=slow.service\nAfter=slow.service\n")
    host.run("systemctl daemon-reload; systemctl restart legacy")

    host.run(f"echo broken >>/etc/lockkeeper/agent.toml; mv /usr/local/bin/lockkeeper /srv; systemctl restart {RUNNING}")
    assert states() == {"running"}
    assert set(host.run("find /var/marks -type f -printf '%U\\n'").split()) == {"65534"}
    host.run(f"for unit in {' '.join(UNITS)}; do /srv/lockkeeper guard disable $unit; done; systemctl restart {RUNNING}")
    assert host.run("grep -rl lockkeeper-guard /etc/systemd/system || true") == ""
