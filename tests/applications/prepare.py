#!/usr/bin/env python3
"""Makes one .sql file of each real application: its own schema, and rows in its tables. tests/schemas takes them through the cycle.

Packages come from their registries by the ordinary clients; all that is made lies in the cache and is used again."""
from __future__ import annotations

import argparse
import concurrent.futures
import fcntl
import glob
import gzip
import hashlib
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tomllib
from typing import Any

import commands
import fetch
import rows
from servers import MariaDb, Postgres, Refused, Server

HERE = pathlib.Path(__file__).resolve().parent
ENGINES: dict[str, type[Server]] = {"postgres": Postgres, "mariadb": MariaDb}
# MySQL gets the schemas for MariaDB, except these, which it rejects.
NOT_ON_MYSQL = {"jabberd": "a key longer than its TINYTEXT", "request-tracker": "a table named Groups, unquoted",
                "spring-batch": "sequences", "wagtail": "the type UUID"}
# An application of whose tables fewer have rows proves little.
FILLED = 0.8


def applications() -> list[dict[str, Any]]:
    known: list[dict[str, Any]] = tomllib.loads((HERE / "applications.toml").read_text())["application"]
    return known


def named(recipe: dict[str, Any], source: str, engine: str) -> list[str]:
    """The packages of one registry that an application's schema for an engine is in."""
    found = recipe.get(source, [])
    found = found.get(engine, []) if isinstance(found, dict) else found
    return [found] if isinstance(found, str) else found


def packages(recipe: dict[str, Any], engine: str, cache: pathlib.Path) -> list[pathlib.Path]:
    """Where they were unpacked."""
    places = [fetch.debian(package, cache) for package in named(recipe, "debian", engine)]
    places += [fetch.jar(artifact, cache) for artifact in named(recipe, "maven", engine)]
    if "python" in recipe:
        places.append(fetch.python(recipe["name"], recipe["date"], named(recipe, "python", engine), cache))
    return places


def text(recipe: dict[str, Any], engine: str, places: list[pathlib.Path]) -> str:
    """The application's own files for an engine, one after another."""
    whole: list[str] = []
    seen: set[str] = set()
    for pattern in recipe[engine]:
        if pattern.startswith("--") or pattern.endswith(";"):
            whole.append(pattern)
            continue
        found = sorted(file for place in places for file in glob.glob(str(place / pattern), recursive=True))
        if not found:
            raise Refused(f"{recipe['name']}: its packages hold no {pattern}")
        for file in (file for file in found if file not in seen):
            seen.add(file)
            raw = pathlib.Path(file).read_bytes()
            whole.append((gzip.decompress(raw) if file.endswith(".gz") else raw).decode("utf-8-sig"))
    return "\n".join(line for line in "\n".join(whole).split("\n") if line.strip() not in recipe.get("without", [])) + "\n"


def make(recipe: dict[str, Any], engine: str, server: Server, places: list[pathlib.Path]) -> tuple[str, str]:
    """The file of one application, and a line that says what it holds."""
    name = recipe["name"]
    server.create(name)
    try:
        if "run" in recipe or "django" in recipe:
            schema = commands.schema(recipe, engine, server, places)
        else:
            schema = text(recipe, engine, places)
            server.load(name, schema, f"{name} on {engine}")
        written, tables, empty = rows.fill(server, name, recipe.get("session", {}).get(engine))
    finally:
        server.drop(name)
    filled = tables - len(empty)
    if not tables or filled < FILLED * tables:
        why = "".join(f"\n  {table}: {refusal}" for table, refusal in list(empty.items())[:20])
        raise Refused(f"{name} on {engine}: only {filled} of {tables} tables have rows{why}")
    return schema + "".join(f"{statement};\n" for statement in written), f"rows in {filled} of {tables} tables"


def source(recipe: dict[str, Any]) -> str:
    """The registry and the package that is named first."""
    kind = next(kind for kind in ("debian", "maven", "python") if kind in recipe)
    packages = [package for engine in ENGINES for package in named(recipe, kind, engine) if not package.startswith("--")]
    return f"{kind} {packages[0]}"


