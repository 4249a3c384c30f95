#!/usr/bin/env python3
"""Checks the licence and source of every crate that is built for Linux or Windows, and that none is banned."""

import pathlib
import re
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
LICENCES = {
    "0BSD", "Apache-2.0", "Apache-2.0 WITH LLVM-exception", "BSD-2-Clause", "BSD-3-Clause", "BSL-1.0", "CC0-1.0", "CDLA-Permissive-2.0",
    "ISC", "MIT", "MIT-0", "Unicode-3.0", "Unlicense", "Zlib",
}
BANNED = {
    "openssl": "one TLS stack: rustls with ring",
    "aws-lc-rs": "a second rustls provider makes libraries panic that do not name one",
    "serde_yaml": "archived; TOML everywhere",
    "rocksdb": "one store: redb",
}

TREE = "cargo tree --quiet --workspace --prefix=none --format={p}|{l} --target=x86_64-unknown-linux-gnu --target=x86_64-pc-windows-gnu"
lines = subprocess.run(TREE.split(), cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True).stdout.splitlines()
faults = []
for line in sorted(set(lines) - {""}):
    package, licence = line.removesuffix(" (*)").rsplit("|", 1)
    if reason := BANNED.get(package.split()[0]):
        faults.append(f"{package} is banned: {reason}")
    # Cargo names a source only if it is not the default registry.
    if "://" in package or "(registry " in package:
        faults.append(f"{package} is not from the default registry")
    if not all(LICENCES & {name.strip("() ") for name in re.split(" OR |/", part)} for part in licence.split(" AND ")):
        faults.append(f"{package} has the licence {licence!r}")
sys.exit("\n".join(faults) or 0)
