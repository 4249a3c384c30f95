"""`discover` in a terminal and with its flags, on a site that keeps its login where nothing names it; then what `check` observes."""

import json
import os
import pty
import subprocess
import tomllib

from . import packaging
from .site import Site, serve

# By its name alone the file would pass for a sample.
LOGIN, PROGRAM = "/srv/private/login.dist", "/opt/shop/bin/shop"
ANSWERS = {
    "parameters.release.install": f"cp '/srv/new shop/{{version}}' {PROGRAM}",
    "parameters.version.command": f"{PROGRAM} version",
    "parameters.upgrade.command": f"{PROGRAM} migrate",
}


def converse(site: Site, arguments: list[str]) -> list[str]:
    """Types the answer to each question, or only Enter, and returns the keys that were asked for."""
    keyboard, terminal = pty.openpty()
    command = subprocess.Popen(["lockkeeper", *arguments], cwd=site.desk, env=site.environment, stdin=terminal, stdout=terminal, stderr=terminal)
    os.close(terminal)
    asked, shown = [], []
    with open(keyboard, "rb") as screen:
        try:
            for line in screen:
                shown.append(line.decode())
                if b"press enter" in line.lower():
                    asked.append(shown[-3].split(":")[0])
                    os.write(keyboard, f"{ANSWERS.get(asked[-1], '')}\n".encode())
        except OSError:
            # The command has closed the terminal.
            pass
    assert command.wait() == 0, "".join(shown)
    return asked


def asked(site: Site) -> None:
    member, db = site.boot("w1", "db")
    member.write(LOGIN, f"DATABASE_URL={site.postgres(db, 'shop')}\n")
    reads_it = f'os.environ.update([open("{LOGIN}").read().strip().split("=", 1)])\nVERSION = '
    member.write(PROGRAM, packaging.program("1.0").replace("VERSION = ", reads_it, 1), "755")
    member.write("/etc/systemd/system/shop.service", packaging.unit(f"{PROGRAM} serve", "User=nobody"))
    member.run(f"{PROGRAM} migrate; systemctl enable --now shop")
    serve([member], "1.0")

    def bases(options: str) -> list[str | None]:
        values = json.loads(site.type(f"lockkeeper discover w1 db --unit shop --json --force {options}", 2))["values"]
        basis = {value["key"]: value["basis"] for value in values}
        return [basis.get(key) for key in ["databases.main.name", "parameters.schema.query", "parameters.upgrade.files"]]

    # It connects only for a request, so no connection shows its database.
    assert bases("") == ["missing", None, None]
    assert bases(f"--database postgres://{db.address}/shop") == ["chosen", "observed", None]
    answers = [f"--answer databases.main.{answer}" for answer in ["engine=postgres", f"instances={db.address}:5432", "name=shop"]]
    assert bases(" ".join(answers)) == ["chosen", "observed", None]
    assert bases(f"--config {LOGIN}") == ["observed"] * 3
    assert "LK7307" in site.type("lockkeeper discover w1 db --unit shop -o typo --answer parameters.upgrade.comand=x", 1)
    assert not (site.desk / "typo").exists()

    assert set(converse(site, ["discover", "w1", "db", "--unit", "shop", "--force", "--config", LOGIN])) == set(ANSWERS)
    written = tomllib.loads((site.desk / "cluster.toml").read_text())["parameters"]
    assert written["release"]["install"] == ["cp", "/srv/new shop/{version}", PROGRAM]
    site.type("lockkeeper setup hosts.toml --yes")

    def unexplained() -> int:
        return site.type("lockkeeper check --json", 0, 2).count('"LK8040"')

    assert unexplained() == 0
    member.write("/etc/systemd/system/mailer.service", packaging.unit(f"{PROGRAM} work", "User=nobody"))
    member.run("systemctl start mailer")
    assert unexplained() == 1
