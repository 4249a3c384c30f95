"""Scratch servers of both engines: of this user alone, reached by a socket, gone at the end."""
from __future__ import annotations

import csv
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from typing import Any, Self

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "kit"))
from testkit import kit, wait_for


class Refused(Exception):
    """Something that a person has to read: what was wanted, and what was said."""


def run(argv: list[str], what: str, **more: Any) -> str:
    """What a program printed. One that fails ends the preparation with its own words."""
    more = {"stdin": subprocess.DEVNULL} | more
    if "input" in more:
        more.pop("stdin")
    try:
        done: subprocess.CompletedProcess[str] = subprocess.run(
            argv, check=False, capture_output=True, text=True, errors="replace", **more)
    except FileNotFoundError as error:
        raise Refused(f"{what}: {error.filename} is missing") from error
    if done.returncode:
        words = (done.stderr.strip() or done.stdout.strip()).splitlines()
        raise Refused(f"{what}: {argv[0]} ended with {done.returncode}\n  " + "\n  ".join(words[-12:]))
    return done.stdout


class Server:
    """What both engines' servers have in common: a directory that the server's user owns."""

    user: str

    def __init__(self) -> None:
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="lkapp", dir="/tmp"))
        if os.geteuid() == 0:
            shutil.chown(self.directory, self.user)
        self.directory.chmod(0o755)

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
        shutil.rmtree(self.directory, ignore_errors=True)

    def start(self) -> None:
        raise NotImplementedError

    def stop(self) -> None:
        raise NotImplementedError

    def create(self, name: str) -> None:
        """An empty database, as the one that the tests load the file into."""
        raise NotImplementedError

    def drop(self, name: str) -> None:
        raise NotImplementedError

    def load(self, name: str, text: str, what: str) -> None:
        """Runs a file as the tests do: the first statement that fails ends it."""
        raise NotImplementedError

    def tried(self, name: str, statements: list[str], first: str) -> list[str]:
        """Runs each statement on its own, in a session that begins with `first`: nothing for one that wrote a row, else why it did not."""
        raise NotImplementedError

    def url(self, name: str) -> str:
        """How SQLAlchemy calls a database, for the application's own login."""
        raise NotImplementedError

    def objects(self, name: str, query: str) -> list[dict[str, Any]]:
        """The rows of a query whose only column is a JSON object."""
        raise NotImplementedError


class Postgres(Server):
    user = "postgres"
    options = ("listen_addresses=", "fsync=off", "max_connections=40", "logging_collector=on", "log_destination=csvlog",
               "log_directory=log", "log_filename=server.log", "log_rotation_size=0")

    def start(self) -> None:
        self.data = self.directory / "data"
        run([kit(), "postgres-create", str(self.data)], "a scratch server of PostgreSQL")
        run([kit(), "postgres-start", str(self.data), str(self.directory / "out"), *self.options, f"unix_socket_directories={self.directory}"],
            "a scratch server of PostgreSQL")
        # The roles that the tests' own server has.
        self.psql("postgres", ["-c", "create role appowner; create role app login in role appowner; create role reporting login"])

    def stop(self) -> None:
        if (self.directory / "data" / "postmaster.pid").exists():
            run([kit(), "postgres-stop", str(self.data)], "stopping")

    def psql(self, name: str, more: list[str], what: str = "psql", **options: Any) -> str:
        argv = ["psql", "-X", "-w", "-q", "-A", "-t", "-v", "ON_ERROR_STOP=1", "-U", "postgres", "-h", str(self.directory), "-d", name]
        return run([*argv, *more], what, **options)

    def create(self, name: str) -> None:
        self.psql("postgres", ["-c", f'create database "{name}" owner appowner'])

    def drop(self, name: str) -> None:
        self.psql("postgres", ["-c", f'drop database "{name}" with (force)'])

    def load(self, name: str, text: str, what: str) -> None:
        for line in text.splitlines():
            if line.startswith("-- admin: "):
                self.psql(name, ["-c", line.removeprefix("-- admin: ")], what)
        self.psql(name, ["-c", "set role appowner", "-f", "-"], what, input=text)

    def tried(self, name: str, statements: list[str], first: str) -> list[str]:
        script = "".join(f"{statement};\n\\echo @@ :ROW_COUNT :ERROR :LAST_ERROR_MESSAGE\n" for statement in statements)
        said = self.psql(name, ["-v", "ON_ERROR_STOP=0", "-c", "set role appowner", "-c", first, "-f", "-"], input=script)
        found = re.findall(r"^@@ (\d+) (\w+) ?(.*)$", said, re.MULTILINE)
        return [message if failed == "true" else "" if int(count) else "no row was written" for count, failed, message in found]

    def objects(self, name: str, query: str) -> list[dict[str, Any]]:
        return [json.loads(line) for line in self.psql(name, ["-c", query]).splitlines()]

    def url(self, name: str) -> str:
        return f"postgresql+psycopg2://app@/{name}?host={self.directory}"

    def listen(self, name: str) -> None:
        """From now on every statement that the application sends is noted; what it makes belongs to the owner."""
        self.psql("postgres", ["-c", f'alter role app in database "{name}" set role appowner',
                               "-c", f'alter database "{name}" set log_statement = \'all\''])

    def heard(self, name: str) -> Iterator[str]:
        """Statements that succeeded since, in the words in which they were sent."""
        csv.field_size_limit(sys.maxsize)
        with (self.data / "log" / "server.csv").open(newline="", encoding="utf-8", errors="replace") as log:
            lines = [line for line in csv.reader(log) if line[2] == name]
        # A statement is noted when it begins; one that fails is told of right after, by the same session.
        for line, after in zip(lines, [*lines[1:], None], strict=True):
            words, message = line[13].partition(": ")[::2]
            failed = after is not None and after[11] == "ERROR" and after[5] == line[5]
            if failed or not (words == "statement" or words.startswith("execute")):
                continue
            # Values that came apart from their statement.
            for place, value in sorted(re.findall(r"\$(\d+) = ('(?:[^']|'')*'|NULL)", line[14]), reverse=True):
                message = message.replace(f"${place}", value)
            yield message


