#!/bin/sh
# Kinto as a product that upgrades when it is started for the first time.  kinto-first-start --ini FILE
set -eu
kinto=$(dirname "$0")/kinto
"$kinto" migrate "$@"
echo "Kinto database migrated"
echo "Starting Kinto"
exec "$kinto" start "$@"
