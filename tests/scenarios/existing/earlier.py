"""0.3.0 discovers, sets up and upgrades a site. This release's package updates it, rolls that upgrade back, and is removed."""

import json

from . import packaging
from .hosts import shell
from .site import ROLLBACK, Site, Users, serve

ANSWERS = {
    "parameters.release.install": ["cp", "/mnt/shared/shop-{version}", "bin/shop"],
    "parameters.version.command": ["/opt/shop/bin/shop", "version"],
    "parameters.upgrade.command": ["/opt/shop/bin/shop", "migrate"],
}


def earlier(site: Site) -> None:
    *members, db = site.boot("w1", "w2", "db")
    url = site.postgres(db, "shop")
    for version in ["1.0", "3.0"]:
        (site.shared / f"shop-{version}").write_text(packaging.program(version))
    for member in members:
        member.write("/etc/default/shop", f"DATABASE_URL={url}\n", "600")
        member.write("/opt/shop/bin/shop", packaging.program("1.0"), "755")
        member.write("/opt/shop/uploads/before", "before")
        member.write("/etc/systemd/system/shop.service", packaging.unit("/opt/shop/bin/shop serve"))
        member.run(f"DATABASE_URL={url} /opt/shop/bin/shop migrate; systemctl enable --now shop")
    serve(members, "1.0")
    site.sql("insert into notes (name) values ('before')")
    site.nginx(db, members)

    def on_the_desk(name: str) -> str:
        package = site.cache / f"downloads/earlier/{name}.deb"
        shell(f"dpkg-deb --fsys-tarfile {package} | tar -xO ./usr/bin/lockkeeper >{site.run}/bin/lockkeeper")
        return str(package)

    old = on_the_desk("old")
    for command in site.discover("shop", ANSWERS, options=""):
        site.type(f"{command} --package {old}" if command.startswith("lockkeeper setup") else command)
    assert {host.run("lockkeeper --version") for host in site.hosts} == {site.type("lockkeeper --version").strip()} == {"lockkeeper 0.3.0"}
    site.type("lockkeeper upgrade --to 3.0 --yes")
    serve(members, "3.0")
    for member in members:
        member.write("/opt/shop/uploads/after", "after")

    with Users(db) as users:
        for host in site.hosts:
            host.run("PATH=$PATH:/sbin:/bin dpkg -i /mnt/downloads/earlier/new.deb")
    users.kept(site.sql("select name from notes"))
    assert not users.failed
    on_the_desk("new")
    version = site.type("lockkeeper --version").split()[1]
    assert version != "0.3.0" and json.dumps(json.loads(site.type("lockkeeper members --json"))).count(f'"{version}"') >= len(site.hosts)

    assert json.loads(site.type("lockkeeper rollback --dry-run --json"))["loses_data"]
    site.type(ROLLBACK)
    serve(members, "1.0")
    assert site.sql("select version, name from schema_migrations, notes") == ["1|before"]
    assert [member.run("cat /opt/shop/uploads/{before,after}") for member in members] == ["beforeafter"] * 2

    site.type("lockkeeper upgrade --to 3.0 --yes")
    with Users(db) as users:
        site.type("lockkeeper setup hosts.toml --remove --yes")
    users.kept(site.sql("select name from notes"))
    assert not users.failed
    for host in site.hosts:
        host.run("! pgrep -x lockkeeper")
    for member in members:
        member.run("systemctl restart shop")
    serve(members, "3.0")
