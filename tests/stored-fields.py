#!/usr/bin/env python3
"""Keeps coordinator/core/src/rollout/stored/fields.json in step with the types that the log holds as JSON.

    tests/stored-fields.py --check    fails if the table differs from what the sources give
    tests/stored-fields.py            writes it

Fields of a release keep their feature. All others get the feature of this build, which must be above that of every release.
At a release, add it to RELEASES.
"""

import json
import pathlib
import re
import subprocess
import sys
from collections.abc import Iterator

ROOT = pathlib.Path(__file__).resolve().parent.parent
CORE = "coordinator/core/src"
TABLE = ROOT / CORE / "rollout/stored/fields.json"
# What 0.1.0 knows needs no feature above the base.
RELEASES = {1: "885302f", 6: "de6231d3", 8: "6dea5498", 9: "dd8ba616", 10: "b0477692"}
STORED = ["Plan", "ClusterSpec", "Trial"]
FOLDERS = re.compile(r"src/(spec/|step/|plan/(?!report)|cluster/(?!read)|profile/ladder|compose\.|ids|time|version\.)")
SCALAR = re.compile(r"bool|[iu]\d+|String|\w+Name")
ITEM = re.compile(r"^((?:#\[.*\]\n)*)pub (struct|enum|type) (\w+)( \{\n(?s:.*?)^\}|.*;)", re.MULTILINE)


def split(text: str) -> list[str]:
    """At the commas that stand in no brackets."""
    parts, depth = [""], 0
    for char in text:
        depth += (char in "<([{") - (char in ">)]}")
        if char == "," and depth == 0:
            parts.append("")
        else:
            parts[-1] += char
    return [part.strip() for part in parts if part.strip()]


def entries(body: str) -> Iterator[tuple[str, str, str]]:
    """Each field or variant: its attributes, its name, and what follows that."""
    for entry in split(body):
        attributes, name, rest = re.fullmatch(r"((?:#\[.*?\]\s*)*)(?:pub )?(\w+)(.*)", entry, re.DOTALL).groups()
        if re.search(r"\b(with|serialize_with|untagged)\b", attributes):
            sys.exit(f"{name}: {attributes.strip()} is not understood")
        yield attributes, name, rest.strip(": \n")


def written(name: str, own: str, outer: str) -> str:
    if renamed := re.search(r'rename = "(.*?)"', own):
        return renamed[1]
    if "kebab-case" in outer:
        return re.sub(r"(?<=.)(?=[A-Z])|_", "-", name).lower()
    return name.lower() if "lowercase" in outer else name


class Types:
    """`fields` maps TYPE.KEY, or TYPE.TAG=VARIANT, to the shape of its value."""

    def __init__(self, sources: Iterator[str]) -> None:
        self.items, self.fields, self.seen = {}, {}, set()
        for text in sources:
            for attributes, kind, name, body in ITEM.findall(re.sub(r"(?m)^\s*//.*\n", "", text)):
                if kind == "type" or "Serialize" in attributes:
                    self.items.setdefault(name, []).append((attributes, kind, body.strip()))
        for name in STORED:
            if name in self.items:
                self.shape(name)

    def shape(self, text: str) -> str | dict:
        if text.startswith("("):
            parts = [self.shape(part) for part in split(text[1:-1])]
            return parts[0] if len(parts) == 1 else {"tuple": parts}
        name, inner = re.fullmatch(r"(?:pub )?(?:\w+::)*(\w+)(?:<(.*)>)?", text, re.DOTALL).groups()
        if inner:
            parts = [self.shape(part) for part in split(inner)]
            listed = {"list": parts[0]}
            return {"Option": parts[0], "Box": parts[0], "Vec": listed, "BTreeSet": listed, "BTreeMap": {"map": parts}}[name]
        if SCALAR.fullmatch(name):
            return "scalar"
        if len(self.items.get(name, [])) != 1:
            sys.exit(f"{name}: not exactly one such type in {FOLDERS.pattern}")
        attributes, _, body = self.items[name][0]
        if 'into = "String"' in attributes:
            return "scalar"
        if not body.startswith("{"):
            return self.shape(body.strip("= ;"))
        if name not in self.seen:
            self.seen.add(name)
            self.add(name, *self.items[name][0])
        return {"type": name}

    def add(self, owner: str, attributes: str, kind: str, body: str) -> None:
        tag = re.search(r'tag = "(.*?)"', attributes)
        for own, name, rest in entries(body[1:-1]):
            key = f"{owner}.{tag[1] + '=' if tag else ''}{written(name, own, attributes)}"
            if "flatten" in own:
                self.add(owner, *self.items[rest][0])
            elif kind == "enum" and rest.startswith("{"):
                self.fields[key] = {"type": f"{owner}::{name}"}
                self.add(f"{owner}::{name}", "", "struct", rest)
            else:
                self.fields[key] = self.shape(rest) if rest else "scalar"


def git(*words: str) -> str:
    return subprocess.run(["git", "-C", ROOT, *words], check=True, capture_output=True, text=True).stdout


def released() -> dict[str, int]:
    """The feature of each field that a release has. The table remembers it, so that a clone without history will do."""
    table = json.loads(TABLE.read_text()) if TABLE.exists() else {}
    known = {key: feature for key, (feature, _) in table.items() if feature <= max(RELEASES)}
    if not known:
        for feature, commit in RELEASES.items():
            files = git("ls-tree", "-r", "--name-only", commit, CORE).split()
            for key in Types(git("show", f"{commit}:{file}") for file in files if FOLDERS.search(file)).fields:
                known.setdefault(key, feature)
    return known


def main() -> None:
    fields = Types(path.read_text() for path in (ROOT / CORE).rglob("*.rs") if FOLDERS.search(path.as_posix())).fields
    feature = int(re.search(r"const FEATURE: u32 = (\d+)", (ROOT / CORE / "rollout/trust.rs").read_text())[1])
    known = released()
    if gone := sorted(known.keys() - fields.keys()):
        sys.exit(f"released fields are gone: {gone}")
    if (new := sorted(fields.keys() - known.keys())) and feature <= max(RELEASES):
        sys.exit(f"a release with feature {feature} would drop {new}: raise FEATURE")
    lines = [f'"{key}": {json.dumps([known.get(key, feature), shape])}' for key, shape in sorted(fields.items())]
    text = "{\n" + ",\n".join(lines) + "\n}\n"
    if sys.argv[1:] != ["--check"]:
        TABLE.write_text(text)
    elif TABLE.read_text() != text:
        sys.exit(f"{TABLE} is not current: run tests/stored-fields.py")


if __name__ == "__main__":
    main()
