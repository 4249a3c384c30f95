#!/usr/bin/env bash
# Microsoft's parsers of T-SQL: installs them below DIRECTORY, once, and hands them the batches on standard input (a list, as JSON).
#
#   tsql.sh DIRECTORY < BATCHES
#   tsql.sh DIRECTORY --install        only installs them
set -euo pipefail
root=${1:?directory}
here=$(cd "$(dirname "$0")" && pwd)
# The parsers come in a client program for SQL Server, with a .NET runtime; nothing else of it is used, so its dependencies stay out.
"$here/../system/scripts/venvs.sh" "$root" tsql 2026-11-10 --no-deps pythonnet clr-loader cffi pycparser mssql-cli==1.0.0
[ "${2:-}" != --install ] || exit 0
service=$(echo "$root"/tsql/lib/python*/site-packages/mssqlcli/mssqltoolsservice/bin)
exec "$root/tsql/bin/python" -B "$here/tsql.py" "$service"
