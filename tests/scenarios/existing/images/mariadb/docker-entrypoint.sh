#!/bin/bash
# As the official image documents: root needs its password from everywhere, and MARIADB_USER gets all rights on MARIADB_DATABASE.
set -euo pipefail
[[ $1 != -* ]] || set -- mariadbd "$@"
[[ $1 = mariadbd || $1 = mysqld ]] || exec "$@"
if [ "$(id -u)" = 0 ]; then
  chown mysql: /var/lib/mysql
  exec gosu mysql "$0" "$@"
fi
if [ ! -d /var/lib/mysql/mysql ]; then
  [ -n "${MARIADB_ALLOW_EMPTY_ROOT_PASSWORD:-}" ] || : "${MARIADB_ROOT_PASSWORD:?must be set for a new database}"
  mariadb-install-db --auth-root-authentication-method=normal --skip-test-db --cross-bootstrap --basedir=/usr >/dev/null
  {
    echo "flush privileges;"
    echo "drop user if exists root@'127.0.0.1', root@'::1', root@'$HOSTNAME';"
    for host in localhost %; do echo "grant all on *.* to root@'$host' identified by '${MARIADB_ROOT_PASSWORD:-}' with grant option;"; done
    [ -z "${MARIADB_DATABASE:-}" ] || echo "create database \`$MARIADB_DATABASE\`;"
    [ -z "${MARIADB_USER:-}" ] || echo "grant all on \`$MARIADB_DATABASE\`.* to '$MARIADB_USER'@'%' identified by '$MARIADB_PASSWORD';"
  } | mariadbd --bootstrap
fi
exec "$@"
