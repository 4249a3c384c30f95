#!/usr/bin/python3 -B
"""migrate.py LOGIN_FILE: a migration in three commits. Applied twice it spoils the prices, and the version is not its last change.

After the first commit it waits while /srv/etc/hold exists, and fails if /srv/etc/broken does."""

import sys
import time
from pathlib import Path

from store import Store

store = Store(sys.argv[1])
store.sql("update items set price = price * 100")
while Path("/srv/etc/hold").exists():
    Path("/srv/etc/holding").touch()
    time.sleep(0.2)
if Path("/srv/etc/broken").exists():
    sys.exit("ERROR: the migration is broken")
store.sql("update meta set version = 2")
store.sql("insert into items (price) values (7)")
store.close()
