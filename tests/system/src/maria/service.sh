#!/bin/sh
# service.sh ROOT MEMBER start|stop|status|ready: the application as an init system would run it; exit 3 when it does not run.
root=$1 member=$2
pid=$root/state/$member.pid
runs() {
  [ -s "$pid" ] && grep -q '^State:.[^Z]' "/proc/$(cat "$pid")/status" 2>/dev/null
}
case $3 in
status) runs || exit 3 ;;
ready) runs && [ "$(cat "$root/state/$member.up")" = "$(sed 's/\..*//' "$root/home/$member/current/VERSION")" ] ;;
start)
  runs && exit 0
  rm -f "$root/state/$member.up"
  setsid "$root/home/$member/current/app.sh" "$root" "$member" >/dev/null 2>&1 </dev/null &
  echo $! >"$pid"
  ;;
stop)
  runs || exit 0
  kill "$(cat "$pid")"
  while runs; do sleep 0.05; done
  ;;
esac
