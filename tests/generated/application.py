"""Installs the application's files on a host."""

import json
import shutil
from pathlib import Path

from . import schemas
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
    copy_programs(host, "bin", "backup", "cache.py", "client.py", "control", "store.py")
    host.write("etc/database.json", database_login)
    host.write("log/shop.log", "")
    (host.files / "data").mkdir()
    shutil.chown(host.files / "data", "nobody")


def install_release(host: Host, directory: str, version: str, query: str, opens: list[str]) -> None:
    copy_programs(host, directory, "server.py", "migrate.py", "store.py")
    host.write(f"{directory}/VERSION", version + "\n")
    host.write(f"{directory}/release.json", json.dumps({"version": version, "query": query, "opens": opens}))


def install_releases(host: Host, choices: Choices) -> None:
    tool = choices["tool"]
    install_release(host, f"app/{OLD}", OLD, "select count(price) from items", [])
    (host.files / "app/current").symlink_to(OLD)
    new = f"source/{NEW}" if choices["layout"] == "copied" else f"app/{NEW}"
    opens = ["/srv/data/missing/plugins"] if tool == "release-broken" else [SEARCH_INDEX]
    install_release(host, new, NEW, "select count(stock) from items, tags", opens)
    migration = {
        "statements": schemas.migration(choices),
        "cache": [OTHER, CACHE_PORT] if tool == "needs-cache" else None,
        # Every tool writes a file, which a trial must not leave on the host.
        "creates": [SEARCH_INDEX if tool == "root-file" else "/srv/data/migrated"],
    }
    host.write(f"{new}/migration.json", json.dumps(migration))


def make_current_a_directory(host: Host) -> None:
    (host.files / "app/current").unlink()
    shutil.copytree(host.files / "app" / OLD, host.files / "app/current")


def make_current_a_link(host: Host) -> None:
    current = host.files / "app/current"
    if not current.is_symlink():
        shutil.rmtree(current)
        current.symlink_to(OLD)
