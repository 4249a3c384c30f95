"""Discovers, sets up and upgrades sites of hosts with systemd."""

import argparse
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from pathlib import Path

from testkit import kit

from .cases import CASES, bare
from .hosts import shell
from .packaging import download_mariadb
from .site import Site


def play(name: str, case: Callable[[Site], None], cache: Path, keep: bool) -> bool:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    run, began, passed = Path(tempfile.mkdtemp(prefix=f"{name}.", dir=cache)), time.monotonic(), False
    site = Site(cache, run)
    try:
        try:
            case(site)
            passed = True
        except Exception:
            traceback.print_exc()
        print(f"{name}: {'ok' if passed else 'FAILED'} after {time.monotonic() - began:.0f} s")
        if keep:
            print(f"kept; {site.shared} is /mnt/shared on the hosts; enter with: {site.entrance()}")
            print(*(f"enter {host.name} with: {host.entrance()} bash" for host in site.hosts), sep="\n")
            signal.pause()
    finally:
        for host in site.hosts:
            host.end()
        shutil.rmtree(run)
    return passed


def passes(command: list[str]) -> bool:
    """Runs a case in its own process. SIGTERM is passed on, so that the case takes its hosts down."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with subprocess.Popen(command) as case:
        try:
            return case.wait() == 0
        except SystemExit:
            case.terminate()
            raise


def main() -> bool:
    parser = argparse.ArgumentParser("tests/existing-sites", description=__doc__)
    parser.add_argument("cases", nargs="*", metavar="CASE", default=list(CASES), help=f"{', '.join(CASES)} (default: all of these), or bare")
    parser.add_argument("--keep", action="store_true", help="keep the hosts until this is ended")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    options, cache = parser.parse_args(), Path(shell("tests/runner/cache-directory"), "existing")
    if unknown := set(options.cases) - {*CASES, "bare"}:
        parser.error(f"no such case: {', '.join(unknown)}")
    if options.inside:
        return play(options.cases[0], CASES.get(options.cases[0], bare), cache, options.keep)
    large = [case for case in options.cases if case.startswith(("alfresco", "earlier", "miniflux"))]
    parts = {case if case.startswith("earlier-") else case.split("-")[0] for case in large}
    for part in ["base", *parts]:
        subprocess.run(["tests/scenarios/existing/prepare", cache, part], check=True)
    if any(case.endswith("-mariadb") for case in options.cases):
        download_mariadb(cache)
    alone = [kit(), "isolated", sys.executable, "-Bum", "existing.main", "--inside", *["--keep"] * options.keep]
    return not [case for case in options.cases if not passes([*alone, case])]


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
