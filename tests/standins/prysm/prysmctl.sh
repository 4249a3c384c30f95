# What a site has that works IIS, the service manager and the installer by commands: one script for the one server of this host.
#   prysmctl start|stop|status               both sites with their pools, and the log service
#   prysmctl restart                         the server itself: what starts by itself does
#   prysmctl installed [RELEASE]             what is installed; install it, or remove what was installed over it
#   prysmctl upgrade RELEASE ANSWERS         the installer with the feature that upgrades the database
#   prysmctl cloud-port|autostart [VALUE]    port of synthesis-cloud, whether both sites and their pools start by themselves
#   prysmctl new-autostart [true]            whether the sites of the installed release do, which have other names
#   prysmctl logging [VALUE]                 start type of the Synthesis Log Service; `running` while a disabled one still runs
#   prysmctl log-service                     starts the Synthesis Log Service alone
#   prysmctl free PORT                       whether no site claims a port, started or stopped
#   prysmctl credentials                     whether everybody can sign in from here who has to
#   prysmctl account DAYS                    whether the service account lasts that long and is an administrator
# Follows ../common/control.sh.
product=prysm
package=/opt/prysm
host=/etc/prysm

keep() {
  [ $# = 1 ] || printf '%s\n' "$2" >"$host/$1"
  cat "$host/$1"
}

# The service manager keeps it: whoever kills it sees it again, unless it is disabled. Its files are the manager's and the service's pid.
log_service=/run/synthesis-log
log_service_start() {
  [ "$(cat $host/logging)" != disabled ] || return 0
  [ ! -e $log_service.service ] || return 0
  # shellcheck disable=SC2016
  setsid sh -c 'echo $$ >"$0.manager"
    while [ "$(cat "$1")" != disabled ]; do
      sleep infinity &
      echo $! >"$0.new" && mv "$0.new" "$0.service"
      wait $!
    done
    rm -f "$0.manager" "$0.service"' $log_service $host/logging >/dev/null 2>&1 </dev/null &
  until [ -e $log_service.service ]; do sleep 0.05; done
}

log_service_stop() {
  for part in manager service; do
    [ ! -e $log_service.$part ] || kill "$(cat $log_service.$part)" 2>/dev/null || true
    rm -f $log_service.$part
  done
}

sites_start() { start /var/log/prysm/server.log sh "$package/$(cat $host/installed)/bin/prysm" run; }

free() {
  [ "$(cat $host/cloud-port)" != "$1" ] || { echo "synthesis-cloud claims port $1" >&2; exit 1; }
  [ "$(cat $host/other-port)" != "$1" ] || { echo "the intranet claims port $1" >&2; exit 1; }
}

# What was free and stopped when the outage began may not be so any more.
ready_for() {
  ! running || { echo "a site runs: $1 is not installed" >&2; exit 1; }
  free 4433
}

case ${1:-} in
start)
  sites_start
  log_service_start
  ;;
stop)
  stop
  log_service_stop
  ;;
restart)
  stop
  log_service_stop
  # Whose name the installer changed is the same site to IIS, and starts no more than before.
  [ "$(cat $host/new-autostart 2>/dev/null || cat $host/autostart)" = false ] || sites_start
  log_service_start
  ;;
log-service) log_service_start ;;
status) running || [ -e $log_service.service ] || exit 3 ;;
installed)
  wanted=${2:-}
  now=$(cat $host/installed)
  if [ -n "$wanted" ] && [ "$wanted" != "$now" ]; then
    if [ "$(cat $host/before 2>/dev/null)" = "$wanted" ]; then
      sh "$package/$now/bin/prysm" remove >&2
    else
      ready_for "$wanted"
      sh "$package/$wanted/bin/prysm" install >&2
    fi
  fi
  cat $host/installed
  ;;
upgrade)
  ready_for "$2"
  sh "$package/$2/bin/prysm" install --database --answers "$3"
  ;;
cloud-port | autostart) keep "$@" ;;
new-autostart)
  [ -e $host/new-autostart ] || cp $host/autostart $host/new-autostart
  keep "$@"
  ;;
logging)
  start_type=$(keep "$@")
  [ "${2:-}" != disabled ] || log_service_stop
  if [ "$start_type" = disabled ] && [ -e $log_service.service ]; then start_type=running; fi
  echo "$start_type"
  ;;
free) free "$2" ;;
credentials)
  missing=$(cat $host/missing)
  [ "$missing" = nothing ] || { echo "no credentials for $missing" >&2; exit 1; }
  ;;
account)
  read -r last group <$host/account
  [ "$(date -d "+$2 days" +%F)" '<' "$last" ] || { echo "the service account expires on $last" >&2; exit 1; }
  [ "$group" = administrator ] || { echo "the service account is no administrator" >&2; exit 1; }
  ;;
*)
  sed -n 's/^#   //p' "$0" >&2
  exit 64
  ;;
esac
