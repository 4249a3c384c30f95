"""Releases of 200,000 files, through trial, upgrade and rollback."""

import json
import os

from . import packaging
from .hosts import shell
from .site import ROLLBACK, Site, serve

FILES = int(os.environ.get("LOCKKEEPER_TEST_FILES", "200000"))
UNIT = packaging.unit("/opt/shop/current/bin/shop serve")
PARAMETERS: dict[str, dict[str, str | list[str]]] = {
    "deb": {"release.source": "/mnt/shared"},
    "in-place": {
        "release.path": "/opt/shop/current",
        "release.install": ["tar", "-xf", "/mnt/shared/shop-{version}.tar"],
        "version.command": ["/opt/shop/current/bin/shop", "version"],
    },
    "directories": {"release.source": "/mnt/shared/{version}/opt/shop/current", "upgrade.command": ["/opt/shop/{version}/bin/shop", "migrate"]},
}


def build(site: Site, kind: str, version: str) -> None:
    """Every file differs between two versions."""
    top = site.shared / version
    tree = top / "opt/shop/current"
    shell(f"install -D /dev/stdin {tree}/bin/shop", input=packaging.program(version))
    for number in range(FILES):
        file = tree / f"vendor/extensions/extension-{number // 200}/resources/translations/messages-{number}.json"
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(version)
    if kind == "deb":
        control = f"Package: shop\nVersion: {version}\nArchitecture: all\nMaintainer: nobody\nDescription: shop\n"
        shell(f"install -D /dev/stdin DEBIAN/control; dpkg-deb -Zgzip -z1 --build . ../shop-{version}.deb", input=control, cwd=top)
    elif kind == "in-place":
        shell(f"tar -cf {site.shared}/shop-{version}.tar .", cwd=tree)


def large(kind: str, site: Site) -> None:
    member, db = site.boot("w1", "db")
    url = site.postgres(db, "shop")
    for version in ["1.0", "3.0"]:
        build(site, kind, version)
    install = {
        "deb": "dpkg -i /mnt/shared/shop-1.0.deb",
        "in-place": "cp -a /mnt/shared/1.0/opt/shop /opt",
        "directories": "cp -a /mnt/shared/1.0/opt/shop /opt; cd /opt/shop; mv current 1.0; ln -s 1.0 current",
    }
    member.write("/etc/default/shop", f"DATABASE_URL={url}\n", "600")
    member.write("/etc/systemd/system/shop.service", UNIT)
    member.run(f"{install[kind]}; DATABASE_URL={url} /opt/shop/current/bin/shop migrate; systemctl enable --now shop")
    serve([member], "1.0")
    site.nginx(db, [member])
    parameters = {"upgrade.command": ["/opt/shop/current/bin/shop", "migrate"], **PARAMETERS[kind]}
    answers = " ".join(f"--answer 'parameters.{key}={json.dumps(value)}'" for key, value in parameters.items())
    site.type(f"lockkeeper discover w1 db --unit shop {answers}", 0, 2)
    site.type("sed -i '/^# FILL IN or confirm/{n;s/^# *//}' cluster.toml; lockkeeper setup hosts.toml --yes")
    assert f'kind = "{kind}"' in (site.desk / "cluster.toml").read_text()

    site.type("lockkeeper trial --to 3.0")
    for command, version in [("lockkeeper upgrade --to 3.0 --yes", "3.0"), (ROLLBACK, "1.0")]:
        site.type(command)
        serve([member], version)
        assert member.run(f"grep -rlxF {version} /opt/shop/current/vendor | wc -l") == str(FILES)
