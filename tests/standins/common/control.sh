#!/bin/sh
# How a site starts, stops and asks for the one node of a host. The product's own part follows, and says `product`.
# Programs of a release are read by `sh`: where a member is on Windows, no file of a release is executable.
set -eu

running() {
  pidfile=/run/$product.pid
  [ -s "$pidfile" ] || return 1
  pid=$(cat "$pidfile")
  # A number may have been given to another process.
  tr '\0' ' ' 2>/dev/null <"/proc/$pid/cmdline" | grep -q "$product.py run"
}

# start LOG PROGRAM [ARGUMENT...]: returns when it runs, not when it answers.
start() {
  if running; then return 0; fi
  log=$1
  shift
  setsid sh -c 'echo $$ >"$0"; exec "$@"' "$pidfile" "$@" >>"$log" 2>&1 </dev/null &
  child=$!
  tries=0
  until running; do
    tries=$((tries + 1))
    # One that has ended already, because no database let it in, is not waited for.
    { [ "$tries" -lt 100 ] && kill -0 "$child" 2>/dev/null; } || { echo "it did not start: see $log" >&2; exit 1; }
    sleep 0.05
  done
}

stop() {
  running || return 0
  # It may end by itself just now.
  kill -TERM "$pid" 2>/dev/null || true
  while running; do sleep 0.05; done
  rm -f "$pidfile"
}

status() { running || exit 3; }
