"""An application in place, upgraded from archives by the tasks that an agent would run."""

import json
import os
import shutil
import stat
import subprocess
from pathlib import Path

OWNER = 65534


def sh(command: str, cwd: Path | None = None) -> str:
    return subprocess.run(["bash", "-ec", command], cwd=cwd, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def state(path: Path) -> tuple:
    """Content (None for a directory), mode, owner, extended attributes."""
    found = path.lstat()
    content = f"-> {os.readlink(path)}" if path.is_symlink() else None if path.is_dir() else path.read_text(errors="replace")
    attributes = {name: os.getxattr(path, name, follow_symlinks=False) for name in os.listxattr(path, follow_symlinks=False)}
    return content, stat.S_IMODE(found.st_mode), (found.st_uid, found.st_gid), attributes


def tree(root: Path) -> dict:
    paths = (Path(directory, name) for directory, directories, files in os.walk(root) for name in directories + files)
    return {str(path.relative_to(root)): state(path) for path in paths}


def write(path: Path, content: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    if content.startswith("-> "):
        path.symlink_to(content[3:])
    else:
        path.write_text(content)


class Installation:
    def __init__(self, home: Path, releases: dict, before: str = "", **settings: object) -> None:
        """`releases` has the files of each version. `before` runs in the install command, before the archive is unpacked."""
        self.home, self.path, self.store, self.settings = home, home / "my app", home / "my app.lockkeeper", settings
        self.install = f"{before}\ntar -xf {home}/app-{{version}}.tar"
        self.path.mkdir(parents=True)
        for version, files in releases.items():
            self.publish(version, files)
        sh(f"tar -xf {home}/app-{min(releases)}.tar; chown -hR {OWNER}:{OWNER} .", self.path)

    def publish(self, version: str, files: dict) -> None:
        for name, content in {**files, "VERSION": version}.items():
            write(self.home / "source" / name, content)
        # With one time for all versions, as reproducible builds have it.
        sh(f"tar -cf app-{version}.tar --mtime=@1000000000 -C source .", self.home)
        shutil.rmtree(self.home / "source")

    def release(self, old: str, new: str) -> dict:
        kind = {"path": str(self.path), "install": ["sh", "-ec", self.install.replace("{version}", new)], "version": ["cat", "VERSION"]}
        return {"kind": {"in-place": kind | self.settings}, "store": str(self.store), "version": new, "replaces": old}

    def task(self, task: dict, crash: tuple | None = None, check: bool = True) -> subprocess.CompletedProcess:
        """`crash` is a system call, and at which use of it the task is killed."""
        killer = ["strace", "-o", "/dev/null", "-e", f"trace={crash[0]}", "-e", "inject={}:signal=KILL:when={}".format(*crash)] if crash else []
        command = ["unshare", "--mount", *killer, os.environ["STEP_RUNNER"], "step-runner", "--release", json.dumps(task)]
        done = subprocess.run(command, capture_output=True, text=True, errors="replace", check=False)
        assert not check or done.returncode in ([0, -9] if crash else [0]), done.stdout + done.stderr
        return done

    def stage(self, old: str, new: str, digest: str = "", **options: object) -> subprocess.CompletedProcess:
        return self.task({"stage": [self.release(old, new), digest]}, **options)

    def switch(self, old: str, new: str, **options: object) -> subprocess.CompletedProcess:
        return self.task({"switch": self.release(old, new)}, **options)

    def upgrade(self, old: str, new: str) -> None:
        self.stage(old, new)
        self.switch(old, new)

    def digest(self, version: str) -> str:
        return (self.store / version / "digest").read_text()

    def run(self, command: str) -> str:
        return sh(command, self.path)

    def files(self) -> dict:
        return {name: found[0] for name, found in tree(self.path).items() if found[0] is not None}

    def set_aside(self) -> set:
        return {found[0] for found in tree(self.store / "site-files").values()} - {None}
