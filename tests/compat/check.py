#!/usr/bin/env python3
"""Does a build of Lockkeeper still read what an earlier release stored, and does it still offer its command line?

    LOCKKEEPER_BIN=/path/to/lockkeeper ./check.py               compare with every NAME.tar.zst and cli-NAME.txt here
    LOCKKEEPER_BIN=/path/to/lockkeeper ./check.py --list NAME   print what cli-NAME.txt shall hold, from NAME.tar.zst

Exit 0: everything opens, nothing disappeared. 1: something does not open or has disappeared. 3: could not be tried.
Changes nothing outside a temporary directory. As root it runs in a network namespace of its own, else on loopback.
Needs python3, tar and zstd.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
BIN = os.environ.get("LOCKKEEPER_BIN", "")
# Seconds for the agents to find a leader.
PATIENCE = float(os.environ.get("LOCKKEEPER_PATIENCE", "300"))
METRICS = 17441
GENERIC = {"--help", "--version", "--context", "--socket", "--contexts"}
bad: list[str] = []
notes: list[str] = []
Answer = tuple[int, str, str]
Views = dict[str, Any]


def say(ok: bool, what: str, more: str = "") -> None:
    print(("ok    " if ok else "FAIL  ") + what + (f": {more}" if more else ""), flush=True)
    if not ok:
        bad.append(what)


def run(*args: object, timeout: float = 300) -> Answer:
    env = {k: v for k, v in os.environ.items() if not k.startswith("LOCKKEEPER_")}
    env.update(NO_COLOR="1", COLUMNS="100", HOME="/nonexistent")
    try:
        p = subprocess.run(
            [BIN, *map(str, args)], capture_output=True, text=True, timeout=timeout, env=env, check=False
        )
        return p.returncode, p.stdout, p.stderr
    except subprocess.TimeoutExpired:
        return 124, "", f"no end within {timeout} s"


# ---------------------------------------------------------------- the command line, from --help, recursively
def help_lines(path: tuple[str, ...] = ()) -> list[str]:
    rc, text, _ = run(*path, "--help")
    if rc != 0:
        return [f"broken {' '.join(path)} --help: exit {rc}"]
    text = re.sub(r"\[(default|possible values|env): [^\]]*\]", lambda found: re.sub(r"\s+", " ", found[0]), text)
    name, lines, section, last = " ".join(path) or ".", [], "", None
    lines.append(f"command {name}")
    subs = []
    for line in text.splitlines():
        head = re.fullmatch(r"([A-Z][A-Za-z ]+):", line)
        if head:
            section, last = head[1], None
            continue
        if section == "Commands":
            found = re.match(r"  ([a-z][a-z-]*)(  |$)", line)
            if found and found[1] != "help":
                subs.append(found[1])
        elif section == "Arguments":
            found = re.match(r"  ([<\[][^ ]+)", line)
            if found:
                last = found[1]
                lines.append(f"argument {name} {last}")
        elif section in ("Options", "Connection", "Without agents") or section.endswith("options"):
            found = re.match(r"\s{2,6}(?:(-\w), )?(--[a-z-]+)(?:[ =]([<\[].*?[>\]]\S*))?(?:  |$)", line)
            if found:
                short, last, value = found[1], found[2], found[3]
                if last in GENERIC and path:
                    last = None
                    continue
                lines.append(f"flag {name} {last}{' ' + value if value else ''}")
                if short:
                    lines.append(f"short {name} {short} {last}")
        if last:
            for what, content in re.findall(r"\[(default|possible values|env): ([^\]]*)\]?", line):
                for value in re.split(r", ", content.strip()) if what == "possible values" else [content.strip()]:
                    if value:
                        lines.append(f"{what.split()[0]} {name} {last} = {value.strip(',')}")
            found = re.match(r"\s+- ([a-z][a-z0-9-]*):", line)
            if found:
                lines.append(f"possible {name} {last} = {found[1]}")
    for sub in subs:
        lines += help_lines((*path, sub))
    return lines


# ---------------------------------------------------------------- keys of --json, with their types
KNOWN = {"n1", "n2", "n3", "main", "front", "library", "demo"}


KINDS = {dict: "object", list: "list", str: "text", bool: "yes/no", int: "number", float: "number"}


def keys(value: object, path: str = "") -> set[tuple[str, str]]:
    kind = KINDS.get(type(value), "null")
    out = {(path or ".", kind)}
    if isinstance(value, dict):
        for key, inner in value.items():
            name = "*" if key in KNOWN or not re.fullmatch(r"[a-z][a-z_]*", key) else key
            out |= keys(inner, f"{path}.{name}" if path else name)
    elif isinstance(value, list):
        for inner in value:
            out |= keys(inner, path + "[]")
    return out


def json_of(name: str, answer: Answer, want: tuple[int, ...], views: Views) -> Any:
    rc, out, err = answer
    try:
        # A stream is one object a line; a view is one object.
        value = json.loads(out)
    except ValueError:
        say(False, f"{name} --json", f"exit {rc}, no JSON: {(err or out).strip()[:200]}")
        return None
    say(rc in want, f"{name} --json", "" if rc in want else f"exit {rc}, wanted one of {want}: {err.strip()[:200]}")
    views[name] = value
    return value


# ---------------------------------------------------------------- what an earlier release stored
def offline(root: Path, expected: dict[str, Any], views: Views) -> None:
    done, halted, exports = root / "completed", root / "halted", root / "exports"
    data = done / "agents/n1/data"

    def text(name: str, *args: object, want: tuple[int, ...] = (0,), holds: str = "") -> None:
        rc, out, err = run(*args)
        fits = rc in want and holds in out + err
        say(fits, name, "" if fits else f"exit {rc}, wanted {want} and {holds!r}: {(out + err).strip()[:300]}")

    plan = done / "operator/demo.plan"
    text("plan file: show", "plan", "show", plan, want=(0, 2), holds=expected["plan"][:8])
    json_of("plan show", run("plan", "show", plan, "--json"), (0, 2), views)
    json_of("plan diff", run("plan", "diff", plan, halted / "operator/demo.plan", "--json"), (0, 2), views)
    text("cluster file: check", "cluster", "check", done / "operator/cluster.toml", want=(0, 2))
    json_of("cluster check", run("cluster", "check", done / "operator/cluster.toml", "--json"), (0, 2), views)
    text("profile file: check", "profile", "check", exports / "profile.toml")
    json_of("profile check", run("profile", "check", exports / "profile.toml", "--json"), (0, 2), views)
    json_of("profile list", run("profile", "list", "--json"), (0,), views)
    json_of("explain CODE", run("explain", "LK3005", "--json"), (0,), views)
    for node in ("n1", "n2", "n3"):
        text(
            f"raft store of {node}: audit verify",
            "audit",
            "verify",
            "--data",
            done / f"agents/{node}/data",
            holds="whole",
        )
    found = json_of("audit verify", run("audit", "verify", "--data", data, "--json"), (0,), views) or {}
    same = found.get("head", {}).get("digest") == expected["audit_head"]
    say(same, "raft store: the audit's head is the same", "" if same else f"{found.get('head')}")
    text("audit file: verify", "audit", "verify", exports / "audit.txt", holds=expected.get("file_head", expected["audit_head"]))
    # docs/how-to/records.md: another build may decide otherwise (LK3614) but must never apply otherwise (LK3613).
    rc, out, err = run("replay", exports / "night.record")
    say(
        rc == 0 or "LK3614" in out + err,
        "record: replay",
        (out + err).strip().splitlines()[0][:160] if out + err else f"exit {rc}",
    )
    if rc == 0:
        json_of("replay", run("replay", exports / "night.record", "--json"), (0,), views)
    else:
        views["replay"] = None  # it may decide otherwise: then there is nothing to compare
    trial = root / "trial"
    if trial.is_dir():
        text("log with a trial", "audit", "verify", "--data", trial / "data", holds=expected["trial_head"])
        rc, out, err = run("replay", trial / "night.record")
        say(rc == 0 or "LK3614" in out + err, "record with a trial", (out + err).strip()[:160])
        text("plan for PostgreSQL", "plan", "show", trial / "night.plan", want=(0, 2))
        for kept in (trial / "backups").iterdir():
            # A copy on the server is not part of the sample, so it can only be named.
            want = tuple(expected.get("verify_exits", [0]))
            text("backup of PostgreSQL", "backup", "verify", kept.name, "--directory", kept.parent, want=want, holds=kept.name)
    out_file = root / "again.record"
    text("raft store: record export", "record", "export", "--data", data, "-o", out_file)
    sets = [d.name for d in (done / "backups").iterdir()]
    for name in sets:
        text("backup set: verify", "backup", "verify", name, "--directory", done / "backups", holds=name)
        json_of("backup verify", run("backup", "verify", name, "--directory", done / "backups", "--json"), (0,), views)
    json_of("backup list", run("backup", "list", "--directory", done / "backups", "--json"), (0,), views)
    found = (
        json_of(
            "emergency show", run("emergency", "show", "--data", halted / "agents/n1/data", "--json"), (0,), views
        )
        or {}
    )
    rollout = found.get("rollout") or {}
    owed = [o.get("key") for o in rollout.get("owed", [])]
    say(
        rollout.get("state") == "halted" and owed == expected.get("changes", ["front/n3"]),
        "a halted rollout is still there, with its temporary changes",
        f"{rollout.get('state')}, owed {owed}",
    )
    json_of(
        "doctor without an agent",
        run("doctor", "--data", data, "--json", "--contexts", root / "none"),
        (0, 2, 3),
        views,
    )


def live(root: Path, which: str, views: Views, expected: dict[str, Any]) -> None:
    """Starts the three agents on what they stored, and asks them everything. `which`: completed or halted."""
    done, halted, steps = root / which, which == "halted", expected.get("steps", 30)
    shutil.rmtree(root / "run", ignore_errors=True)
    (root / "run").mkdir()
    agents = []
    for node in ("n1", "n2", "n3"):
        config = done / f"agents/{node}/agent.toml"
        text = config.read_text()
        text = re.sub(r'data *= *"[^"]*"', f'data = "{done}/agents/{node}/data"', text)
        text = re.sub(r'path *= *"[^"]*"', f'path = "{root}/run/{node}.sock"', text)
        if node == "n1":
            text = text.replace('listen = ""', f'listen = "127.0.0.1:{METRICS}"')
        config.write_text(text + f'\n[identity]\nroot = "{root}/machine"\nsources = ["machine-id"]\n')
        with (root / f"{node}.log").open("w") as log:
            agents.append(subprocess.Popen([BIN, "agent", "run", "--config", str(config)], stdout=log, stderr=log))
    try:
        there = ("--socket", root / "run/n1.sock")
        end, status = time.time() + PATIENCE, {}
        while time.time() < end:
            rc, out, _ = run(*there, "status", "--json", timeout=20)
            status = json.loads(out) if rc == 0 and out else {}
            if status.get("leader") and all(m.get("last_seen") for m in status.get("members", [])):
                break
            time.sleep(1)
        for agent, node in zip(agents, ("n1", "n2", "n3"), strict=True):
            tail = (root / f"{node}.log").read_text().strip().splitlines()[-1:] or [""]
            say(
                agent.poll() is None,
                f"{which}: agent {node} runs on the stored identity, journal and log",
                "" if agent.poll() is None else tail[0][:300],
            )
        rollout = status.get("rollout") or {}
        say(
            rollout.get("state") == which
            and rollout.get("done") == (expected.get("halted_after", steps - 1) if halted else steps)
            and rollout.get("total") == steps,
            f"{which}: the rollout is known",
            f"{rollout.get('state')}, {rollout.get('done')} of {rollout.get('total')}",
        )
        say(bool(status.get("leader")), f"{which}: the three find a leader", str(status.get("leader")))
        for name, args, want in [
            ("status", ("status",), (0,)),
            ("history", ("history",), (0,)),
            ("members", ("members",), (0,)),
            ("changes", ("changes",), (0,)),
            ("locks", ("locks",), (0, 2)),
            ("cluster show", ("cluster", "show"), (0,)),
            ("operator list", ("operator", "list"), (0,)),
            ("ca show", ("ca", "show"), (0,)),
            ("audit show", ("audit", "show"), (0,)),
            ("explain STEP", ("explain", "16"), (0,)),
            ("check", ("check",), (0, 2, 3)),
            ("doctor", ("doctor",), (0, 2, 3)),
        ]:
            json_of(name + (" of a halted rollout" if halted else ""), run(*there, *args, "--json"), want, views)
        try:
            text = urllib.request.urlopen(f"http://127.0.0.1:{METRICS}/metrics", timeout=10).read().decode()
        except OSError as error:
            text = ""
            say(False, f"{which}: metrics", str(error))
        # As if it were JSON: a name for each metric, and below it its labels.
        found = views.setdefault("metrics", {})
        for name, labels in re.findall(r"^(lockkeeper_[a-z_]+)(?:\{([^}]*)\})? ", text, re.MULTILINE):
            found.setdefault(name, {}).update({label: "" for label in re.findall(r'([a-z_]+)="', labels)})
        context = done / "operator/olga/demo.toml"
        rc, out, err = run("--context", context, "members")
        if rc != 0 and "expired" in err:
            notes.append(
                "the people's certificates of the sample have expired (30 days): its contexts were read, not used"
            )
            say("LK4003" in err or "expired" in err, "context file: read")
        else:
            say(
                rc == 0 and "n3" in out,
                f"{which}: context file: a person's certificate of then is let in",
                err.strip()[:200],
            )
    finally:
        for agent in agents:
            agent.terminate()
        for agent in agents:
            try:
                agent.wait(20)
            except subprocess.TimeoutExpired:
                agent.kill()


def look(name: str) -> Views:
    """Unpacks a sample and asks this binary about it."""
    root = Path(tempfile.mkdtemp(prefix="lk-compat-"))
    views = {}
    try:
        subprocess.run(["tar", "--zstd", "-xf", HERE / f"{name}.tar.zst", "-C", root], check=True)
        root = root / name
        expected = json.loads((root / "expected.json").read_text())
        offline(root, expected, views)
        live(root, "completed", views, expected)
        live(root, "halted", views, expected)
    finally:
        shutil.rmtree(root if root.name.startswith("lk-compat-") else root.parent, ignore_errors=True)
    return views


def listed(views: Views) -> list[str]:
    return [f"json {name} {path} {kind}" for name in sorted(views) for path, kind in sorted(keys(views[name]))]


def compare(name: str, views: Views) -> None:
    wanted = (HERE / f"cli-{name}.txt").read_text().splitlines()
    now = set(help_lines())
    types: dict[str, dict[str, set[str]]] = {view: {} for view in views}
    for view, value in views.items():
        for path, kind in keys(value):
            types[view].setdefault(path, set()).add(kind)
    gone, changed, silent = [], [], 0
    for line in wanted:
        if not line or line.startswith("#"):
            continue
        word = line.split(" ", 1)[0]
        if word != "json":
            if line not in now:
                # A value's name or a default may change; a command, a flag, an argument or a value may not disappear.
                stem = re.match(r"flag .*? ?--[a-z-]+", line)
                soft = word == "default" or bool(
                    stem and any(known == stem[0] or known.startswith(stem[0] + " ") for known in now)
                )
                (changed if soft else gone).append(line)
            continue
        view, path, kind = re.fullmatch(r"json (.+) (\S+) (\S+)", line).groups()
        known = types.get(view)
        if known is None:
            gone.append(line)
        elif path not in known:
            above = path
            while above and above not in known:
                above = above[:-2] if above.endswith("[]") else above.rpartition(".")[0]
            empty = known.get(above or ".", set()) <= {"null"} or (
                above + "[]" not in known and "list" in known.get(above, set())
            )
            if empty:
                silent += 1
            else:
                gone.append(line)
        elif kind != "null" and kind not in known[path] and known[path] != {"null"}:
            gone.append(f"{line}   (now {'/'.join(sorted(known[path]))})")
    for line in changed:
        print("changed " + line)
    for line in gone:
        print("GONE    " + line)
    if silent:
        notes.append(f"{silent} JSON keys could not be compared: the list or object above them is empty in this run")
    say(
        not gone,
        f"command line and JSON keys of {name}",
        f"{len(wanted)} lines, {len(gone)} gone, {len(changed)} changed",
    )


def main() -> None:
    if not BIN or not os.access(BIN, os.X_OK):
        sys.exit("LOCKKEEPER_BIN must name the binary to be tried")
    if (
        os.geteuid() == 0
        and shutil.which("unshare")
        and shutil.which("ip")
        and not os.environ.get("LOCKKEEPER_OWN_NET")
    ):
        os.environ["LOCKKEEPER_OWN_NET"] = "1"
        os.execvp(
            "unshare",
            [
                "unshare",
                "-n",
                "sh",
                "-c",
                'ip link set lo up && exec "$0" "$@"',
                sys.executable,
                str(Path(__file__).resolve()),
                *sys.argv[1:],
            ],
        )
    if sys.argv[1:2] == ["--list"]:
        stdout, sys.stdout = sys.stdout, sys.stderr
        lines = help_lines() + listed(look(sys.argv[2]))
        sys.stdout = stdout
        print(f"# {run('--version')[1].strip()}, release {sys.argv[2]}: command line and keys of --json; see README.md")
        print("\n".join(lines))
        sys.exit(1 if bad else 0)
    samples = sorted(p.name[: -len(".tar.zst")] for p in HERE.glob("*.tar.zst"))
    if not samples:
        sys.exit("no NAME.tar.zst beside this file")
    for name in samples:
        print(f"--- {name}")
        views = look(name)
        if (HERE / f"cli-{name}.txt").exists():
            compare(name, views)
    for note in notes:
        print("note  " + note)
    print(f"{len(bad)} failed" if bad else "everything of the earlier release opens, nothing disappeared")
    sys.exit(1 if bad else 0)


if __name__ == "__main__":
    main()
