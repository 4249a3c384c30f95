"""Upgrades while PostgreSQL fails over under Patroni, and prints how each run has ended. Tests the binary in $LOCKKEEPER_BIN."""

import argparse
import fnmatch
import json
import os
import shutil
import signal
import sys
import tempfile
import time
from pathlib import Path

from generated.hosts import start_isolated

from . import oracle
from .database import make_template
from .scenarios import CELLS, FAULTS, MOMENTS, ROUTES, SCENARIOS

RUN_SECONDS = 900
OUTCOMES = {"completed": "upgraded", "aborted": "rolled back", "restored": "rolled back"}
WRONG, NO_RESULT = "WRONG", "NO RESULT"


class Run:
    def __init__(self, name: str, binary: Path, template: Path) -> None:
        self.name, self.began = name, time.monotonic()
        self.directory = Path(tempfile.mkdtemp(prefix=f"failover-{name.replace('/', '-')}-"))
        self.directory.chmod(0o755)
        self.process = start_isolated(self.directory, "failovers.run", name, self.directory, binary, template)

    def over(self) -> bool:
        return self.process.poll() is not None or time.monotonic() - self.began > RUN_SECONDS

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()

    def report(self, keep: bool) -> str:
        """Prints the result, and returns it for the table."""
        if self.process.returncode == 0:
            result = json.loads((self.directory / "result.json").read_text())
            notes, typed = result["problems"], result["typed"]
            outcome = WRONG if notes else OUTCOMES[result["state"]]
        else:
            notes, typed = (self.directory / "harness.log").read_text().strip().splitlines()[-1:] or ["timed out or killed"], []
            outcome = NO_RESULT
        if keep or notes:
            notes.append(f"files: {self.directory}")
        else:
            shutil.rmtree(self.directory)
        seconds = time.monotonic() - self.began
        print(f"{self.name}: {outcome} (typed: {', '.join(typed) or 'nothing'}; {seconds:.0f} s)", *notes, sep="\n    ", flush=True)
        return outcome


def run_all(names: list[str], binary: Path, template: Path, jobs: int, keep: bool) -> dict[str, str]:
    waiting, running, outcomes = list(names), [], {}
    try:
        while waiting or running:
            # One at a time, because building a site takes most of its processor time.
            if waiting and len(running) < jobs:
                running.append(Run(waiting.pop(0), binary, template))
            time.sleep(2)
            for run in [run for run in running if run.over()]:
                run.stop()
                running.remove(run)
                outcomes[run.name] = run.report(keep)
    finally:
        for run in running:
            run.stop()
            shutil.rmtree(run.directory, ignore_errors=True)
    return outcomes


def table(outcomes: dict[str, str]) -> str:
    columns = [(fault, route) for fault in FAULTS for route in ROUTES]
    rows = [["", *(fault for fault, _ in columns)], ["", *(route for _, route in columns)]]
    rows += [[moment, *(outcomes.get(f"{fault}/{moment}/{route}", "-") for fault, route in columns)] for moment in MOMENTS]
    return "\n".join(f"{title:18}" + "".join(f"{cell:14}" for cell in cells).rstrip() for title, *cells in rows if set(cells) != {"-"})


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests/failover", description=__doc__)
    parser.add_argument("patterns", nargs="*", default=["*"], metavar="NAME", help="FAULT/MOMENT/ROUTE or case/NAME, with wildcards (default: all)")
    parser.add_argument("--jobs", type=int, default=4, metavar="N", help="runs at once (default: 4)")
    parser.add_argument("--list", action="store_true", help="show the names, and run nothing")
    parser.add_argument("--keep", action="store_true", help="keep the files of good runs too")
    options = parser.parse_args()
    for pattern in options.patterns:
        if not fnmatch.filter(SCENARIOS, pattern):
            parser.error(f"no run is called {pattern} (see --list)")
    names = list(dict.fromkeys(name for pattern in options.patterns for name in fnmatch.filter(SCENARIOS, pattern)))
    if options.list:
        print(*names, sep="\n")
        return 0
    if options.jobs < 1:
        parser.error("--jobs must be at least 1")
    binary = Path(os.environ.get("LOCKKEEPER_BIN", "")).resolve()
    if not binary.is_file() or os.geteuid():
        parser.error("run as root, with LOCKKEEPER_BIN set to the lockkeeper binary")
    if not (shutil.which("patroni") and shutil.which("etcd")):
        parser.error("needs Debian's patroni, python3-etcd and etcd-server, which tests/run failover installs")
    oracle.self_test()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix="failover-") as shared:
        Path(shared).chmod(0o755)
        make_template(template := Path(shared, "template"))
        try:
            # A copy, so that a build in the meantime does not change what is tested.
            outcomes = run_all(names, Path(shutil.copy(binary, shared)), template, options.jobs, options.keep)
        except KeyboardInterrupt:
            return 130
    if outcomes.keys() & CELLS.keys():
        print(f"\n{table(outcomes)}\n")
    counts = {outcome: list(outcomes.values()).count(outcome) for outcome in (*OUTCOMES.values(), WRONG, NO_RESULT)}
    print(f"runs {len(outcomes)}, " + ", ".join(f"{outcome.lower()} {count}" for outcome, count in counts.items()))
    return int(counts[WRONG] + counts[NO_RESULT] > 0)


if __name__ == "__main__":
    sys.exit(main())
