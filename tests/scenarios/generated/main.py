"""Builds small real sites, and counts where check and trial do not predict the rollout. Tests the binary in $LOCKKEEPER_BIN."""

import argparse
import json
import os
import shutil
import signal
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

from . import choices, oracle, self_test
from .choices import Choices
from .hosts import start_isolated

HARNESS_ERROR = "harness error"
UNEXPECTED = "unexpected outcome"
SITE_SECONDS = 900


class RunningSite:
    def __init__(self, seed: int, site: Choices, binary: Path) -> None:
        self.seed, self.site, self.began = seed, site, time.monotonic()
        self.directory = Path(tempfile.mkdtemp(prefix=f"site-{seed}-"))
        self.directory.chmod(0o755)
        (self.directory / "choices.json").write_text(json.dumps(site))
        self.process = start_isolated(self.directory, "generated.site", self.directory, binary)

    def over(self) -> bool:
        return self.process.poll() is not None or time.monotonic() - self.began > SITE_SECONDS

    def stop(self) -> None:
        if self.process.poll() is None:
            self.process.kill()
            self.process.wait()
            time.sleep(0.5)  # the kernel ends the site's processes after unshare

    def report(self, keep: bool, succeeds: bool | None) -> list[str]:
        """Prints the result, and returns the totals that it adds to."""
        if self.process.returncode == 0:
            result = json.loads((self.directory / "result.json").read_text())
        else:
            cause = (self.directory / "harness.log").read_text().strip().splitlines()[-3:] or ["timed out or killed"]
            result = {"summary": "no result", "succeeded": False, "counts": {HARNESS_ERROR: cause}}
        counts = result["counts"]
        if succeeds not in (None, result["succeeded"]):
            counts[UNEXPECTED] = ["the rollout has to " + ("succeed" if succeeds else "fail")]
        notes = [f"{name}: {line}" for name, evidence in counts.items() for line in evidence]
        if not counts and result["succeeded"] == bool(choices.faults(self.site)):
            notes.append("note: predicted correctly, but the site was built to " + ("fail" if result["succeeded"] else "succeed"))
        if keep or notes:
            notes.append(f"files: {self.directory}")
        else:
            shutil.rmtree(self.directory)
        verdict, seconds = ", ".join(counts).upper() or "ok", time.monotonic() - self.began
        print(f"seed {self.seed}: {verdict} ({result['summary']}; {seconds:.0f} s) {choices.describe(self.site)}", *notes, sep="\n    ", flush=True)
        return [*counts, *(["rollouts succeeded"] if result["succeeded"] else [])]


def run(sites: dict[int, Choices], binary: Path, jobs: int, keep: bool, expected: dict[int, bool]) -> int:
    from .databases import postgres_programs  # here, because --list and --self-test work without database drivers

    for engine in {site["engine"] for site in sites.values()} - {"mariadb"}:
        postgres_programs(engine)
    waiting, running, totals = list(sites.items()), [], Counter()
    try:
        while waiting or running:
            while waiting and len(running) < jobs:
                running.append(RunningSite(*waiting.pop(0), binary))
            time.sleep(0.3)
            for site in [site for site in running if site.over()]:
                site.stop()
                running.remove(site)
                totals.update(site.report(keep, expected.get(site.seed)))
    finally:
        for site in running:
            site.stop()
            if keep:
                print(f"seed {site.seed}: interrupted; files: {site.directory}")
            else:
                shutil.rmtree(site.directory, ignore_errors=True)
    names = ("rollouts succeeded", *oracle.FAILURES, oracle.INCONCLUSIVE, UNEXPECTED, HARNESS_ERROR)
    print(f"sites {len(sites)}, " + ", ".join(f"{name} {totals[name]}" for name in names))
    return int(any(totals[name] for name in (*oracle.FAILURES, UNEXPECTED, HARNESS_ERROR)))


def show(sites: dict[int, Choices]) -> None:
    for seed, site in sites.items():
        print(f"seed {seed}: faults {choices.faults(site)}, {choices.describe(site)}")
    print(f"{sum(not choices.faults(site) for site in sites.values())} of {len(sites)} sites have no fault")
    covered, feasible = set().union(*map(choices.pairs, sites.values())), choices.feasible_pairs()
    print(f"{len(covered)} of {len(feasible)} feasible pairs are covered")
    for faults, title in enumerate(("two sound choices", "a sound choice and a fault", "two faults")):
        group = {pair for pair in feasible if sum(choice in choices.FAULTS for choice in pair) == faults}
        print(f"    {title}: {len(group & covered)} of {len(group)}")


def seed_range(text: str) -> range:
    first, last = map(int, text.split("-"))
    if first > last:
        raise ValueError(text)
    return range(first, last + 1)


def choice(text: str) -> choices.Choice:
    name, value = text.split("=")
    if value not in choices.DIMENSIONS.get(name, []):
        raise ValueError(text)
    return name, value


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests/sites", description=__doc__)
    parser.add_argument("--seed", type=int, action="append", dest="seeds", metavar="N", help="run this site; may be repeated")
    parser.add_argument("--seeds", type=seed_range, action="extend", metavar="A-B", help="run these sites")
    parser.add_argument("--succeed", type=int, nargs="+", default=[], metavar="N", help="run these sites, whose rollouts have to succeed")
    parser.add_argument("--fail", type=int, nargs="+", default=[], metavar="N", help="run these sites, whose rollouts have to fail")
    parser.add_argument("--set", type=choice, nargs="+", action="extend", metavar="NAME=VALUE", help="change choices of the seeds or a plain site")
    parser.add_argument("--jobs", type=int, default=1, metavar="N", help="sites at once (default: 1)")
    parser.add_argument("--list", action="store_true", help="show choices and pair coverage, and run nothing")
    parser.add_argument("--keep", action="store_true", help="keep the files of good sites too")
    parser.add_argument("--self-test", action="store_true", help="test the oracle with planted faults")
    options = parser.parse_args()
    expected = dict.fromkeys(options.fail, False) | dict.fromkeys(options.succeed, True)
    options.seeds = [*(options.seeds or []), *expected]
    if options.self_test:
        return self_test.main()
    if not (options.seeds or options.set or options.list):
        parser.error("name sites with --seed, --seeds or --set")
    if options.set and not options.seeds:
        sites = {0: choices.PLAIN | dict(options.set)}
    else:
        sites = {seed: choices.of_seed(seed) | dict(options.set or []) for seed in options.seeds or range(1, choices.COVERING_SEEDS + 1)}
    if not all(map(choices.feasible, sites.values())):
        parser.error("these choices do not go together")
    if options.list:
        show(sites)
        return 0
    if options.jobs < 1:
        parser.error("--jobs must be at least 1")
    binary = Path(os.environ.get("LOCKKEEPER_BIN", "")).resolve()
    if not binary.is_file() or os.geteuid():
        parser.error("run as root, with LOCKKEEPER_BIN set to the lockkeeper binary")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        return run(sites, binary, options.jobs, options.keep, expected)
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    sys.exit(main())
