# One directory for everything that tests/run starts, and the end of all of it. Sourced.
# shellcheck shell=bash

work=$(mktemp -d /tmp/lk.XXXXXX)
chmod 711 "$work" # the database's own user passes through
export TMPDIR=$work
routes() { ! command -v ip >/dev/null || ip route show type blackhole 10.77.0.0/24; }
routes_before=$(routes)
declare -A jobs
passed=

finish() {
  restore_packaging
  local job
  for job in "${!jobs[@]}"; do
    kill -0 -- "-$job" 2>/dev/null || continue
    kill -TERM -- "-$job" 2>/dev/null || true
    for _ in $(seq 50); do kill -0 -- "-$job" 2>/dev/null || break; sleep 0.1; done
    kill -KILL -- "-$job" 2>/dev/null || true
  done
  # A bed removes its own route; one that was killed could not.
  routes | while read -r route; do
    # shellcheck disable=SC2086  # a route is several words
    grep -qxF -- "$route" <<<"$routes_before" || ip route del $route || true
  done
  if [ -n "$passed" ]; then rm -rf "$work"; else echo "tests/run: files of what failed: $work" >&2; fi
}
trap finish EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# Starts a command or a function as the leader of a process group of its own, so that `finish` can end exactly that. Its number
# is then in `$!`. A function gets a copy of this shell's functions and variables.
launch() {
  if declare -F "$1" >/dev/null; then
    local state
    state=$(mktemp "$work/shell.XXXXXX")
    { declare -p $(compgen -v | grep '^[a-z]'); declare -f; } >"$state"
    set -- bash -euo pipefail -c '. "$1"; shift; "$@"' tests/run "$state" "$@"
  fi
  setsid "$@" </dev/null &
  jobs[$!]=runs
}

# Waits for one, and answers as it did.
ended() {
  local code=0
  wait "$1" || code=$?
  unset "jobs[$1]"
  return "$code"
}
