#!/usr/bin/env python3
"""Checks the documentation, and prints one line for each problem. Needs no build.

    docs.py [ROOT]        ROOT is the repository to check; by default this one

- Links and anchors in Markdown files resolve, and so do the paths below docs/ that any file names.
- The manual's index links to every user page.
- User pages name no tests, and use none of the project's old jargon outside code.
"""

import os
import re
import sys
from collections import Counter
from collections.abc import Iterator
from functools import cache
from pathlib import Path

FENCE = re.compile(r"^ *```.*?^ *```$", re.DOTALL | re.MULTILINE)
CODE = re.compile(r"``.+?``|`[^`]+`")
LINK = re.compile(r"\]\(([^)\s]+)\)")
# Released command names, in the headings and the index of the command reference.
COMMAND = re.compile(r"^#+ lockkeeper .*|\[[\w-]+\]\(#lockkeeper-[\w-]+\)", re.MULTILINE)
DOCS_PATH = re.compile(r"(?<![\w/.-])(?:\.\./)*(docs/[\w./-]*\w(?:#[\w-]+)?)")
TEST = re.compile(r"#\[(?:\w+::)?test\b[^{]*?fn (\w+_\w+_\w+)")
# A word joined by a hyphen is part of a released name, such as the code `owed-age`.
JARGON = re.compile(
    r"(?<![\w-])(nights?|by\s+day|ways?\s+back|doors?|holders?|minted|prove[dns]?|proofs?|last\s+look|owed|strangers?"
    r"|judge[ds]?|(?:un)?touched|room|mend(?:s|ed)?|in(?:to)?\s+force|ledgers?|(?:a|the|per)\s+grant)(?![\w-])",
    re.IGNORECASE,
)


def files(root: Path) -> Iterator[Path]:
    for directory, folders, names in os.walk(root):
        folders[:] = sorted(name for name in folders if name == ".ci" or not name.startswith((".", "target", "__pycache__")))
        yield from (path for name in sorted(names) if (path := Path(directory, name)).is_file())


@cache
def read(path: Path) -> str:
    try:
        return path.read_text(encoding="utf-8")
    except UnicodeDecodeError:
        return ""


def without(text: str, *patterns: re.Pattern[str]) -> str:
    """Blanks the matches and keeps the line numbers."""
    for pattern in patterns:
        text = pattern.sub(lambda match: " " + "\n" * match[0].count("\n"), text)
    return text


@cache
def anchors(page: Path) -> set[str]:
    """The anchors that GitHub gives to a page's headings."""
    headings = re.findall(r"^#+ +(.+)$", without(read(page), FENCE), re.MULTILINE)
    slugs = Counter(re.sub(r"[^\w -]", "", LINK.sub("", heading).lower()).replace(" ", "-") for heading in headings)
    return {f"{slug}-{nth}" if nth else slug for slug, count in slugs.items() for nth in range(count)}


def resolves(base: Path, target: str) -> bool:
    name, _, anchor = target.partition("#")
    path = (base / name).resolve()
    return path.exists() and (not anchor or path.suffix != ".md" or anchor in anchors(path))


def is_user_page(name: str) -> bool:
    # facts.md only redirects to the internals.
    return bool(re.fullmatch(r"(README|CHANGELOG|deploy/\w+/README|docs/(?!internals/|facts\.).+)\.md", name))


def problems(root: Path, path: Path, tests: set[str]) -> Iterator[tuple[str, re.Match[str]]]:
    text = read(path)
    if path.suffix == ".md":
        for link in LINK.finditer(without(text, FENCE, CODE)):
            target = path.name + link[1] if link[1].startswith("#") else link[1]
            if ":" not in target and not resolves(path.parent, target):
                yield "broken-link", link
        text = without(text, COMMAND, LINK)
    yield from (("missing-path", named) for named in DOCS_PATH.finditer(text) if not resolves(root, named[1]))
    if is_user_page(path.relative_to(root).as_posix()):
        yield from (("jargon", word) for word in JARGON.finditer(without(text, FENCE, CODE)))
        yield from (("test-name", word) for word in re.finditer(r"(\w+)", text) if word[1] in tests)


def main() -> int:
    root = Path(sys.argv[1]).resolve() if sys.argv[1:] else Path(__file__).resolve().parents[1]
    paths = list(files(root))
    tests = {name for path in paths if path.suffix == ".rs" for name in TEST.findall(read(path))}
    index = root / "docs/README.md"
    listed = {index, *((index.parent / link).resolve() for link in LINK.findall(read(index)))}
    found = []
    for path in paths:
        name = path.relative_to(root).as_posix()
        for kind, match in problems(root, path, tests):
            line = match.string.count("\n", 0, match.start()) + 1
            found.append(f"{name}:{line}: {kind}: {match[1]}")
        if name.startswith("docs/") and is_user_page(name) and path not in listed:
            found.append(f"{name}:1: not-in-index: {path.name}")
    for problem in found:
        print(problem)
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
