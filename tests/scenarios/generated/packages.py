"""The application as deb and rpm packages, whose script migrates. Every command runs on a host with a package database of its own."""

from pathlib import Path

from .hosts import Host

KINDS = ("deb", "rpm")
REVISION = "1"
MIGRATE = ["/srv/app/current/migrate.py", "/srv/etc/database.json"]
# Databases, Lockkeeper's store of releases, logs, caches and hooks. The packages' own files are all in /srv.
PRIVATE = ("/var/lib", "/var/log", "/var/cache/apt", "/etc/apt", "/etc/dpkg")
RPM_MACROS = Path("/usr/lib/rpm/macros")


def isolate(host: Host, kind: str) -> None:
    host.write("system/var/lib/dpkg/status", "")
    for directory in (*PRIVATE, "/var/lib/dpkg/info", "/var/lib/dpkg/updates", "/etc/apt/apt.conf.d", "/etc/apt/preferences.d"):
        (host.files / f"system{directory}").mkdir(parents=True, exist_ok=True)
    for directory in PRIVATE:
        host.run("mount", "--bind", f"/srv/system{directory}", directory)
    if kind == "rpm":
        # Debian's rpm has its database in the user's home.
        host.write("system/macros", RPM_MACROS.read_text() + "\n%_dbpath /var/lib/rpm\n%_tmppath /run\n")
        host.run("mount", "--bind", "/srv/system/macros", RPM_MACROS)
        host.run("sh", "-c", 'test "$(rpm --eval %_dbpath)" = /var/lib/rpm')


def build(host: Host, kind: str, version: str) -> bytes:
    """Packs what is in /srv/build/VERSION."""
    root, migrate = f"build/{version}", " ".join(MIGRATE)
    if kind == "deb":
        control = f"Package: shop\nVersion: {version}-{REVISION}\nArchitecture: all\nMaintainer: Shop <shop@example.com>\nDescription: shop\n"
        host.write(f"{root}/DEBIAN/control", control)
        host.write(f"{root}/DEBIAN/postinst", f'#!/bin/sh\n[ "$1" != configure ] || {migrate}\n', 0o755)
        host.run("dpkg-deb", "-Znone", "--build", f"/srv/{root}", "/srv/build/shop.deb")
    else:
        host.write("build/shop.spec", f"""Name: shop
Version: {version}
Release: {REVISION}
Summary: shop
License: none
BuildArch: noarch
AutoReqProv: no
# The host's database has no other package.
Provides: /bin/sh
%description
shop
%post -p /bin/sh
{migrate}
%files
/srv/app/current
""")
        macros = ("_topdir /srv/build", "_rpmdir /srv/build", "_rpmfilename shop.rpm")
        host.run("rpmbuild", "-bb", f"--buildroot=/srv/{root}", *(f"--define={macro}" for macro in macros), "/srv/build/shop.spec")
    return (host.files / f"build/shop.{kind}").read_bytes()


def install(host: Host, kind: str, file: str) -> None:
    host.run("dpkg" if kind == "deb" else "rpm", "--install", file)


def installed(host: Host, kind: str) -> str:
    """The application's version, or whatever else the package manager says."""
    query = ["dpkg-query", "-Wf", "${db:Status-Status} ${Version}"] if kind == "deb" else ["rpm", "-q", "--qf", "%{VERSION}-%{RELEASE}"]
    return host.run(*query, "shop", must=False, log="polls").stdout.removeprefix("installed ").removesuffix(f"-{REVISION}")
