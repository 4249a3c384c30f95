#!/usr/bin/env python3
"""Judges a finished Keycloak upgrade from what others wrote down. It shares no code with Lockkeeper.

    keycloak.py EVIDENCE --since 'YYYY-MM-DD HH:MM:SS.mmm' --version 26.4.0 26.7.3 [--restored]
    keycloak.py --self-test

EVIDENCE is a directory with what kinto.py reads of balancer, client and database (postgresql.csv, haproxy.log, client.jsonl,
states.jsonl, rows-before.jsonl, rows-after.jsonl, served.json), and with facts.json: what the database says of itself at the end.
Traffic is judged as kinto.py does.

--restored: the migration broke half-way and the old release serves again on what was there before.

Exit 0: every check holds. 1: a check is violated. 2: the evidence cannot be read.
"""
import argparse
import json
import pathlib
import re
import sys
from collections.abc import Generator, Iterator
from typing import Any

from kinto import Check, digest, json_lines, judge_traffic, payload, read_csvlog, read_haproxy, sql_of, table, utc, who, without_rolled_back, writes

Line = dict[str, Any]
Span = tuple[float, float]

DATABASE, OWNER, COORDINATOR = "keycloak", "keycloak", "lockkeeper"
# Liquibase records every change set that is through.
CHANGE_SET = re.compile(r"insert\s+into\s+(?:public\.)?databasechangelog\s", re.I)
# Keycloak records its version when all else is through.
RECORDED = re.compile(r"insert\s+into\s+(?:public\.)?(?:databasechangelog|migration_model)\s", re.I)
ACCOUNT = re.compile(r"insert\s+into\s+(?:public\.)?user_entity\s", re.I)
STRUCTURE = re.compile(r"(?:^|;)\s*(?:create|alter|drop)\s+(?:unlogged\s+|unique\s+)?(?:table|index|sequence|view)\b", re.I)
# What a migration leaves as it is. A restore brings back everything that is in the files of rows.
PEOPLE = {"user_entity", "credential"}


def judge_migration(entries: list[Line], restored: bool) -> Generator[Check, None, Span | None]:
    """Checks; what it returns is the span of the migration."""
    told = [(entry, sql) for entry in without_rolled_back(entries, COORDINATOR) if (sql := sql_of(entry))]
    sets = [entry for entry, sql in told if CHANGE_SET.search(sql)]
    holders = sorted({"{}@{}".format(*who(entry)) for entry in sets})
    yield Check("one_migration", len(holders) == 1 and holders[0].startswith("lk_"),
                f"{len(sets)} change sets recorded by {', '.join(holders) or 'nobody'}")
    if not sets:
        return None
    logins = {who(entry) for entry in sets}
    own = [entry for entry in entries if who(entry) in logins]
    sql_of_own = [(entry, sql) for entry, sql in told if who(entry) in logins]
    # A first start that is through stays in service beside the others; one that broke is alone to its end.
    last = own[-1] if restored else [entry for entry, sql in sql_of_own if STRUCTURE.search(sql) or RECORDED.search(sql)][-1]
    span = (own[0]["at"], last["at"])
    if not restored:
        accounts = sum(entry["at"] > span[1] and bool(ACCOUNT.search(sql)) for entry, sql in sql_of_own)
        yield Check("first_start_served", accounts > 0, f"{accounts} accounts were made through the node that migrated, by its login")
    others = sorted({"{}@{}".format(*who(entry)) for entry, sql in told
                     if who(entry) not in logins and (STRUCTURE.search(sql) or span[0] <= entry["at"] <= span[1] and writes(sql))})
    yield Check("one_writer", not others, f"structure changed, or written during the migration ({span[1] - span[0]:.1f} s), "
                f"by others: {', '.join(others) or 'nobody'}")
    strangers = sorted({"{}@{}".format(*who(entry)) for entry in entries if span[0] <= entry["at"] <= span[1]
                        and entry["user_name"] not in ("", COORDINATOR) and who(entry) not in logins})
    yield Check("door_shut", not strangers, f"others in the database during the migration: {', '.join(strangers) or 'none'}")
    errors = [entry["message"] for entry in own if entry["error_severity"] in ("ERROR", "FATAL", "PANIC") and "No space left" in entry["message"]]
    yield Check("migration_broke" if restored else "migration_clean", bool(errors) == restored,
                f"{len(errors)} time(s) without room" + "".join(f"; {error[:80]}" for error in errors[:1]))
    return span


