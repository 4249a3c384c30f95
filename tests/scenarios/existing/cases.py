"""What is done on each site, and what must hold."""

import json
from functools import partial

from . import packaging
from .alfresco import from_playbook
from .alfresco_zip import from_zip
from .asked import asked
from .changed import changed
from .earlier import earlier
from .files import files
from .guard import guard
from .hosts import Host
from .large import large
from .miniflux import pause
from .odd import odd
from .pause import added_outage
from .removal import removal
from .site import ROLLBACK, Site, Users, serve
from .sized import sized
from .untrusted import untrusted
from .workers import workers


def shipped(kind: str, site: Site) -> None:
    *members, db = site.boot("w1", "w2", "db")
    url = site.postgres(db, "shop")
    for version, name in [("1.0", "old"), ("2.0", "broken"), ("3.0", "new"), ("3.0", "rebuilt")]:
        if kind == "podman":
            packaging.image(db, version, name)
        else:
            packaging.package(kind, site.shared, version, name)

    def deliver(host: Host, name: str) -> None:
        file = f"/mnt/shared/shop-{name}.{kind}"
        host.run(f"podman load -i {file}" if kind == "podman" else f"cp {file} /srv/shop-{name.replace('rebuilt', 'new')}.{kind}")

    def installed(version: str) -> None:
        serve(members, version)
        for member in members if kind != "podman" else []:
            assert member.run("cat /var/lib/shop-configured").endswith(version)
            assert member.run("dpkg --audit; dpkg --verify shop" if kind == "deb" else "rpm --verify shop") == ""
            assert member.run("ls /usr/bin/shop*; apt-mark showhold").split() == ["/usr/bin/shop", *["shop"] * (kind == "deb")]
        assert site.sql("select version from schema_migrations") == [version[0]]
        assert site.sql("select * from notes where left(release, 1) <> schema::text") == []

    for member in members:
        member.write("/etc/default/shop", f"DATABASE_URL={url}\n", "600")
        deliver(member, "old")
        deliver(member, "broken")
        if kind == "podman":
            member.write("/etc/containers/containers.conf", "[containers]\nkeyring = false\n")
            member.write("/etc/systemd/system/shop.service", packaging.unit(f"{packaging.PODMAN} localhost/shop:1.0-1", "Restart=on-failure"))
            member.run(f"{packaging.PODMAN} localhost/shop:1.0-1 migrate; systemctl enable --now shop")
        else:
            member.run("dpkg -i /srv/shop-old.deb; apt-mark hold shop" if kind == "deb" else "rpm -i /srv/shop-old.rpm")
    installed("1.0-1")
    site.nginx(db, members)
    commands = site.discover("shop", {"parameters.upgrade.command": ["migrate"]} if kind == "podman" else {"parameters.release.source": "/srv"})
    site.halt_on_failure()
    for command in commands:
        site.type(command)

    deliver(members[0], "new")
    with Users(db) as users:
        findings = json.loads(site.type("lockkeeper check --to 3.0-1 --json", 3))["findings"]
        assert [(found["subject"], found["code"]) for found in findings if found["verdict"] == "blocked"] == [("w2", "LK5307")], findings
        deliver(members[1], "rebuilt")
        assert "LK5303" in site.type("lockkeeper upgrade --to 3.0-1 --yes --no-trial", 5)
        site.type(ROLLBACK)
    assert users.acknowledged and not users.failed

    with Users(db) as users:
        assert "LK5002" in site.type("lockkeeper upgrade --to 2.0-1 --yes --no-trial", 5)
        for member in members:
            member.run("! systemctl start shop")
        site.type(ROLLBACK)
        installed("1.0-1")
        deliver(members[1], "new")
        obstacle = "/etc/systemd/system/shop.service.lockkeeper-new" if kind == "podman" else "/etc/shop-refuses-1.0-1"
        members[0].run(f"mkdir {obstacle}")
        assert "LK5308" in site.type("lockkeeper trial --to 3.0-1 --on w1", 3)
        members[0].run(f"rmdir {obstacle}")
        if kind == "deb":
            members[0].run("mount --bind -o ro /usr/bin /usr/bin")
            assert "LK5308" in site.type("lockkeeper trial --to 3.0-1 --on w1", 3)
            members[0].run("umount --lazy /usr/bin")
        site.type("lockkeeper trial --to 3.0-1")
        site.type("lockkeeper upgrade --to 3.0-1 --yes")
    users.kept(site.sql("select name from notes"))
    installed("3.0-1")
    tried = json.loads(site.type("lockkeeper trial --json"))["trials"]["main"]["report"]
    assert (tried["start"], tried["schema"]) == ("healthy", ["1", "3"]), tried
    assert site.sql("select release, uid from runs order by 1") == ["1.0-1|65534", "1.0-1|65534", "3.0-1|65534"]

    for member in members:
        member.run("rm -f /srv/shop-*")
    site.type(ROLLBACK)
    installed("1.0-1")
    assert site.sql("select release from runs") == ["1.0-1"] * 2


def haproxy(host: Host, members: list[Host], check_port: int) -> None:
    lines = ["defaults", "mode http", "retries 0", "timeout connect 5s", "timeout client 60s", "timeout server 60s", "timeout check 5s"]
    lines += ["listen app", "bind :80", "option httpchk GET /health", "option http-server-close"]
    lines += [f"server {member.name} {member.address}:5000 check port {check_port} inter 1s" for member in members]
    host.write("/etc/haproxy/haproxy.cfg", "\n".join(lines) + "\n")
    host.run("systemctl restart haproxy")


