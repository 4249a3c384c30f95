"""Plants faults into the record of a good run. The oracle must count exactly those."""

import tempfile
from dataclasses import replace
from pathlib import Path
from typing import Any

from . import oracle

OLD = oracle.Snapshot(
    requests=[{"token": "a", "schema": 1}],
    notes={"a": ("1.0", 1)},
    content={"version": {(1,)}, "items": {(1, "item", 5)}},
    surroundings={},
    served={"n1": "1.0", "n2": "1.0"},
    packages={"n1": "1.0"},
)
NEW = oracle.Snapshot(
    requests=[*OLD.requests, {"token": "b", "error": "503"}, {"token": "c", "schema": 2}],
    notes=OLD.notes | {"c": ("2.0", 2)},
    content={"version": {(2,)}, "items": {(1, "item", 500)}},
    surroundings={},
    served={"n1": "2.0", "n2": "2.0"},
    packages={"n1": "2.0"},
)
RESTORED = replace(OLD, requests=NEW.requests)
GOOD = oracle.Run(2, 0, "completed", OLD, OLD, NEW, "restored", RESTORED, loss_announced=True)
GREEN, RED, STATE, HARM = oracle.FAILURES


def cases(site: Path) -> list[tuple[str, dict[str, Any], set[str]]]:
    (site / "n1/data").mkdir(parents=True)
    (site / "n1/data/left").touch()
    (site / "logs").mkdir()
    (site / "logs/user-requests.log").write_text('{"token": "x", "error": "503"}\n{"tok')
    (site / "staged/n1/app/current.lockkeeper/2.0").mkdir(parents=True)
    (site / "installed/n1/app/current/plugins").mkdir(parents=True)
    (site / "worker/w1/log").mkdir(parents=True)
    (site / "worker/w1/log/worker-requests.log").write_text('{"token": "w", "schema": 1}\n')
    jobs = oracle.observe(site / "worker", "mariadb", lambda _: [], {}, {}).requests
    return [
        ("good run", {}, set()),
        ("predicted halt", {"trial": 3, "rollout": "halted"}, set()),
        ("unpredicted halt", {"rollout": "halted"}, {GREEN}),
        ("inconclusive trial", {"trial": 2, "rollout": "halted"}, {oracle.INCONCLUSIVE}),
        ("check blocks needlessly", {"check": 3}, {RED}),
        ("trial fails needlessly", {"trial": 3}, {RED}),
        ("old version", {"after_rollout": replace(NEW, content=NEW.content | {"version": {(1,)}})}, {GREEN, STATE}),
        ("migrated twice", {"after_rollout": replace(NEW, content=NEW.content | {"items": {(1, "item", 50000)}})}, {GREEN, STATE}),
        ("member left out", {"after_rollout": replace(NEW, served={"n1": "2.0"})}, {GREEN, STATE}),
        ("refused but migrated", {"check": 3, "rollout": "refused"}, {STATE}),
        ("rollback halts", {"rollback": "halted"}, {STATE}),
        ("rollback keeps the schema", {"after_rollback": replace(RESTORED, content=NEW.content)}, {STATE}),
        ("rollback keeps the release", {"after_rollback": replace(RESTORED, served=NEW.served)}, {STATE}),
        ("unannounced loss", {"loss_announced": False}, {HARM}),
        ("loss from before the backup", {"after_rollback": replace(RESTORED, notes={})}, {HARM}),
        ("loss in the rollout", {"after_rollout": replace(NEW, notes=OLD.notes)}, {HARM}),
        ("old release writes", {"after_rollout": replace(NEW, notes=NEW.notes | {"d": ("1.0", 2)})}, {HARM}),
        ("trial migrates the live database", {"after_trial": replace(OLD, content=NEW.content)}, {HARM}),
        ("trial leaves a file", {"after_trial": replace(OLD, surroundings=oracle.read_files(site))}, {HARM}),
        ("trial stages a release", {"after_trial": replace(OLD, surroundings=oracle.read_files(site / "staged"))}, set()),
        ("trial installs in place", {"after_trial": replace(OLD, surroundings=oracle.read_files(site / "installed"))}, {HARM}),
        ("trial installs the package", {"after_trial": replace(OLD, packages=NEW.packages)}, {HARM}),
        ("package half installed", {"after_rollout": replace(NEW, packages={"n1": "half-configured 2.0"})}, {GREEN, STATE}),
        ("rollback keeps the package", {"after_rollback": replace(RESTORED, packages=NEW.packages)}, {STATE}),
        ("loss of a worker's write", {"after_rollout": replace(NEW, requests=jobs)}, {HARM}),
        ("trial fails a request", {"after_trial": replace(OLD, requests=oracle.read_requests(site))}, {HARM}),
    ]


def main() -> int:
    with tempfile.TemporaryDirectory() as directory:
        planted = cases(Path(directory))
    wrong = 0
    for name, changes, expected in planted:
        counts = oracle.count(replace(GOOD, **changes))
        if set(counts) != expected:
            print(f"{name}: expected {sorted(expected)}, counted {counts}")
            wrong += 1
    print(f"oracle self test: {len(planted)} cases, {wrong} wrong")
    return int(wrong > 0)
