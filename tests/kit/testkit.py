"""The test kit for Python: its command, and waiting. LOCKKEEPER_SLOWNESS=3 makes every limit three times as long."""

import functools
import os
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TypeVar

T = TypeVar("T")
HERE = Path(__file__).resolve().parent
SYSTEMD_HOST = HERE / "systemd-host"


class HarnessError(Exception):
    """The site could not be built or driven, so it says nothing about Lockkeeper."""


@functools.cache
def kit() -> str:
    """The path of the command `kit`. The first call builds it if necessary, and tells the processes started from then on."""
    os.environ["LOCKKEEPER_KIT"] = subprocess.check_output([HERE / "path"], text=True).strip()
    return os.environ["LOCKKEEPER_KIT"]


def attempts(seconds: float, interval: float) -> Iterator[bool]:
    """Yields once for each attempt, and says whether it is the last."""
    deadline = time.monotonic() + seconds * int(os.environ.get("LOCKKEEPER_SLOWNESS", "1"))
    while time.monotonic() < deadline:
        yield False
        time.sleep(interval)
    yield True


def wait_for(what: str, probe: Callable[[], T], interval: float = 0.2, ignore: tuple[type[Exception], ...] = ()) -> T:
    """The first true value of the probe, within 90 seconds."""
    for last in attempts(90, interval):
        try:
            if found := probe():
                return found
        except ignore:
            if last:
                raise
    raise HarnessError(f"timed out waiting for {what}")


def eventually(attempt: Callable[[], T], seconds: int = 180) -> T:
    """The result of the first attempt whose assertions hold."""
    for last in attempts(seconds, 0.3):
        try:
            return attempt()
        except (AssertionError, OSError):
            if last:
                raise
    raise AssertionError("the last attempt returns or raises")
