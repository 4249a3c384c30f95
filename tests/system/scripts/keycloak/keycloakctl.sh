#!/bin/sh
# Does what `systemctl` does to a site's unit: works the one Keycloak of this host.
#   keycloakctl start|stop|is-active keycloak
# start returns when it runs, not when it answers. stop waits until nothing of it is left.
set -eu
pidfile=/run/keycloak.pid

# kc.sh stays as the parent of Java, so both are told and both are waited for.
running() { [ -s "$pidfile" ] && group=$(cat "$pidfile") && pgrep -g "$group" >/dev/null; }

case ${1:-} in
start)
  if running; then exit 0; fi
  rm -f "$pidfile"
  # What a unit would have from systemd.
  export KC_BOOTSTRAP_ADMIN_USERNAME=admin KC_BOOTSTRAP_ADMIN_PASSWORD=admin-of-the-bed
  JAVA_OPTS_APPEND=$(cat /etc/keycloak.java)
  export JAVA_OPTS_APPEND
  setsid sh -c 'echo $$ >"$0.new" && mv "$0.new" "$0" && exec "$@"' "$pidfile" \
    setpriv --reuid=keycloak --regid=keycloak --init-groups /opt/keycloak/current/bin/kc.sh start --optimized \
    >>/var/log/keycloak.log 2>&1 </dev/null &
  until [ -s "$pidfile" ]; do sleep 0.05; done
  ;;
stop)
  # It may end by itself just now.
  if running; then kill -s TERM -- "-$group" 2>/dev/null || true; fi
  while running; do sleep 0.05; done
  rm -f "$pidfile"
  ;;
is-active) if running; then echo active; else echo inactive; exit 3; fi ;;
*)
  sed -n 's/^#   //p' "$0" >&2
  exit 64
  ;;
esac
