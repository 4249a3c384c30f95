# Sourced with $root set: the engine's own client, which tells its exit status and its error.
PATH=/usr/bin:/bin
client() {
  mariadb --no-defaults -h 127.0.0.1 -P "$(cat "$root/port")" -D appdb -N -B "$@"
}
