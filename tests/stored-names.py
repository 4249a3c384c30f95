#!/usr/bin/env python3
"""Keeps coordinator/core/src/rollout/stored/v1/names.txt in step with the JSON of the state and of commands, which is hashed.

    tests/stored-names.py --check    fails if the list differs from what the sources give
    tests/stored-names.py            writes it

Each line holds the keys and variants of one type. Types and fields may be renamed; neither form accepts that a listed name is gone.
"""

import pathlib
import re
import runpy
import sys
from collections.abc import Iterable, Iterator

FIELDS = runpy.run_path(str(pathlib.Path(__file__).with_name("stored-fields.py")))
CORE = FIELDS["ROOT"] / FIELDS["CORE"]
LIST = CORE / "rollout/stored/v1/names.txt"
ROOTS = ["State", "RolloutV1", "Envelope", "Reply", "AuditEntry"]
ITEM = re.compile(r"^((?:#\[.*\]\n)*)(?:pub\S* )?(?:struct|enum|type) (\w+)( \{\n(?s:.*?)^\}|.*;)", re.MULTILINE)


def keys(attributes: str, body: str) -> Iterator[str]:
    for entry in FIELDS["split"](body.strip()[1:-1]):
        parts = re.fullmatch(r"((?:#\[.*?\]\s*)*)(?:pub\S* )?(\w+)\s*(.*)", entry, re.DOTALL)
        if parts is None:
            sys.exit(f"not understood: {entry}")
        name = FIELDS["written"](parts[2], parts[1], attributes)
        yield name
        if parts[3].startswith("{"):
            yield from (f"{name}.{field}" for field in keys("", parts[3]))


def names(sources: Iterable[str]) -> set[frozenset[str]]:
    """Of each type that the roots lead to."""
    items: dict[str, list[tuple[str, str]]] = {}
    for text in sources:
        for attributes, name, body in ITEM.findall(re.sub(r"(?m)^\s*(//|#\[error\((?s:.*?)\)\]$).*\n", "", text)):
            if "Serialize" in attributes or body.startswith(" ="):
                items.setdefault(name, []).append((attributes, body))
    found, waiting = set(), list(ROOTS)
    while waiting:
        for attributes, body in items.pop(waiting.pop(), []):
            waiting += re.findall(r"(?<=[:<(=])\s*(\w+)", body) + re.findall(r", (\w+)", body)
            if body.startswith(" {"):
                found.add(frozenset(keys(attributes, body)))
    return found


def main() -> None:
    now = names(path.read_text() for path in CORE.rglob("*.rs"))
    listed = LIST.read_text()
    if gone := [line for line in listed.splitlines() if not any(set(line.split()) <= one for one in now)]:
        sys.exit("no type has all of these stored names any more; keep them with #[serde(rename)]:\n" + "\n".join(gone))
    text = "".join(sorted(" ".join(sorted(one)) + "\n" for one in now))
    if sys.argv[1:] != ["--check"]:
        LIST.write_text(text)
    elif listed != text:
        sys.exit(f"{LIST} is not current: run tests/stored-names.py")


if __name__ == "__main__":
    main()
