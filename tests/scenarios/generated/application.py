"""Installs the application's files on a host."""

import json
import shutil
from pathlib import Path

from . import packages, schemas
from .choices import Choices
from .hosts import DATABASE, OTHER, Host

PROGRAMS = Path(__file__).with_name("programs")
OLD, NEW = "1.0", "2.0"
CACHE_PORT = 6379
SEARCH_INDEX = "/srv/data/search-index"


def login(engine: str, port: int, user: str, password: str, database: str = "shop") -> str:
    return json.dumps({"engine": engine, "host": DATABASE, "port": port, "user": user, "password": password, "database": database}, indent=1)


def copy_programs(host: Host, directory: str, *names: str) -> None:
    for name in names:
        host.write(f"{directory}/{name}", (PROGRAMS / name).read_text(), 0o755)


def install_base(host: Host, database_login: str) -> None:
    copy_programs(host, "bin", "backup", "cache.py", "client.py", "control", "job.py", "store.py")
    host.write("etc/database.json", database_login)
    host.write("log/shop.log", "")
    (host.files / "data").mkdir()
    shutil.chown(host.files / "data", "nobody")


def install_release(host: Host, directory: str, version: str, query: str, opens: list[str]) -> None:
    copy_programs(host, directory, "server.py", "migrate.py", "store.py")
    host.write(f"{directory}/VERSION", version + "\n")
    host.write(f"{directory}/release.json", json.dumps({"version": version, "query": query, "opens": opens}))


def write_old_release(host: Host, old: str) -> None:
    install_release(host, old, OLD, "select count(price) from items", [])
    host.write(f"{old}/migration.json", json.dumps({"statements": ["update meta set version = 1"], "cache": None, "creates": []}))


def write_new_release(host: Host, new: str, choices: Choices) -> None:
    tool = choices["tool"]
    opens = ["/srv/data/missing/plugins"] if tool == "release-broken" else [SEARCH_INDEX]
    install_release(host, new, NEW, "select count(stock) from items, tags", opens)
    migration = {
        "statements": schemas.migration(choices),
        "cache": [OTHER, CACHE_PORT] if tool == "needs-cache" else None,
        # Every tool writes a file, which a trial must not leave on the host.
        "creates": [SEARCH_INDEX if tool == "root-file" else "/srv/data/migrated"],
    }
    host.write(f"{new}/migration.json", json.dumps(migration))


def install_trees(host: Host, choices: Choices) -> None:
    in_place = choices["release"] == "in-place"
    write_old_release(host, "app/current" if in_place else f"app/{OLD}")
    if not in_place:
        (host.files / "app/current").symlink_to(OLD)
    if host.name != choices["missing"]:
        write_new_release(host, f"source/{NEW}" if in_place or choices["layout"] == "copied" else f"app/{NEW}", choices)


def install_packages(members: list[Host], choices: Choices) -> None:
    kind, builder = choices["release"], members[0]
    for host in members:
        packages.isolate(host, kind)
    write_old_release(builder, f"build/{OLD}/srv/app/current")
    write_new_release(builder, f"build/{NEW}/srv/app/current", choices)
    built = {version: packages.build(builder, kind, version) for version in (OLD, NEW)}
    for host in members:
        (host.files / "source").mkdir()
        for version in [OLD] if host.name == choices["missing"] else built:
            (host.files / f"source/shop-{version}.{kind}").write_bytes(built[version])
        packages.install(host, kind, f"/srv/source/shop-{OLD}.{kind}")


def install_releases(members: list[Host], choices: Choices) -> None:
    if choices["release"] in packages.KINDS:
        install_packages(members, choices)
    else:
        for host in members:
            install_trees(host, choices)


def make_current_a_directory(host: Host) -> None:
    (host.files / "app/current").unlink()
    shutil.copytree(host.files / "app" / OLD, host.files / "app/current")


def make_current_a_link(host: Host) -> None:
    current = host.files / "app/current"
    if not current.is_symlink():
        shutil.rmtree(current)
        current.symlink_to(OLD)
