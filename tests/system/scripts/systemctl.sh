#!/bin/sh
# What an installation asks of systemd, for hosts of a bed, which have none: a unit is a file, the agent a process with a note.
units=/etc/systemd/system
note=/run/lockkeeper.pid
active() { [ -e $note ] && kill -0 "$(cat $note)" 2>/dev/null; }
start() {
  active && return
  mkdir -p /run/lockkeeper
  rm -f $note
  # Nothing of whoever asked is left to it, as with systemd.
  setsid sh -c 'echo $$ >/run/lockkeeper.pid; exec lockkeeper agent run --config /etc/lockkeeper/agent.toml' \
    >>/var/log/lockkeeper.log 2>&1 </dev/null 3>&- 4>&- 9>&- &
  until active; do :; done
}
stop() {
  active || return 0
  kill "$(cat $note)"
  while active; do :; done
}
case "$*" in
daemon-reload) ;;
"cat "*) cat "$units/$2" && { cat "$units/$2".d/*.conf 2>/dev/null || :; } ;;
"enable lockkeeper")
  touch $units/lockkeeper.enabled
  # For as long as a test wants.
  while [ -e /run/slow ]; do sleep 0.1; done
  ;;
"is-enabled --quiet lockkeeper") [ -e $units/lockkeeper.enabled ] ;;
"is-active --quiet lockkeeper") active ;;
"start lockkeeper") start ;;
"restart lockkeeper") stop && start ;;
--version) echo "systemd 252 (252)" ;;
"show --property="*)
  if [ -e "$units/$3" ]; then state=loaded; else state=not-found; fi
  printf 'Id=%s\nLoadState=%s\nType=simple\nRestart=no\nActiveState=inactive\nNeedDaemonReload=no\n' "$3" $state
  grep -hs '^EnvironmentFile' "$units/$3".d/*.conf || :
  ;;
*) echo "systemctl $*: not known here" >&2; exit 1 ;;
esac
