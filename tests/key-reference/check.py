#!/usr/bin/python3
"""Compares the key descriptions with the pages, the schema and the program's own readers.

    LOCKKEEPER=target/debug/lockkeeper tests/key-reference/check.py [Pages|Readers|Schema]
"""

import json
import os
import re
import subprocess
import tempfile
import unittest
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from description import READERS, ROOT, Table, built_in_profiles, load, read
from generate import outputs
from jsonschema import Draft7Validator

SAMPLES = {path: read(path) for path in sorted((ROOT / "deploy/sample").rglob("*.toml"))}
EVERY_KEY = Path(__file__).with_name("every-key.toml")
UNKNOWN_KEY, MISSING_KEY, UNKNOWN_VALUE, OUT_OF_RANGE = "LK1007", "LK1006", "LK1105", "LK1106"
UNKNOWN_STEP = "LK1401"


def toml(value: Any) -> str:
    if isinstance(value, dict):
        return "{ " + ", ".join(f"{json.dumps(key)} = {toml(item)}" for key, item in value.items()) + " }"
    return "[\n" + ",\n".join(map(toml, value)) + "]" if isinstance(value, list) else json.dumps(value)


def run(*arguments: str) -> subprocess.CompletedProcess:
    return subprocess.run([os.environ["LOCKKEEPER"], *arguments], capture_output=True, text=True, timeout=120)


def errors(page: str, document: dict) -> list[tuple[str, str]]:
    """The code of each error that the program finds, and what it says is allowed."""
    with tempfile.NamedTemporaryFile("w", suffix=".toml") as file:
        file.writelines(f"{key} = {toml(value)}\n" for key, value in document.items())
        file.flush()
        if page == "agent-file":
            assert "name" not in document, "without a name no agent can start"
            blocks = run("agent", "run", "--config", file.name).stderr.split("error[")[1:]
            return [(block[:6], found[1]) for block in blocks if (found := re.search(r"= allowed: (.*(?:\n +[^= ].*)*)", block))]
        faults = json.loads(run(page.removesuffix("-file"), "check", file.name, "--json").stdout)["faults"]
        return [(fault["code"], fault["allowed"]) for fault in faults if fault["severity"] == "error"]


def examples(page: str) -> list[dict]:
    """Files that together have every kind of table, and every key that has a list of values or a range."""
    if page == "cluster-file":
        return [read(EVERY_KEY)]
    if page == "agent-file":
        return [{name: {} for name in load(page) if name != "top"}]
    return [sample for sample in SAMPLES.values() if "format" in sample] + built_in_profiles()


def walk(tables: dict[str, Table], value: Any, kind: str = "@top") -> Iterator[tuple[str, dict]]:
    """Each table of a file, with the name of its description."""
    kind = kind.split(" | ")[-1]
    if kind[0] == "@" and isinstance(value, dict):
        yield kind[1:], value
        for name, key in tables[kind[1:]].items():
            yield from walk(tables, value.get(name, value.get(key.former)), key.type)
    elif kind[1] == "@" and value:
        for item in value.values() if kind[0] == "{" else value:
            yield from walk(tables, item, kind[1:-1])


def variants(page: str) -> Iterator[tuple[dict, str, dict]]:
    """File, name and table, for each table that has a key or a kind that no earlier one of its name had."""
    tables, seen = load(page), set()
    for document in examples(page):
        for name, table in walk(tables, document):
            traits = {name} | {(name, key, str(value) if key in ("kind", "engine", "on") else "") for key, value in table.items()}
            if not traits <= seen:
                seen |= traits
                yield document, name, table


@contextmanager
def changed(table: dict, changes: dict) -> Iterator[None]:
    """Sets keys for a while; None deletes one."""
    before = dict(table)
    table.clear()
    table.update({key: value for key, value in (before | changes).items() if value is not None})
    try:
        yield
    finally:
        table.clear()
        table.update(before)


def allowed(page: str, document: dict, table: dict, changes: dict, *codes: str) -> set[str]:
    with changed(table, changes):
        return {word for code, text in errors(page, document) if code in codes for word in re.findall(r"[\w-]+", text)}


class Pages(unittest.TestCase):
    def test_generated_files_are_current(self) -> None:
        stale = [path.name for path, text in outputs().items() if path.read_text(encoding="utf-8") != text]
        self.assertEqual(stale, [], "run tests/key-reference/generate.py")

    def test_samples_use_no_former_name(self) -> None:
        for path, sample in SAMPLES.items():
            tables = load("profile" if "format" in sample else "cluster-file" if "cluster" in sample else "agent-file")
            for name, table in walk(tables, sample):
                for word, key in tables[name].items():
                    self.assertNotIn(key.former, table, path)
                    self.assertEqual([old for old in key.former_values if f'"{old}"' in json.dumps(table.get(word))], [], path)


