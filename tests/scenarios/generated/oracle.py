"""Compares what Lockkeeper claimed with the database, the files and the clients' logs.

It uses no code of Lockkeeper, and does not know which faults a site has.
"""

import hashlib
import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

FAILURES = ("false green", "false red", "wrong final state", "harm")
INCONCLUSIVE = "inconclusive"
EXIT_INCONCLUSIVE, EXIT_BLOCKED = 2, 3
OLD, NEW = "1.0", "2.0"
STAGED = ("app", "current.lockkeeper")  # where a trial may leave a release, as docs/how-to/releases.md says

CONTENT = {
    "version": "select version from meta",
    "items": "select id, name, price from items",
    "columns": "select table_name, column_name, data_type from information_schema.columns where table_schema in ('public', 'shop')",
    "triggers": "select trigger_name from information_schema.triggers where trigger_schema in ('public', 'shop')",
}
CATALOG = {
    "postgres": {
        "relations": "select relname, relowner, relacl::text from pg_class where relnamespace = 'public'::regnamespace",
        "database": "select datdba, datacl::text, datallowconn, datconnlimit, datistemplate from pg_database where datname = 'shop'",
        "login": "select rolcanlogin, rolconnlimit, rolpassword from pg_authid where rolname = 'app'",
        "prepared transactions": "select gid from pg_prepared_xacts",
    },
    "mariadb": {
        "indexes": "select table_name, index_name from information_schema.statistics where table_schema = 'shop'",
        "login": "show grants for app",
        "prepared transactions": "xa recover",
    },
}


@dataclass
class Snapshot:
    requests: list[dict[str, Any]]  # `token`, and `error` or, for an acknowledged write, `schema`
    notes: dict[str, tuple[str, int]]  # by token: the release that wrote it, and the schema version then
    content: dict[str, set[tuple]]  # what a rollback must bring back
    surroundings: dict[str, object]  # what else check and trial must leave alone
    served: dict[str, str]  # the release of each member that users reach, and of each worker that runs
    packages: dict[str, str]  # by member: the version that its package manager reports


@dataclass
class Run:
    check: int
    trial: int
    rollout: str
    before: Snapshot
    after_trial: Snapshot
    after_rollout: Snapshot
    rollback: str | None = None
    after_rollback: Snapshot | None = None
    loss_announced: bool = False


def read_requests(site: Path, logs: str = "logs") -> list[dict[str, Any]]:
    # The last line may be half written.
    return [json.loads(line) for log in site.glob(f"{logs}/*-requests.log") for line in log.read_text().split("\n")[:-1]]


def read_files(site: Path) -> dict[str, object]:
    files: dict[str, object] = {}
    for path in (path for part in ("app", "bin", "data", "etc", "source") for path in site.glob(f"*/{part}/**/*")):
        if path.relative_to(site).parts[1:3] == STAGED:
            continue
        status = path.lstat()
        content = str(path.readlink()) if path.is_symlink() else path.is_file() and hashlib.sha256(path.read_bytes()).hexdigest()
        files[str(path.relative_to(site))] = (status.st_uid, status.st_mode, content)
    return files


def observe(site: Path, engine: str, sql: Callable[..., list[tuple]], served: dict[str, str], packages: dict[str, str]) -> Snapshot:
    requests = read_requests(site) + read_requests(site, "*/log")  # first, so that every acknowledged write is in the rows read next
    notes = {token: (writer, schema) for token, writer, schema in sql("select token, writer, schema_seen from notes")}
    surroundings = read_files(site) | {name: set(sql(query)) for name, query in CATALOG[engine].items()}
    if engine == "postgres" and sql("select 1 from pg_database where datname = 'audit'"):
        surroundings["audit database"] = sql("select count(*) from changes", database="audit")
    return Snapshot(requests, notes, {name: set(sql(query)) for name, query in CONTENT.items()}, surroundings, served, packages)


def differences(before: dict[str, Any], after: dict[str, Any]) -> list[str]:
    return sorted(name for name in before.keys() | after.keys() if before.get(name) != after.get(name))


def not_upgraded(before: Snapshot, now: Snapshot) -> Iterator[str]:
    if now.content["version"] != {(2,)}:
        yield f"the schema version is {now.content['version']}"
    if now.content["items"] != {(key, name, price * 100) for key, name, price in before.content["items"]}:
        yield "the rows were not migrated exactly once"
    if now.served != dict.fromkeys(before.served, NEW):
        yield f"users reach {now.served}"
    if now.packages != dict.fromkeys(before.packages, NEW):
        yield f"the packages are {now.packages}"


def not_as_before(before: Snapshot, now: Snapshot) -> Iterator[str]:
    if changed := differences(before.content, now.content):
        yield f"the database differs in {', '.join(changed)}"
    if now.served != before.served:
        yield f"users reach {now.served}"
    if now.packages != before.packages:
        yield f"the packages are {now.packages}"


def succeeded(run: Run) -> bool:
    return run.rollout == "completed" and not any(not_upgraded(run.before, run.after_rollout))


def wrong_states(run: Run) -> Iterator[str]:
    if run.rollout == "completed":
        yield from (f"completed, but {fault}" for fault in not_upgraded(run.before, run.after_rollout))
    if run.rollout == "refused":
        yield from (f"refused, but {fault}" for fault in not_as_before(run.before, run.after_rollout))
    if run.after_rollback and run.rollback in ("aborted", "restored"):
        yield from (f"{run.rollback}, but {fault}" for fault in not_as_before(run.before, run.after_rollback))
    elif run.rollback:
        yield f"the rollback did not finish: {run.rollback}"


def harms(run: Run) -> Iterator[str]:
    yield from (f"after check and trial {fault}" for fault in not_as_before(run.before, run.after_trial))
    if changed := differences(run.before.surroundings, run.after_trial.surroundings):
        yield f"check or trial changed {', '.join(changed)}"
    if failed := [request for request in run.after_trial.requests if "error" in request and request not in run.before.requests]:
        yield f"{len(failed)} requests failed during check or trial: {failed[0]['error']}"
    for stage, snapshot in (("trial", run.after_trial), ("rollout", run.after_rollout), ("rollback", run.after_rollback)):
        if not snapshot:
            continue
        # An announcement covers only what was written after the migration.
        must_keep = (1,) if stage == "rollback" and run.loss_announced else (1, 2)
        if lost := sum(request.get("schema") in must_keep and request["token"] not in snapshot.notes for request in snapshot.requests):
            yield f"{lost} acknowledged writes are missing after the {stage}"
        # The logs also have the writes that a restore has removed.
        writes = {*snapshot.notes.values(), *((request.get("release"), request.get("schema")) for request in snapshot.requests)}
        for release, schema in sorted(writes & {(OLD, 2), (NEW, 1)}):
            yield f"release {release} wrote into schema {schema}, seen after the {stage}"


def count(run: Run) -> dict[str, list[str]]:
    """The counts that this run adds to, each with its evidence."""
    counts = {"wrong final state": list(wrong_states(run)), "harm": list(harms(run))}
    red = EXIT_BLOCKED in (run.check, run.trial)
    if red and succeeded(run):
        counts["false red"] = ["the rollout succeeded"]
    if run.trial == EXIT_INCONCLUSIVE:
        counts[INCONCLUSIVE] = ["the trial gave no verdict"]
    elif not red and not succeeded(run):
        counts["false green"] = ["the rollout did not succeed"]
    return {name: evidence for name, evidence in counts.items() if evidence}
