"""Fails an unattended upgrade at each step, while jobs retry every 10 ms: on a member, on another host, and as a superuser under
`infrastructure`. No acknowledged row may be lost. Tests the binary in $LOCKKEEPER_BIN."""

import argparse
import json
import os
import shutil
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from .application import NEW, OLD
from .databases import programs
from .hosts import start_isolated
from .lockkeeper import ROLLED_BACK
from .writers_site import BAD_RELEASE, ON_BALANCER

ENGINES = ["postgres-14", "postgres-17", "mariadb", "mysql-8.4"]
STEPS = [
    *("drain", "stop-service", "prove-no-writers", "shut-door", "backup", "prove-backup", "mint-credential", "admit-holder"),
    *("upgrade-database", "close-grant", "switch-release", "open-door", "start-service", "prove", "admit"),
]
# These run without the superuser too, whose write would stop the rollback by itself.
ALSO_WITHOUT = ("upgrade-database", "open-door", "prove")


def fault(step: str, result: dict[str, Any]) -> str | None:
    if result["lost"]:
        return "rows were lost"
    # A rollback that would have to exclude the frozen member is not taken, and the upgrade goes on when that member returns.
    if result["state"] == "completed" and (step in BAD_RELEASE or not result["halts"]):
        return "nothing failed"
    if result["state"] == "completed" and result["served"] != [NEW]:
        return "the new release does not serve"
    if not result["by_jobs"]:
        return "no job has written, so users should have been served again"
    if result["state"] in ROLLED_BACK and step not in ON_BALANCER and result["served"] != [OLD]:
        return "the old release does not serve"
    return None


def run(binary: Path, engine: str, step: str, writers: str) -> bool:
    directory = Path(tempfile.mkdtemp(prefix="writers-"))
    directory.chmod(0o755)
    if start_isolated(directory, "generated.writers_site", directory, binary, engine, step, writers).wait():
        problem, summary = (directory / "harness.log").read_text().strip().rpartition("\n")[2] or "killed", "no result"
    else:
        result = json.loads((directory / "result.json").read_text())
        problem, summary = fault(step, result), "{state}, {acknowledged} rows acknowledged ({by_jobs} of jobs), {lost} lost".format(**result)
    print(f"{engine} {step}, {writers} writers: {summary}: " + (f"FAILED, {problem}; files: {directory}" if problem else "ok"), flush=True)
    if not problem:
        shutil.rmtree(directory)
    return not problem


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests/writers", description=__doc__)
    parser.add_argument("--engine", nargs="+", choices=[*ENGINES, "postgres-15"], default=ENGINES)
    parser.add_argument("--step", nargs="+", choices=STEPS, default=STEPS)
    parser.add_argument("--jobs", type=int, choices=range(1, 9), default=2, metavar="N", help="sites at once (default: 2)")
    options = parser.parse_args()
    binary = Path(os.environ.get("LOCKKEEPER_BIN", "")).resolve()
    if not binary.is_file() or os.geteuid():
        parser.error("run as root, with LOCKKEEPER_BIN set to the lockkeeper binary")
    for engine in options.engine:
        programs(engine)
    variants = [(step, writers) for step in options.step for writers in ("all", "ordinary") if writers == "all" or step in ALSO_WITHOUT]
    cases = [(engine, *variant) for engine in options.engine for variant in variants]
    with ThreadPoolExecutor(options.jobs) as pool:
        passed = sum(pool.map(lambda case: run(binary, *case), cases))
    print(f"{passed} of {len(cases)} cases passed")
    return int(passed < len(cases))


if __name__ == "__main__":
    sys.exit(main())