class MariaDb(Server):
    user = "mysql"

    def start(self) -> None:
        # Also the schemas for MySQL are made on MariaDB, and both share the cache.
        environment = {name: value for name, value in os.environ.items() if name != "LOCKKEEPER_MYSQL"}
        self.process = subprocess.Popen([kit(), "mariadb", self.directory, "--skip-networking", "--innodb-buffer-pool-size=64M"],
                                        env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        wait_for("a scratch server of MariaDB", lambda: self.client("mysql", ["-e", "select 1"]), ignore=(Refused,))

    @property
    def socket(self) -> pathlib.Path:
        return self.directory / "s.sock"

    def stop(self) -> None:
        if hasattr(self, "process"):
            self.process.terminate()
            self.process.wait()

    def client(self, name: str, more: list[str], what: str = "mariadb", **options: Any) -> str:
        argv = ["mariadb", "--no-defaults", "--default-character-set=utf8mb4", "-N", "-B", "-r", "-u", "root", "-S", str(self.socket), "-D", name]
        return run([*argv, *more], what, **options)

    def url(self, name: str) -> str:
        return f"mysql+pymysql://root@localhost/{name}?unix_socket={self.socket}&charset=utf8mb4"

    def dump(self, name: str) -> str:
        """What makes the same database again, in the server's words, which stay the same over any number of dumps."""
        return run(["mariadb-dump", "--no-defaults", "-u", "root", "-S", str(self.socket), "--skip-comments", "--hex-blob", "--routines",
                    "--triggers", "--events", "--default-character-set=utf8mb4", name], f"dumping {name}")

    def create(self, name: str) -> None:
        self.client("mysql", ["-e", f"create database `{name}` character set utf8mb4"])

    def drop(self, name: str) -> None:
        self.client("mysql", ["-e", f"drop database `{name}`"])

    def load(self, name: str, text: str, what: str) -> None:
        for line in text.splitlines():
            if line.startswith("-- admin: "):
                self.client("mysql", ["-e", line.removeprefix("-- admin: ")], what)
        self.client(name, [], what, input=text)

    def tried(self, name: str, statements: list[str], first: str) -> list[str]:
        # After a statement that failed, the server says -1, and its diagnostics say why.
        why = "get diagnostics condition 1 @why = message_text"
        script = "".join(f"set @why = '';\n{statement};\nset @rows = row_count();\n{why};\nselect '@@', @rows, @why;\n" for statement in statements)
        argv = ["mariadb", "--no-defaults", "--default-character-set=utf8mb4", "-N", "-B", "-f", "-u", "root", "-S", str(self.socket), "-D", name]
        done = subprocess.run(argv, input=f"{first};\n{script}", check=False, capture_output=True, text=True, errors="replace")
        return ["" if int(count) > 0 else f"row count {count}: {why}" for count, why in re.findall(r"^@@\t(-?\d+)\t(.*)$", done.stdout, re.MULTILINE)]

    def objects(self, name: str, query: str) -> list[dict[str, Any]]:
        return [json.loads(line) for line in self.client(name, ["-e", query]).splitlines()]
