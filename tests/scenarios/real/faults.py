"""Releases that pass their trial, and fail in production."""

from collections.abc import Mapping, Sequence
from enum import Enum
from pathlib import Path
from typing import NamedTuple

# Where a product listens while its pages fail.
INNER_PORT = 5999


class Cause(NamedTuple):
    """The code of the upgrade's failure, and the actions that may fail first, each with its codes."""

    failure: str
    steps: dict[str, set[str]]


# The second code is for a product that migrates when it starts.
MIGRATION_FAILS = Cause("step-failed", {"upgrade-database": {"LK5002", "LK5010"}})
# Which step notices it depends on the unit's type, and on how soon it exits.
UNIT_EXITS = Cause("step-failed", {"start-service": {"LK5002", "LK5103"}, "prove": {"LK5103"}})
NEVER_HEALTHY = Cause("outage-too-long", {"prove": {"LK6113"}})
PAGE_FAILS = Cause("step-failed", {"prove": {"LK5357"}})


class Fault(Enum):
    """The value is the last number of the faulty release's version."""

    # It writes a row at every start, and in production exits after that.
    EXITS = 91
    # In production it passes its health check, and answers everything else with 500.
    PAGES = 92

    def version(self, sound: str) -> str:
        return f"{sound.rpartition('.')[0]}.{self.value}"

    @property
    def mark(self) -> str:
        """What the release writes to the journal when the fault strikes."""
        return f"planted fault {self.value} has struck"


def launcher(
    fault: Fault,
    version: str,
    *,
    unit: str,
    program: Sequence[str],
    start: Sequence[str],
    url: str,
    row: str,
    port: int,
    health: str,
    inner_arguments: Sequence[str] = (),
    inner_environment: Mapping[str, str] | None = None,
    migrating: str = "",
    python: str = "/usr/bin/python3",
) -> str:
    """A script that takes the place of the product's program, and runs the real `program` with the fault.

    The product is started with the arguments `start`. If it also migrates that way, `migrating` is a variable that is set only then.
    `row` is the SQL that it sends to `url`. The inner arguments or environment move the product from `port` to INNER_PORT.
    """
    release = {"fault": fault.name.lower(), "mark": fault.mark, "version": version, "unit": unit, "program": list(program), "start": list(start)}
    release |= {"migrating": migrating, "url": url, "row": row, "port": port, "health": health, "inner_port": INNER_PORT}
    release |= {"inner_arguments": list(inner_arguments), "inner_environment": dict(inner_environment or {})}
    return f"#!{python}\n{Path(__file__).with_name('launcher.py').read_text()}\n\nlaunch({release!r})\n"
