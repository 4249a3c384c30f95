#!/usr/bin/python3 -B
"""client.py monitor|cron|unknown-writer: another client of the database. Logs a line for each run, until /srv/stop-client exists."""

import json
import os
import sys
import time
from pathlib import Path

from store import Store

kind, store = sys.argv[1], Store()
while not Path("/srv/stop-client").exists():
    entry = {"token": os.urandom(8).hex()}
    try:
        if kind == "monitor":
            store.sql("select version from meta")
        elif kind == "cron":
            entry["schema"] = store.write_note(entry["token"], Path("/srv/app/current/VERSION").read_text().strip())
            store.close()
        else:
            entry["schema"] = store.write_note(entry["token"], "other")
    except Exception as error:
        entry["error"] = str(error)
    print(json.dumps(entry), flush=True)
    time.sleep(1.5)
