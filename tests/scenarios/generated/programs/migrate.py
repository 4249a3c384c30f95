#!/usr/bin/python3 -B
"""migrate.py LOGIN_FILE: the vendor's migration tool. It does what migration.json says. DB_USER and the like override the file."""

import json
import os
import socket
import sys
from pathlib import Path

from store import Store

migration = json.loads(Path(__file__).with_name("migration.json").read_text())
if migration["cache"]:
    with socket.create_connection(tuple(migration["cache"]), timeout=20) as cache:
        cache.sendall(b"FLUSHALL\r\n")
        if not cache.recv(100).startswith(b"+OK"):
            sys.exit("ERROR: the cache was not flushed")
store = Store(sys.argv[1])
store.login |= {key: type(value)(os.environ.get(f"DB_{key.upper()}", value)) for key, value in store.login.items()}
for statement in migration["statements"]:
    print(statement, flush=True)
    store.sql(statement)
for name in migration["creates"]:
    Path(name).touch()
store.close()
