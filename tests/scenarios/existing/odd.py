"""What `discover` makes of a socket, a quoted environment file and a database whose name needs quotes."""

import tomllib
from urllib.parse import quote

from . import packaging
from .site import PASSWORD, Site, serve

NAME = 'Shop "DB", #1'
RULES = "/etc/postgresql/*/main/pg_hba.conf"


def odd(site: Site) -> None:
    member, db = site.boot("w1", "db")
    url = site.postgres(db, "shop").removesuffix("shop")
    quoted = '"' + NAME.replace('"', '""') + '"'
    db.run("runuser -u postgres psql", f"alter database shop rename to {quoted}; alter system set log_statement = 'all'; select pg_reload_conf()")
    member.write("/opt/shop/bin/shop", packaging.program("1.0"), "755")
    # systemd joins these lines.
    member.write("/etc/default/shop", f"DATABASE_URL={url}\\\n{quote(NAME)}\n", "600")
    member.write("/etc/systemd/system/shop.service", packaging.unit("/opt/shop/bin/shop serve", "DynamicUser=yes\nEnvironmentFile=/etc/default/shop"))
    member.write("/etc/systemd/system/shop.socket", "[Socket]\nListenStream=/run/shop.sock\n")
    member.run("systemctl start shop.socket shop")
    serve([member], "1.0")
    _, login, _ = site.discover("shop", {f"parameters.{key}": ["/bin/true"] for key in ["release.install", "version.command", "upgrade.command"]})
    written = tomllib.loads((site.desk / "cluster.toml").read_text())
    assert (written["databases"]["main"]["name"], written["parameters"]["service"]["units"]) == (NAME, ["shop.service", "shop.socket"])

    rules = tomllib.loads((site.desk / "hosts.toml").read_text())["database"]["rules"]
    db.run(f"cat >>$(echo {RULES})", "".join(f"{rule}\n" for rule in rules))
    site.type(login)
    assert db.run(f"grep -c '^hostssl sameuser' {RULES}") == "1"
    db.run("systemctl restart postgresql")
    db.wait("pg_isready")
    password = (site.desk / "database.password").read_text().strip()
    member.run(f"PGPASSWORD={password} psql -w -h {db.address} -U lockkeeper postgres -c ''")
    db.run("runuser -u postgres psql", f"create role lk_probe login password '{PASSWORD}' in role lockkeeper_temporary")
    enter = f"PGPASSWORD={PASSWORD} psql -w -h {db.address} '{NAME}' -c '' -U"
    # No line of the site has the database's new name, and those that were added are not for the application.
    member.run(f"{enter} lk_probe; ! {enter} shop")
    assert password not in (site.desk / "login.sql").read_text() + db.run("cat /var/log/postgresql/*.log")
