"""An earlier release discovers, sets up and upgrades a site. This release's package updates it, rolls that upgrade back, and is removed."""

import json

from . import packaging
from .hosts import shell
from .site import ROLLBACK, Site, Users, serve


def earlier(release: str, site: Site) -> None:
    members, db = packaging.install_in_place(site)
    for member in members:
        member.write("/opt/shop/uploads/before", "before")
    site.sql("insert into notes (name) values ('before')")
    site.nginx(db, members)

    def on_the_desk(name: str) -> str:
        package = site.cache / f"downloads/earlier-{release}/{name}.deb"
        shell(f"dpkg-deb --fsys-tarfile {package} | tar -xO ./usr/bin/lockkeeper >{site.run}/bin/lockkeeper")
        return str(package)

    old = on_the_desk("old")
    for command in site.discover("shop", packaging.IN_PLACE, options=""):
        site.type(f"{command} --package {old}" if command.startswith("lockkeeper setup") else command)
    assert {host.run("lockkeeper --version") for host in site.hosts} == {site.type("lockkeeper --version").strip()} == {f"lockkeeper {release}"}
    site.type("lockkeeper upgrade --to 3.0 --yes")
    serve(members, "3.0")
    for member in members:
        member.write("/opt/shop/uploads/after", "after")

    with Users(db) as users:
        for host in site.hosts:
            host.run(f"PATH=$PATH:/sbin:/bin dpkg -i /mnt/downloads/earlier-{release}/new.deb")
    users.kept(site.sql("select name from notes"))
    assert not users.failed
    on_the_desk("new")
    version = site.type("lockkeeper --version").split()[1]
    assert json.dumps(json.loads(site.type("lockkeeper members --json"))).count(f'"{version}"') >= len(site.hosts)
    # Until the next release, this build has the version of the last one.
    running = {host.run("sha256sum </proc/$(systemctl show -P MainPID lockkeeper)/exe") for host in site.hosts}
    assert running == {shell(f"sha256sum <{site.run}/bin/lockkeeper")}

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