class Readers(unittest.TestCase):
    def test_each_table_accepts_exactly_the_described_keys(self) -> None:
        for page in READERS:
            accepted = defaultdict(set)
            for document, name, table in variants(page):
                accepted[name] |= allowed(page, document, table, {"zzz": 1}, UNKNOWN_KEY)
            for name, table in load(page).items():
                with self.subTest(page=page, table=name):
                    self.assertEqual(accepted[name], set(table))

    def test_keys_that_no_example_reaches_are_described_too(self) -> None:
        for page, directory in READERS.items():
            files = [path for path in directory.rglob("*.rs") if path.name != "tests.rs"]
            source = "".join(path.read_text(encoding="utf-8").split("#[cfg(test)]")[0] for path in files)
            keys = [(name, key.former) for table in load(page).values() for name, key in table.items()]
            asked = set(re.findall(r'(?<!labels)\.(?:get|need|need_text|need_command|text_or)\(\s*(?:&?\w+,\s*)?"(\w+)"', source))
            self.assertTrue(asked, page)
            self.assertEqual(asked - {name for name, _ in keys}, set(), page)
            self.assertEqual(set(re.findall(r'_renamed\(\s*"(\w+)",\s*"(\w+)"', source)), {key for key in keys if key[1]}, page)

    def test_former_values_are_those_of_the_readers(self) -> None:
        source = (ROOT / "coordinator/core/src/document/renamed.rs").read_text(encoding="utf-8")
        keys = [key for page in READERS for table in load(page).values() for key in table.values()]
        self.assertEqual(set(re.findall(r'\("([\w-]+)", "([\w-]+)"\)', source)), {pair for key in keys for pair in key.former_values.items()})

    def test_values_and_ranges_are_those_of_the_readers(self) -> None:
        for page in READERS:
            places = list(variants(page))
            for name, keys in load(page).items():
                for word, key in keys.items():
                    if " | " in key.type or not (key.values or key.range):
                        continue
                    tables = [(document, table) for document, kind, table in places if kind == name]
                    # The values of a key with conditions may differ between tables.
                    chosen = [place for place in tables if word in place[1]][: None if key.only else 1] or tables[:1]
                    wrong = -1 if key.range else "zzz"
                    changes = {word: [wrong] if key.type[0] == "[" else wrong}
                    codes = [OUT_OF_RANGE] if key.range else [UNKNOWN_VALUE, UNKNOWN_STEP]
                    told = set().union(*(allowed(page, document, table, changes, *codes) for document, table in chosen))
                    with self.subTest(page=page, table=name, key=word):
                        self.assertEqual(told - {"to"}, set(map(str, key.values or key.range)))


class Schema(unittest.TestCase):
    def setUp(self) -> None:
        self.schema = json.loads(run("cluster", "schema").stdout)
        self.validator = Draft7Validator(self.schema)
        self.file, self.tables = read(EVERY_KEY), load("cluster-file")
        self.places = list(walk(self.tables, self.file))

    def test_the_program_prints_the_shipped_schema(self) -> None:
        Draft7Validator.check_schema(self.schema)
        self.assertEqual(self.schema, json.loads((ROOT / "deploy/cluster.schema.json").read_bytes()))

    def test_samples_validate(self) -> None:
        samples = [sample for sample in SAMPLES.values() if "cluster" in sample and "profile" in sample]
        self.assertGreater(len(samples), 5)
        for sample in [self.file, *samples]:
            self.validator.validate(sample)
        self.assertEqual(errors("cluster-file", self.file), [])
        used = {(name, key) for name, table in self.places for key in table}
        self.assertEqual(used, {(name, key) for name, table in self.tables.items() for key in table}, EVERY_KEY)

    def test_typos_and_wrong_types_do_not_validate(self) -> None:
        parameters, database = self.file["parameters"], self.file["databases"]["pg"]
        mistakes = [(table, {key: 0.5}) for _, table in self.places for key in table]
        mistakes += [(table, {"adress": "n1:7440"}) for _, table in self.places]
        mistakes += [
            (parameters, {"redy": {}}),
            (parameters["ready"], {"htpp": "http://n1"}),
            (parameters["service"], {"kind": "proces"}),
            (database, {"backup_method": "dunp"}),
            (database, {"jobs": 65}),
            (database["admin"], {"password": "hunter2"}),
            (self.file["policy"], {"watch": "1 day"}),
        ]
        for table, changes in mistakes:
            with changed(table, changes):
                self.assertFalse(self.validator.is_valid(self.file), changes)

    def test_a_former_name_validates_but_not_beside_the_current_one(self) -> None:
        for name, table in self.places:
            for word, value in list(table.items()):
                if former := self.tables[name][word].former:
                    with changed(table, {former: value, word: None}):
                        self.validator.validate(self.file)
                    with changed(table, {former: value}):
                        self.assertFalse(self.validator.is_valid(self.file), former)

    def test_schema_and_reader_agree_on_missing_and_misplaced_keys(self) -> None:
        values = {(name, key): value for name, table in reversed(self.places) for key, value in table.items()}
        for document, name, table in variants("cluster-file"):
            for word, key in self.tables[name].items():
                if word not in table and not key.only:
                    continue
                with self.subTest(table=name, key=word), changed(table, {word: None if word in table else values[name, word]}):
                    codes = {code for code, _ in errors("cluster-file", document)}
                    if self.validator.is_valid(document):
                        self.assertFalse(codes & {UNKNOWN_KEY, MISSING_KEY}, table)
                    else:
                        self.assertTrue(codes, table)


if __name__ == "__main__":
    unittest.main()