def judge_rows(before: list[Line], after: list[Line], client: list[Line], restored: bool) -> Iterator[Check]:
    kept = {(row["table"], row["key"]): row["row"] for row in after}
    mine = [row for row in before if restored or row["table"] in PEOPLE]
    lost = [row for row in mine if (row["table"], row["key"]) not in kept]

    def common(row: Line) -> str:
        """A migration may add columns, and nothing else."""
        now = kept[row["table"], row["key"]]
        return digest({column: now.get(column) for column in row["row"]})

    known = {row["key"] for row in before if row["table"] == "databasechangelog"}
    new = [row for row in after if row["table"] == "databasechangelog" and row["key"] not in known]
    changed = [row for row in mine if row not in lost and common(row) != digest(row["row"])]
    yield Check("rows_kept", bool(mine) and not lost and not changed,
                f"{len(mine)} before, {len(after)} after, {len(lost)} lost, {len(changed)} changed"
                + "".join(f"; {row['table']} {row['key']}" for row in (lost + changed)[:3]))
    yield Check("change_sets_after", bool(new) != restored, f"{len(new)} change sets more than before")
    accounts = {row["username"]: payload({"username": row["username"], "email": row["email"], "firstName": row["first_name"],
                                          "lastName": row["last_name"]})
                for (name, _), row in kept.items() if name == "user_entity"}
    acknowledged = [line for line in client if line.get("ok") and "hash" in line]
    missing = [line["record"] for line in acknowledged if line["record"] not in accounts]
    other = [line["record"] for line in acknowledged if accounts.get(line["record"], line["hash"]) != line["hash"]]
    yield Check("acknowledged_kept", bool(acknowledged) and not missing and not other,
                f"{len(acknowledged)} accounts acknowledged, {len(missing)} missing, {len(other)} with other content"
                + "".join(f"; {name}" for name in (missing + other)[:3]))


def judge_facts(facts: Line, versions: list[str], restored: bool) -> Iterator[Check]:
    wanted = versions[0] if restored else versions[1]
    yield Check("version_after", facts["version"] == wanted, f"migration_model says {facts['version']}; wanted {wanted}")
    yield Check("owner_kept", facts["owners"] == [OWNER], f"tables are owned by {', '.join(facts['owners'])}")
    yield Check("logins_gone", not facts["minted"], f"logins made for an upgrade: {', '.join(facts['minted']) or 'none'}")
    yield Check("one_cluster", len(facts["nodes"]) == 3, f"nodes that have found each other: {', '.join(facts['nodes'])}")


def judge(evidence: pathlib.Path, begin: str, versions: list[str], restored: bool) -> list[Check]:
    since = utc(begin)
    client = json_lines(evidence / "client.jsonl")
    checks: list[Check] = []
    migration: Span | None = None

    def migration_checks() -> Iterator[Check]:
        nonlocal migration
        migration = yield from judge_migration(read_csvlog(evidence / "postgresql.csv", since, DATABASE), restored)

    checks += migration_checks()
    checks += judge_rows(json_lines(evidence / "rows-before.jsonl"), json_lines(evidence / "rows-after.jsonl"), client, restored)
    checks += judge_facts(json.loads((evidence / "facts.json").read_text()), versions, restored)
    requests, changes = read_haproxy(evidence / "haproxy.log", "app")
    checks += judge_traffic(requests, changes, json_lines(evidence / "states.jsonl"), client,
                            json.loads((evidence / "served.json").read_text()), versions, since, migration, restored)
    return checks


def main() -> int:
    if sys.argv[1:] == ["--self-test"]:
        import keycloak_self_test
        return keycloak_self_test.main()
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("evidence", type=pathlib.Path)
    parser.add_argument("--since", required=True)
    parser.add_argument("--version", nargs=2, required=True)
    parser.add_argument("--restored", action="store_true")
    arguments = parser.parse_args()
    try:
        checks = judge(arguments.evidence, arguments.since, arguments.version, arguments.restored)
    except (OSError, ValueError, KeyError) as error:
        print(f"keycloak.py: the evidence cannot be read: {type(error).__name__}: {error}", file=sys.stderr)
        return 2
    print(table(checks))
    return 0 if all(check.ok for check in checks) else 1


if __name__ == "__main__":
    sys.exit(main())
