# The accounts and files that the units of vendors.txt need.
# shellcheck shell=bash
useradd --system --user-group --home-dir /srv/shop --shell /usr/sbin/nologin shop
useradd --system --user-group --groups users --home-dir /srv/home --shell /bin/sh forge
install -d -o shop /srv/shop
install -d -o forge /srv/home
mkdir -p /srv/etc/conf.d
cd /srv/etc
printf '%s\n' 'DATABASE_URL=user=app password=secret host=db dbname=shop' 'RUN_MIGRATIONS=1' >plain.conf
printf '%s\n' '# CONF_FILE=no' 'CONF_FILE="/etc/a b.ini"' "OPTIONS='--one \"t w o\"'" >quoted
echo key >private.key
chmod 600 plain.conf private.key
echo ORDER=first >conf.d/1.env
echo ORDER=second >conf.d/2.env
cat >escapes <<'FILE'
BARE=a\$b\\c "d"
JOINED=one\
two
  PADDED  =  a b
DOUBLE="a\"b\\c\d\$e
f" 'g\h'
; SKIPPED=1
export WRONG=1
no assignment
EMPTY=
HASH=a # b
FILE

# Prints what it was given. As a service it then stays, except in a trial.
install /dev/stdin /srv/probe <<'FILE'
#!/bin/bash
echo "user $(id -un), group $(id -gn), groups $(id -Gn | tr ' ' '\n' | sort -u | xargs)"
echo "umask $(umask), open files $(ulimit -Sn), directory $(pwd -P), /mnt has $(ls /mnt | wc -l)"
volatile='INVOCATION_ID|JOURNAL_STREAM|SYSTEMD_EXEC_PID|MEMORY_PRESSURE_.*|LISTEN_.*|PIDFILE|LOCKKEEPER_UNIT|_|SHLVL'
# Spelled so that no password in it is masked.
grep -zvE "^($volatile)=" /proc/$$/environ | sort -z | tr '\0@=' '\n%~'
IFS=:
for directory in $RUNTIME_DIRECTORY $STATE_DIRECTORY $CACHE_DIRECTORY $LOGS_DIRECTORY $CONFIGURATION_DIRECTORY; do
  echo "$(stat -Lc '%n %U:%G %a' "$directory") $(test -w "$directory" && echo writable)"
done
unset IFS
[ -z "$CREDENTIALS_DIRECTORY" ] || grep -r '' "$CREDENTIALS_DIRECTORY"
[ "$1" != migrate ] || exit 0
echo == service
printf '<%s>' "$@"
echo "sockets $LISTEN_FDS $LISTEN_FDNAMES $([ "$LISTEN_PID" = $$ ] && stat -c '%U %a' /run/gunicorn.sock)"
for number in $(seq 3 $((2 + LISTEN_FDS))); do stat -Lc %F "/proc/$$/fd/$number"; done
echo == ready
[ -e /.lockkeeper-trial ] || exec sleep infinity
FILE
