"""The small application as its vendor would ship it."""

from pathlib import Path

from real import downloads

from .hosts import Host, shell
from .site import PASSWORD, Site, serve

# As in many packages, nothing asks whether this host should migrate or start.
AFTER_INSTALL = """set -e
set -a; . /etc/default/shop
/usr/bin/shop version >/var/lib/shop-configured
test ! -e /etc/shop-refuses-$(cut -d' ' -f3 /var/lib/shop-configured)
runuser -u nobody -- /usr/bin/shop migrate
systemctl daemon-reload
systemctl enable shop
systemctl restart shop
"""
PODMAN = "/usr/bin/podman run --rm --replace --name shop --cgroups disabled --network host --env-file /etc/default/shop"
# What `discover` asks about an installation in /opt/shop.
IN_PLACE = {
    "parameters.release.install": ["cp", "/mnt/shared/shop-{version}", "bin/shop"],
    "parameters.version.command": ["/opt/shop/bin/shop", "version"],
    "parameters.upgrade.command": ["/opt/shop/bin/shop", "migrate"],
}


def program(version: str) -> str:
    return Path(__file__).with_name("shop").read_text().replace("@VERSION@", version)


def unit(command: str, settings: str = "User=nobody\nEnvironmentFile=/etc/default/shop\nRestart=on-failure") -> str:
    return f"[Service]\nExecStart={command}\n{settings}\n[Install]\nWantedBy=multi-user.target\n"


def package(kind: str, shared: Path, version: str, name: str) -> None:
    """Makes shop-NAME.KIND."""
    tree = shared / f"tree-{name}"
    files = {"usr/bin/shop": program(f"{version}-1") + f"# {name}\n", "usr/lib/systemd/system/shop.service": unit("/usr/bin/shop serve")}
    if kind == "deb":
        files["DEBIAN/control"] = f"Package: shop\nVersion: 1:{version}-1\nArchitecture: all\nMaintainer: nobody\nDescription: shop\n"
        files["DEBIAN/postinst"] = f"#!/bin/sh\n{AFTER_INSTALL}"
        build = f"dpkg-deb -Znone --build . ../shop-{name}.deb"
    else:
        head = f"Name: shop\nVersion: {version}\nRelease: 1\nSummary: shop\nLicense: none\nBuildArch: noarch\nAutoReq: no\nProvides: /bin/sh\n"
        listed = "".join(f"/{path}\n" for path in files)
        files["spec"] = f"{head}%description\n%install\ncp -a {tree}/usr %buildroot\n%post\n{AFTER_INSTALL}%files\n{listed}"
        build = f"HOME={tree} rpmbuild -bb spec; mv rpmbuild/RPMS/*/*.rpm ../shop-{name}.rpm"
    for path, text in files.items():
        shell(f"install -D -m {644 if path.endswith('service') else 755} /dev/stdin {tree}/{path}", input=text)
    shell(build, cwd=tree)


def image(builder: Host, version: str, name: str) -> None:
    """Makes shop-NAME.podman."""
    builder.write("/shop", program(f"{version}-1") + f"# {name}\n", "755")
    builder.run(f"""
        driver=/usr/lib/python3/dist-packages/psycopg2
        libraries=$(ldd /usr/bin/python3 $driver/*.so | grep -o '/lib[^ :]* ' | sort -u)
        tar -ch --exclude='config-3*' /shop /usr/bin/python3 /usr/lib/python3.11 /etc/passwd $driver $libraries |
          podman import -c 'ENTRYPOINT ["/shop"]' -c 'CMD ["serve"]' -c 'USER nobody' - localhost/shop:{version}-1
        podman save localhost/shop:{version}-1 >/mnt/shared/shop-{name}.podman""")


def download_mariadb(cache: Path) -> None:
    """Fetches Debian's server and clients. A site has no network."""
    directory = cache / "downloads/shop"
    if not (directory / "done").exists():
        downloads.debs(directory, "server", "mariadb-server")
        downloads.debs(directory, "client", "mariadb-client", "python3-pymysql")
        (directory / "done").touch()


def with_mariadb(site: Site, members: list[Host], db: Host) -> str:
    """Installs them, and returns the application's URL."""
    for host in site.hosts:
        downloads.install_debs(host, f"/mnt/downloads/shop/{'client' if host in members else 'server'}")
    site.mariadb(db, "shop")
    return f"mysql://shop:{PASSWORD}@{db.address}/shop"


def install_in_place(site: Site, engine: str = "postgres") -> tuple[list[Host], Host]:
    """Two members that serve 1.0 from /opt/shop, and the database's host."""
    *members, db = site.boot("w1", "w2", "db")
    url = site.postgres(db, "shop") if engine == "postgres" else with_mariadb(site, members, db)
    for version in ["1.0", "2.0", "3.0"]:
        (site.shared / f"shop-{version}").write_text(program(version))
    for member in members:
        member.write("/etc/default/shop", f"DATABASE_URL={url}\n", "600")
        member.write("/opt/shop/bin/shop", program("1.0"), "755")
        member.write("/etc/systemd/system/shop.service", unit("/opt/shop/bin/shop serve"))
        member.run(f"DATABASE_URL={url} /opt/shop/bin/shop migrate; systemctl enable --now shop")
    serve(members, "1.0")
    return members, db
