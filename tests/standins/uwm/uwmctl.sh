# What a site has that works IIS, the service manager, installers and the portal by commands: one script for the server of this host.
#   uwmctl start|stop|status                      what sites, pools and services of both servers are there for
#   uwmctl installed [RELEASE]                    what is installed; install it, or remove what was installed over it. This and
#                                                 `upgrade` end as the installer does
#   uwmctl upgrade RELEASE DATABASE ANSWERS       installs it if it is not, and updates one database
#   uwmctl autostart [true|false]                 whether site and pool start by themselves
#   uwmctl replication DATABASE [on|off|snapshot|ready]
#                                                 names as in the cluster file
#   uwmctl root                                   whether the website's root holds this product or nothing
# Follows ../common/control.sh.
product=uwm
media=/opt/uwm
host=/etc/uwm
windows=/opt/uwm/on-windows
ended=0

name() { printf '%s' "$1" | tr - _; }

installed() {
  now=$(cat $host/installed)
  if [ -n "${1:-}" ] && [ "$1" != "$now" ]; then
    if [ "$(cat $host/before)" = "$1" ]; then
      sh "$media/$now/bin/uwm" remove >&2
    else
      $windows msiexec /i "$media/$1/uwm.msi" /qn /norestart '/l*v' 'C:\logs\uwm.log' || ended=$?
      # 194 is 3010, as much of it as arrives here: installed, and the server is to be restarted.
      case $ended in 0 | 194) ;; *) exit "$ended" ;; esac
      sh "$media/$1/bin/uwm" install >&2
    fi
  fi
  cat $host/installed
}

case ${1:-} in
start)
  ! grep -q '"start": "disabled"' $host/server.json || { echo "its services are disabled" >&2; exit 1; }
  start /var/log/uwm/server.log sh "$media/$(cat $host/installed)/bin/uwm" run
  ;;
stop) stop ;;
status) status ;;
installed) installed "${2:-}" ;;
upgrade)
  installed "$2"
  sh "$media/$2/bin/uwm" update --database "$(name "$3")" --answers "$4"
  ;;
autostart)
  if [ $# = 2 ]; then
    $windows appcmd set site /site.name:uwm "/serverAutoStart:$2" >&2
    $windows appcmd set apppool /apppool.name:uwm "/autoStart:$2" >&2
  fi
  $windows appcmd list site uwm /text:serverAutoStart
  ;;
replication) sh "$media/$(cat $host/installed)/bin/uwm" replication ${3:+"$3"} --database "$(name "$2")" ;;
root) [ "$(cat $host/root)" = uwm ] || { echo "the root holds $(cat $host/root)" >&2; exit 1; } ;;
*)
  sed -n 's/^#   //p' "$0" >&2
  exit 64
  ;;
esac
exit "$ended"
