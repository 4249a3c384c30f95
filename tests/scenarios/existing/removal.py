"""`setup` prepares the database and nginx, and `setup --remove` leaves the site as it was."""

import json
from typing import Any

from testkit import eventually

from . import packaging
from .hosts import NET, Host
from .site import ROLLBACK, Site, Users, serve

SETUP = "lockkeeper setup hosts.toml"
REMOVE = f"{SETUP} --remove"
RULES = "/etc/postgresql/*/main/pg_hba.conf"
# groupadd and groupdel keep the previous version of their files under these names.
STATE = """find /etc /usr/local ! -name group- ! -name gshadow- \\( -printf '%p %y %m %U:%G %l\\n' -type f -exec md5sum {} + \\)
    find /opt -printf '%p\\n'
    systemctl list-unit-files --no-legend --state=enabled,disabled,static,masked,bad | tr -s ' '
    systemctl list-units --all --plain --no-legend 'lockkeeper*'
    pgrep -ax lockkeeper | grep -v step-runner || true"""
ROLES = """select * from pg_authid; select roleid::regrole, member::regrole from pg_auth_members;
    select datdba::regrole, datistemplate, datconnlimit, a.*
    from pg_database, aclexplode(coalesce(datacl, acldefault('d', datdba))) a where datname = 'shop'"""
# The second look at w2 comes after one round of the removal. Runs take turns to end there by Ctrl-C and by a lost connection.
BREAKING_SSH = """#!/bin/bash
case " $* " in *" w2 "*) ;; *) exec {ssh} "$@" ;; esac
while IFS= read -r line; do
  if [[ $line == '{{"Traces"'* ]] && ((++looks == 2)); then
    [ "$BREAK" != interrupt ] || {{ kill -INT $PPID; sleep 5; }}
    break
  fi
  printf '%s\\n' "$line"
done | {ssh} "$@"
"""


def install(site: Site) -> tuple[list[Host], Host]:
    """nginx has an upstream for both members, and a plain proxy_pass to the first."""
    members, db = packaging.install_in_place(site)
    db.write(
        "/etc/nginx/conf.d/plain.conf",
        f"server {{\n    listen 81;\n    location / {{\n        proxy_pass http://{members[0].address}:5000;\n    }}\n}}\n",
    )
    db.run(f"truncate -s -1 {RULES}")
    site.nginx(db, members)
    return members, db


def write_files(site: Site, w1: Host, w2: Host, db: Host) -> None:
    verifier = site.sql("begin; create role r password 'of-lockkeeper'; select rolpassword from pg_authid where rolname = 'r'; rollback")[2]
    files = {
        "database.password": "of-lockkeeper",
        "login.sql": f"create role lockkeeper login superuser password '{verifier}';",
        "hosts.toml": f"""cluster_file = "cluster.toml"
            members = {{ w1.ssh = "w1", w2.ssh = "w2" }}
            witnesses.db.ssh = "db"
            isolation.allow = ["{NET}.1"]
            secrets.database = "file:database.password"
            [database]
            host = "db"
            port = 5432
            engine = "postgres"
            login = "login.sql"
            rules = ["host all lockkeeper {NET}.0/24 scram-sha-256", "host shop all {NET}.0/24 scram-sha-256"]""",
        "cluster.toml": f"""cluster = "shop"
            profile = "linux"
            members = {{ w1.address = "{w1.address}:7440", w2.address = "{w2.address}:7440" }}
            witnesses.db.address = "{db.address}:7440"
            policy = {{ approvals = 0, on_failure = "halt" }}
            [balancers.front]
            kind = "nginx"
            upstream = "app"
            servers = {{ w1 = "{w1.address}:5000", w2 = "{w2.address}:5000" }}
            executors = ["db"]
            [balancers.plain]
            kind = "nginx"
            upstream = "first"
            servers = {{ w1 = "{w1.address}:5000" }}
            executors = ["db"]
            [databases.main]
            engine = "postgres"
            instances = ["{db.address}:5432"]
            name = "shop"
            backup_method = "auto"
            admin = {{ user = "lockkeeper", password = "file:/etc/lockkeeper/secrets/database" }}
            infrastructure = [{{ login = "postgres" }}]
            [parameters]
            service.units = ["shop"]
            release = {{ kind = "in-place", path = "/opt/shop", install = ["cp", "/mnt/shared/shop-{{version}}", "bin/shop"] }}
            version.command = ["/opt/shop/bin/shop", "version"]
            schema.query = "select version from schema_migrations"
            ready.http = "http://{{member.host}}:5000/health"
            # FILL IN or confirm: a guess
            # upgrade.command = ["/opt/shop/bin/shop", "migrate"]""",
    }
    for name, text in files.items():
        (site.desk / name).write_text("".join(f"{line.strip()}\n" for line in text.splitlines()))
        (site.desk / name).chmod(0o600)


def state(site: Site) -> set[str]:
    """The hosts' configuration, units and processes, and the database's roles and privileges."""
    return {f"{host.name} {line}" for host in site.hosts for line in host.run(STATE).splitlines()} | set(site.sql(ROLES))


def expect_state(site: Site, expected: set[str]) -> None:
    now = state(site)
    assert now == expected, f"new: {sorted(now - expected)}\ngone: {sorted(expected - now)}"


