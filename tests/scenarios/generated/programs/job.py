#!/usr/bin/python3 -B
"""job.py LOGIN_FILE START_FILE: once that file exists, tries every 10 ms until it has written three rows. Logs each of them."""

import importlib
import json
import os
import sys
import time
from pathlib import Path

from store import Store

store, left = Store(sys.argv[1]), 3
# Loading the driver would delay the first attempt.
importlib.import_module("psycopg2" if store.engine == "postgres" else "pymysql")
while left:
    time.sleep(0.01)
    if Path(sys.argv[2]).exists():
        token = os.urandom(8).hex()
        try:
            store.write_note(token, "job")
        except Exception:
            continue
        print(json.dumps({"token": token, "job": store.login["user"]}), flush=True)
        store.close()
        left -= 1
