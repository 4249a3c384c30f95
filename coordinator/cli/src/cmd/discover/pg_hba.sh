# Written by lockkeeper discover. As root on the database's host: sh pg_hba.sh PORT LINE...
# Adds the lines that pg_hba.conf lacks. If the server then finds an error in the file, they are taken out again.
set -eu
port=$1
shift
ask() { runuser -u postgres -- env -C / PGOPTIONS=-csearch_path=pg_catalog psql -XAtw -p "$port" -c "$1" </dev/null; }

file=$(ask 'show hba_file')
size=$(stat -Lc %s "$file")
trap 'truncate -s "$size" "$file"; echo "$file was not changed" >&2' EXIT
trap 'exit 1' HUP INT TERM
[ -z "$(tail -c 1 "$file")" ] || echo >>"$file"
for line; do
  grep -qxF -- "$line" "$file" || printf '%s\n' "$line" >>"$file"
done
errors=$(ask "select 'line ' || line_number || ': ' || coalesce(error, 'invalid') from pg_hba_file_rules where error is not null or type is null")
if [ -n "$errors" ]; then
  printf '%s\n' "$errors" >&2
  exit 1
fi
trap - EXIT
ask 'select pg_reload_conf()' >/dev/null