def set_up(site: Site, before: set[str]) -> None:
    refused = site.type(f"{SETUP} --yes", 1)
    assert "LK7311" in refused and "parameters.upgrade.command" in refused, refused
    site.edit("^# (upgrade.command)", r"\1")
    shown = site.type(f"{SETUP} --dry-run --json", 2)
    planned = json.loads(shown)
    assert (len(planned["database"]["rules"]), len(planned["database"]["statements"])) == (2, 1) and "SCRAM" not in shown, shown
    assert sum("/etc/nginx/conf.d/plain.conf" in step["what"] for step in planned["done"]) == 1, shown
    assert "LK7011" in site.type(SETUP, 64)
    expect_state(site, before)
    site.type(f"{SETUP} --yes")
    assert json.loads(site.type(f"{SETUP} --json"))["done"] == []


def expect_refusal(site: Site) -> None:
    before = state(site)
    refusal = json.loads(site.type(f"{REMOVE} --yes --json", 3))
    assert refusal["blocked"] and not refusal["done"], refusal
    expect_state(site, before)


def remove_in_pieces(site: Site) -> dict[str, Any]:
    (site.run / "breaking").mkdir()
    (site.run / "breaking/ssh").write_text(BREAKING_SSH.format(ssh=site.run / "bin/ssh"))
    (site.run / "breaking/ssh").chmod(0o755)
    for how, status in [("interrupt", 130), ("disconnect", 1)] * 3:
        site.type(f"BREAK={how} PATH={site.run}/breaking:$PATH {REMOVE} --yes", status)
    result: dict[str, Any] = json.loads(site.type(f"{REMOVE} --yes --json"))
    return result


def removal(site: Site) -> None:
    members, db = install(site)
    write_files(site, members[0], members[1], db)
    before = state(site)
    set_up(site, before)

    # The migration of 2.0 fails on a row.
    site.sql("insert into notes values (default)")
    assert "LK5002" in site.type("lockkeeper upgrade --to 2.0 --yes --no-trial", 5)
    expect_refusal(site)
    site.type(ROLLBACK)
    site.type("lockkeeper upgrade --to 3.0 --yes")
    serve(members, "3.0")
    db.run(f"lockkeeper nginx server app {members[1].address}:5000 --set maint")
    expect_refusal(site)
    db.run(f"lockkeeper nginx server app {members[1].address}:5000 --set ready")
    site.sql("update schema_migrations set version = 1")
    expect_refusal(site)
    site.sql("update schema_migrations set version = 3")

    databases = set(site.sql("select datname from pg_database"))
    # The login owns the last upgrade's backup, which must stay.
    assert any(name.startswith("lk_copy_") for name in databases), databases
    backups = {(host.name, path) for host in site.hosts for path in host.run("ls -d /var/lib/lockkeeper/backups/* || true").split()}
    assert backups and "lockkeeper" in databases and any("_failed_" in name for name in databases), (backups, databases)
    installed = state(site)
    print(site.type(f"{REMOVE} --dry-run", 2))
    assert "LK7011" in site.type(REMOVE, 64)
    expect_state(site, installed)

    with Users(db) as users:
        result = remove_in_pieces(site)
        db.run("systemctl reload postgresql")
        count = len(users.acknowledged)
        eventually(lambda: more(users, count))
    users.kept(site.sql("select name from notes"))
    assert result["done"] and users.failed == []
    # The interrupted ssh keeps its session, and so the program on w2, for five seconds.
    eventually(lambda: expect_state(site, before), 15)
    print(f"{len(before)} lines of files, units and roles are as before setup; {len(installed - before)} differed before the removal")
    assert set(site.sql("select datname from pg_database")) == databases - {"lockkeeper"}
    assert {(left["host"], left["what"]) for left in result["left"] if left["kind"] == "backup"} >= backups, result
    assert [left["kind"] for left in result["left"] if left["kind"] not in ["backup", "local"]] == ["database"] * 2, result
    for host in site.hosts:
        host.run(" ".join(["ls", *(path for name, path in backups if name == host.name)]))
    assert json.loads(site.type(f"{REMOVE} --json"))["done"] == []
    for member in members:
        member.run("systemctl restart shop")
    db.run("systemctl restart nginx")
    serve(members, "3.0")
    assert db.wait("curl -sf 127.0.0.1:81") == "3.0"

    assert "LK7009" in site.type(f"{SETUP} --dry-run", 1)
    site.type(" ".join(["rm", *(left["what"] for left in result["left"] if left["kind"] == "local")]))
    without_record(site, db)


def more(users: Users, count: int) -> None:
    assert len(users.acknowledged) > count


def without_record(site: Site, db: Host) -> None:
    """As 0.3.0 left a site: the login and its rules were made by hand, and setup recorded nothing."""
    site.sql("create role lockkeeper login superuser password 'of-lockkeeper'")
    db.run(f"printf '\\nhost %s {NET}.0/24 scram-sha-256' 'all lockkeeper' 'shop all' >>$(echo {RULES}); systemctl reload postgresql")
    site.type("rm login.sql")
    before = state(site)
    site.type(SETUP)
    for host in site.hosts:
        host.run("rm /etc/lockkeeper/setup-changes")
    site.type(f"{REMOVE} --yes")
    expect_state(site, before)
