"""Random changes by a site around upgrades and rollbacks that crash, against a model that knows what each release holds."""

import itertools
import os
import random
import shutil
import struct
from collections.abc import Callable
from pathlib import Path

from installation import OWNER, Installation, state, tree, write

DIRECTORIES = ["", "bin/", "conf/", "conf/sub dir/", "uploads/", "lib/a/"]
NAMES = ["one", "two", "th\nree", "f\udcfcnf"]
VERSIONS = ["1.0", "2.0", "3.0", "4.0"]
CALLS = ["/^rename", "/^rename", "fsync", "/^mkdir", "/chmod", "/chown", "/^(unlink|rmdir)"]
AS_SHIPPED = (0o644, (OWNER, OWNER), {})


def acl(user: int) -> bytes:
    entries = [(0x01, 6, -1), (0x02, 6, user), (0x04, 4, -1), (0x10, 6, -1), (0x20, 0, -1)]
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)


def content(files: dict, path: str) -> str | None:
    return files.get(path, [None])[0]


class Run:
    def __init__(self, home: Path, seed: int, sweeps: bool) -> None:
        """The install command deletes what the release has dropped, or else it `sweeps` everything away."""
        self.random, self.counter, self.displaced, self.crashes = random.Random(seed), itertools.count(), set(), 0
        self.releases, files = {}, {}
        for version in VERSIONS:
            files = {path: text for path, text in files.items() if self.random.random() < 0.8}
            files |= {self.name(): f"of {version}: {nth}" for nth in range(4 if files else 12)}
            self.releases[version] = files | {"VERSION": version} | {f"{directory}README": directory for directory in DIRECTORIES if sweeps}
        before = "find . -mindepth 1 -delete" if sweeps else f"xargs -0r rm -f -- <{home}/dropped-{{version}}"
        self.site = Installation(home, self.releases, before=before)
        for old, new in itertools.pairwise(["1.0", *VERSIONS]):
            (home / f"dropped-{new}").write_bytes(b"\0".join(map(os.fsencode, self.releases[old].keys() - self.releases[new].keys())))

    def name(self) -> str:
        return self.random.choice(DIRECTORIES) + self.random.choice(NAMES)

    def files(self) -> dict:
        return {path: found for path, found in tree(self.site.path).items() if found[0] is not None}

    def change_something(self) -> None:
        root, text = self.site.path, f"of the site: {next(self.counter)}"
        regular = [root / path for path in sorted(self.files()) if path != "VERSION" and not (root / path).is_symlink()]
        other = root / self.name()
        for directory in reversed(other.parents):
            if not directory.exists():
                directory.mkdir()
                os.chown(directory, OWNER, OWNER)
        kind = self.random.choice(["add", "link", "edit", "edit", "rename", "delete", "prune", "mode", "owner", "attribute", "acl", "hard link"])
        file = self.random.choice(regular) if regular else None
        if kind in ("add", "link") or not file:
            other.unlink(missing_ok=True)
            write(other, f"-> {text}" if kind == "link" else text)
            os.utime(other, (5, 5), follow_symlinks=False)
        elif kind == "edit":
            times = file.stat()
            file.write_text(text)
            os.utime(file, ns=(times.st_atime_ns, times.st_mtime_ns))
        elif kind == "rename":
            file.rename(other)
        elif kind == "prune" and file.parent != root:
            shutil.rmtree(file.parent)
        elif kind in ("delete", "prune"):
            file.unlink()
        elif kind == "mode":
            file.chmod(self.random.choice([0o600, 0o750]))
        elif kind == "owner":
            os.chown(file, 1000 + next(self.counter), 7)
        elif kind == "attribute":
            os.setxattr(file, "trusted.label", text.encode())
        elif kind == "acl":
            os.setxattr(file, "system.posix_acl_access", acl(1000 + next(self.counter)))
        else:
            first = other.with_name(f"linked-{next(self.counter)}")
            write(first, text)
            os.link(first, f"{first} again")

    def change(self) -> None:
        for _ in range(self.random.randrange(6)):
            self.change_something()

    def crashing(self, task: Callable, *versions: str) -> None:
        for _ in range(self.random.randrange(3)):
            self.crashes += task(*versions, crash=(self.random.choice(CALLS), self.random.randint(1, 9))).returncode != 0
        task(*versions)

    def switch(self, old: str, new: str, wanted: dict) -> tuple:
        """`wanted` has the content that the switch must give each path that it concerns. All others must stay as they are."""
        before, root = self.files(), self.site.path
        inodes = {path: (root / path).lstat().st_ino for path in before if "linked" in path}
        self.crashing(self.site.switch, old, new)
        after = self.files()
        for path in {*before, *after, *wanted}:
            if path not in wanted:
                assert after.get(path) == before.get(path), (old, new, path, before.get(path), after.get(path))
                continue
            assert content(after, path) == wanted[path], (old, new, path, wanted[path], after.get(path))
            if (was := content(before, path)) and "of the site" in was and was != wanted[path]:
                self.displaced.add(was)
            # A file that both releases have keeps the site's permissions. One that only the new one has gets its own.
            if was and was == self.releases[old].get(path) and wanted[path] and wanted[path] == self.releases[new].get(path):
                assert after[path][1:] == before[path][1:], (old, new, path, before[path], after[path])
            elif not was and wanted[path] and old < new:
                assert state(root / path)[1:] == AS_SHIPPED, (old, new, path, after[path])
        assert inodes == {path: (root / path).lstat().st_ino for path in inodes}
        return before, after

    def upgrade(self, old: str, new: str) -> tuple:
        self.change()
        live = tree(self.site.path)
        self.crashing(self.site.stage, old, new)
        assert tree(self.site.path) == live
        self.change()
        was, will = self.releases[old], self.releases[new]
        # A command that finds a file already gone, or already new, shows nothing of what it would have done.
        wanted = {path: will.get(path) for path in {*was, *will} if will.get(path) not in (was.get(path), content(live, path))}
        return self.switch(old, new, wanted)

    def play(self) -> None:
        before, after = self.upgrade("1.0", "2.0")
        self.change()
        self.switch("2.0", "1.0", {path: content(before, path) for path in {*before, *after} if content(before, path) != content(after, path)})
        for old, new in itertools.pairwise(VERSIONS):
            self.upgrade(old, new)
        stored = {found[0] for found in tree(self.site.store).values()}
        assert self.displaced <= stored, self.displaced - stored