def made_by(recipe: dict[str, Any]) -> str:
    """What a file is made of: another recipe or another program makes another file."""
    programs = ["rows.py", "values.py", *(["commands.py"] if "run" in recipe or "django" in recipe else [])]
    program = b"".join((HERE / file).read_bytes() for file in programs)
    return hashlib.sha256(program + repr(sorted(recipe.items())).encode()).hexdigest()


def prepare(wanted: list[dict[str, Any]], engine: str, cache: pathlib.Path, into: pathlib.Path) -> list[str]:
    """Makes what is not there yet; what went wrong is told at the end."""
    shutil.rmtree(into, ignore_errors=True)
    into.mkdir(parents=True)
    (cache / engine).mkdir(parents=True, exist_ok=True)
    missing: list[tuple[dict[str, Any], str, pathlib.Path]] = []
    wrong: list[str] = []
    for recipe in wanted:
        key = made_by(recipe)
        file = cache / engine / f"{recipe['name']}.sql"
        if file.is_file() and file.open(encoding="utf-8").readline().split()[1:2] == [key]:
            os.link(file, into / file.name)
        else:
            missing.append((recipe, key, file))
    if not missing:
        return wrong
    with concurrent.futures.ThreadPoolExecutor(4) as pool, ENGINES[engine]() as server:
        jars = pool.submit(fetch.maven, [artifact for recipe, _, _ in missing for artifact in named(recipe, "maven", engine)], cache)
        fetched = [pool.submit(packages, recipe, engine, cache) for recipe, _, _ in missing]
        for (recipe, key, file), places in zip(missing, fetched, strict=True):
            try:
                if "maven" in recipe:
                    jars.result()
                made, told = make(recipe, engine, server, places.result())
                file.write_text(f"-- {key}\n-- {recipe['name']}: {told}\n{made}", encoding="utf-8")
                os.link(file, into / file.name)
                print(f"{engine:9}{recipe['name']:24}{told}", flush=True)
            except Refused as refused:
                wrong.append(str(refused))
                print(f"{engine:9}{recipe['name']:24}FAILED: {refused}", flush=True)
    return wrong


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("into", type=pathlib.Path, nargs="?", help="directory for the files: INTO/postgres/*.sql, INTO/mariadb/*.sql")
    parser.add_argument("name", nargs="*", help="only these applications")
    parser.add_argument("--core", action="store_true", help="only those that tests/run takes")
    parser.add_argument("--list", action="store_true", help="say what there is, and make nothing")
    parser.add_argument("--engine", choices=[*ENGINES, "mysql"], help="only this engine")
    options = parser.parse_intermixed_args()
    # The scratch servers end with this program, however it is told to end.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    known = applications()
    unknown = set(options.name) - {recipe["name"] for recipe in known}
    if unknown:
        print(f"no application is called {', '.join(sorted(unknown))}; --list names them", file=sys.stderr)
        return 64
    if options.list:
        for recipe in known:
            print(f"{recipe['name']:20}{' '.join(engine for engine in ENGINES if engine in recipe):18}{source(recipe)}")
        return 0
    if not options.into:
        parser.error("into which directory?")
    cache = pathlib.Path(subprocess.check_output([HERE.parent / "runner" / "cache-directory"], text=True).strip()) / "schemas"
    cache.mkdir(parents=True, exist_ok=True)
    wrong = []
    with (cache / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        for target in [options.engine] if options.engine else ENGINES:
            engine = "mariadb" if target == "mysql" else target
            wanted = [recipe for recipe in known if engine in recipe and (recipe["name"] in options.name or not options.name)]
            wanted = [recipe for recipe in wanted if not options.core or engine in recipe.get("core", [])]
            for recipe in [recipe for recipe in wanted if target == "mysql" and recipe["name"] in NOT_ON_MYSQL]:
                print(f"{target:9}{recipe['name']:24}left out: MySQL rejects {NOT_ON_MYSQL[recipe['name']]}")
                wanted.remove(recipe)
            wrong += prepare(wanted, engine, cache, options.into / target)
    for one in wrong:
        print(f"prepare.py: {one}", file=sys.stderr)
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
