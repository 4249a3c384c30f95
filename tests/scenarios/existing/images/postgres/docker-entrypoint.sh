#!/bin/bash
# As the official image documents: POSTGRES_USER is the only superuser and owns POSTGRES_DB. Only other hosts need the password.
set -euo pipefail
[[ $1 != -* ]] || set -- postgres "$@"
[ "$1" = postgres ] || exec "$@"
if [ "$(id -u)" = 0 ]; then
  install -d -o postgres -m 700 "$PGDATA"
  exec gosu postgres "$0" "$@"
fi
if [ ! -s "$PGDATA/PG_VERSION" ]; then
  user=${POSTGRES_USER:-postgres} method=${POSTGRES_HOST_AUTH_METHOD:-scram-sha-256}
  database=${POSTGRES_DB:-$user}
  [ "$method" = trust ] || : "${POSTGRES_PASSWORD:?must be set for a new database}"
  eval "initdb --username=\"\$user\" --pwfile=<(echo \"\${POSTGRES_PASSWORD:-unused}\") ${POSTGRES_INITDB_ARGS:-}"
  echo "host all all all $method" >>"$PGDATA/pg_hba.conf"
  [ "$database" = postgres ] || postgres --single postgres <<<"create database \"$database\""
fi
exec "$@"