def rolling(balancer: str, site: Site) -> None:
    *web, job, db = site.boot("w1", "w2", "job", "db")
    url, members = site.postgres(db, "shop"), [*web, job]
    # 1.1 has nothing to migrate. The migration of 1.2 writes rows, and leaves the schema's version as it is.
    (site.shared / "shop-1.1").write_text(packaging.program("1.1").replace('case "migrate":', 'case "migrate":\n        sys.exit()'))
    (site.shared / "shop-1.2").write_text(packaging.program("1.2"))
    for member in members:
        member.write("/etc/default/shop", f"DATABASE_URL={url}\n", "600")
        member.write("/opt/shop/bin/shop", packaging.program("1.0"), "755")
        name, verb = ("shop-worker", "work") if member is job else ("shop", "serve")
        member.write(f"/etc/systemd/system/{name}.service", packaging.unit(f"/opt/shop/bin/shop {verb}"))
        member.run(f"DATABASE_URL={url} /opt/shop/bin/shop migrate; systemctl enable --now {name}")
    job.write("/etc/systemd/system/tick.service", packaging.unit("/opt/shop/bin/shop tick", "Type=oneshot\nEnvironmentFile=/etc/default/shop"))
    job.write("/etc/systemd/system/tick.timer", "[Timer]\nOnCalendar=*:*:0/4\nAccuracySec=10ms\n[Install]\nWantedBy=timers.target\n")
    job.run("systemctl enable --now tick.timer")
    serve(web, "1.0")
    if balancer == "nginx":
        site.nginx(db, web)
        commands = site.discover("shop", packaging.IN_PLACE)
    else:
        haproxy(db, web, 5000)
        commands = site.discover("shop", packaging.IN_PLACE | {"balancers.front.socket": ""})
        servers = ", ".join(f'{member.name} = "{member.address}:5000"' for member in web)
        site.edit(r"^\[balancers.front\]\n(.+\n)+", f'[balancers.front]\nkind = "health"\nport = 7480\nservers = {{ {servers} }}\n')
    site.edit(r"^\[parameters.schema\]", '[reboot]\npatch = ["/usr/bin/mkdir", "/var/patched"]\n[parameters.schema]\nsame = ["1.0 1.1 1.2"]')
    for command in commands:
        site.type(command)
    if balancer == "health":
        for member in web:
            db.wait(f"curl -sf {member.address}:7480/state")
        haproxy(db, web, 7480)
        db.wait("lockkeeper check")

    with Users(db) as users:
        strategy = "" if balancer == "nginx" else "--strategy rolling"
        ending = json.loads(site.type(f"lockkeeper upgrade --to 1.1 {strategy} --yes --json"))
        assert (ending["result"], ending["outage_ms"]) == ("completed", None), ending
        serve(web, "1.1")
        site.type("lockkeeper plan --reboot -o reboot.plan", 2)
        site.type("lockkeeper apply reboot.plan --yes --follow")
    users.kept(site.sql("select name from notes"))
    assert users.failed == []
    assert [host.boots for host in site.hosts] == [2, 2, 2, 1]
    serve(web, "1.1")
    for member in members:
        member.run("test -d /var/patched")
    job.run("systemctl is-active shop-worker; systemctl is-active tick.timer; systemctl stop tick.timer")
    job.wait("test $(systemctl show -p ActiveState --value tick) = inactive")
    ran = dict(line.split("|") for line in site.sql("select name || ' ' || release, count(*) from notes where length(name) < 20 group by 1"))
    assert "work 1.1" in ran and all(ran[f"tick begins {release}"] == ran[f"tick ends {release}"] for release in ["1.0", "1.1"]), ran

    if balancer == "nginx":
        ending = json.loads(site.type("lockkeeper upgrade --to 1.2 --yes --json"))
        assert ending["result"] == "completed" and ending["outage_ms"] is not None, ending
        assert site.sql("select release from runs where release <> '1.0'") == ["1.2"]
        serve(web, "1.2")


def bare(site: Site) -> None:
    print(site.postgres(site.boot("w1", "w2", "db")[-1], "app"))


CASES = {
    **{kind: partial(shipped, kind) for kind in ["deb", "rpm", "podman"]},
    **{f"rolling-{kind}": partial(rolling, kind) for kind in ["nginx", "health"]},
    "files": files,
    **{f"large-{kind}": partial(large, kind) for kind in ["deb", "in-place", "directories"]},
    **{f"large-{engine}": partial(sized, engine) for engine in ["postgres", "mariadb"]},
    **{f"pause-{engine}": partial(added_outage, engine) for engine in ["postgres", "mariadb"]},
    "guard": guard,
    "changed": changed,
    "workers": workers,
    "odd": odd,
    "asked": asked,
    **{f"earlier-{release}": partial(earlier, release) for release in ["0.3.0", "0.4.0", "0.5.0"]},
    "untrusted": untrusted,
    "removal": removal,
    "alfresco-zip": from_zip,
    "alfresco-playbook": from_playbook,
    "miniflux-pause": pause,
}
