#!/usr/bin/env python3
"""Was every command that the guide's pages print typed by the test that follows them?

    guide.py TYPED        a file with the lines that were typed, one a line; `tests/installing guide` writes it

Looks at blocks of `sh` and `console`, and at code in the text that begins with `lockkeeper`. Numbers, reasons (`R`) and names of
packages may differ. Exit 0: all were typed. 1: the others are named.
"""

from __future__ import annotations

import re
import sys
from pathlib import Path

DOCS = Path(__file__).resolve().parents[3] / "docs"
PAGES = ["start/install.md", "start/first-upgrade.md", "start/troubleshooting.md"]
# What is not typed by this test, and where it is.
ELSEWHERE = {
    "deploy/package/build": "tests/packages",
}


def printed(page: str) -> list[str]:
    """The commands of a page, in their order there."""
    blocks = re.compile(r"^ *```(\w*)\n(.*?)^ *```$", re.DOTALL | re.MULTILINE)
    found = []
    for language, block in blocks.findall(page):
        lines = [line.strip() for line in block.splitlines()]
        if language == "console":
            found += [line.removeprefix("$ ") for line in lines if line.startswith("$ ")]
        elif language == "sh":
            found += [re.sub(r"(^|\s+)#.*", "", line) for line in lines]
    # In the text a command may go on in the next line.
    text = re.sub(r"\s+", " ", blocks.sub("", page))
    found += re.findall(r"`(lockkeeper [^`]+)`", text)
    return [command for command in found if command]


def pattern(command: str) -> re.Pattern[str]:
    """What counts as this command."""
    words = re.escape(command)
    words = re.sub(r"[^ ]+\\\.deb", lambda _: r"[^ ]+\.deb", words)
    words = re.sub(r"\d+", lambda _: r"\d+", words)
    words = re.sub(r"(--reason|\\-\\-reason)\\ R\b", lambda _: r"--reason ('[^']+'|[^ ']+)", words)
    return re.compile(words)


def main() -> int:
    typed = Path(sys.argv[1]).read_text().splitlines()
    count, missing, unused = 0, [], set(ELSEWHERE)
    for name in PAGES:
        for command in printed((DOCS / name).read_text()):
            count += 1
            if command in ELSEWHERE:
                unused.discard(command)
            elif not any(pattern(command).fullmatch(line) for line in typed):
                missing.append(f"docs/{name}: nobody typed: {command}")
    missing += [f"no page prints this any more: {command}" for command in sorted(unused)]
    print("\n".join(missing) or f"all {count} commands of {', '.join(PAGES)} were typed, but for {len(ELSEWHERE)} exceptions")
    return 1 if missing else 0


if __name__ == "__main__":
    sys.exit(main())
