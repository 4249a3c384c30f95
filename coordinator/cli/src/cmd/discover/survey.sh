# Runs as root on a host that `lockkeeper discover` reads: these functions, then their calls. It writes no file and starts no
# program of the application. Arguments of calls come by standard input, a line each in base64.
# The application's account is not trusted: its links lead only to what it can read, and its environment reaches only itself.
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
export PATH LC_ALL=C
connection=${1:-}
cd /
exec 2>/dev/null

say() { printf '%s\n' "$*"; }
next() { IFS= read -r line; printf %s "$line" | base64 -d; }
item() { # KIND NAME: standard input, unless it is empty
  text=$(head -c 4194304 | base64 -w0)
  [ -z "$text" ] || say item "$1" "$(printf %s "${2:-}" | base64 -w0)" "$text"
}
property() { systemctl show -p "$1" -- "$unit" | sed 's/^[A-Za-z]*=//'; }
exactly() { # UNIT PROPERTY: as JSON, from systemd 240 on
  object=$(busctl call org.freedesktop.systemd1 /org/freedesktop/systemd1 org.freedesktop.systemd1.Manager GetUnit s "$1" | cut -d '"' -f 2)
  busctl --json=short get-property org.freedesktop.systemd1 "$object" org.freedesktop.systemd1.Service "$2"
}

# ---- with the application's rights ---------------------------------------------------------------------------------------
uid=0
account() { # sets pids, uid, gid and groups. A unit without User= may have changed its user by itself.
  pids=$(grep -lF "/$unit" /proc/[0-9]*/cgroup | cut -d / -f 3)
  login=$(property User)
  uid=$(property UID | grep -x '[0-9]\{1,9\}' || { [ -z "$login" ] || id -u -- "$login" || say 65534; })
  [ "${uid:-0}" != 0 ] || uid=$(for pid in $pids; do cat "/proc/$pid/status"; done | awk '$1 == "Uid:" && $2 {uid = $2} END {print uid + 0}')
  gid=$(property GID | grep -x '[0-9]\{1,9\}' || id -g "$uid" || say 65534)
  groups=$({ say "$gid"; id -G "$uid"; property SupplementaryGroups; } | xargs | tr ' ' ,)
}
as_account() { chroot --userspec="$uid:${gid:-0}" --groups="${groups:-0}" / "$@"; }
is_roots() { # PATH: only root can change where it leads
  namei -l -- "$1" | awk '$1 ~ /^d/ && ($2 != "root" || $1 ~ /^(.....|........)w/) {open = 1} END {exit open || NR < 2}'
}
is_private() { # PATH: a dynamic user's own, which it reaches only inside its unit
  readlink -f -- "$1" | grep -q '^/var/lib/private/' && [ "$(stat -Lc %u -- "$1")" = "$uid" ]
}
look() { # cat|ls PATH
  if [ "$uid" = 0 ] || is_roots "$2"; then
    "$1" -- "$2"
  elif is_private "$2"; then
    # The link may have changed meanwhile, so the open file counts.
    # shellcheck disable=SC2094  # it is only read
    { is_private /dev/stdin && "$1" /dev/stdin; } <"$2"
  else
    as_account env -i PATH="$PATH" timeout 10 "$1" -- "$2" </dev/null
  fi
}
files() { # KIND: the text files that standard input names, up to 200 of 256 kB
  awk '!seen[$0]++' | while IFS= read -r file; do
    [ -f "$file" ] && [ "$(stat -Lc %s "$file")" -le 262144 ] || continue
    look cat "$file" | head -c 262144 | grep -Iq . && say "$file"
  done | head -n 200 | while IFS= read -r file; do look cat "$file" | item "$1" "$file"; done
}
environment() { # of the main process; then as systemd reads the unit's files, by a unit that only prints it
  cat "/proc/$(property MainPID)/environ"
  printf '\0'
  set --
  while IFS= read -r file; do
    [ -z "$file" ] || set -- "$@" "--property=EnvironmentFile=-$file"
  done <<END
$(environment_files)
END
  [ "$uid" = 0 ] && who=--property=DynamicUser=yes || who=--uid=$uid
  [ $# = 0 ] || timeout 20 systemd-run --quiet --pipe --wait --collect --property=RuntimeMaxSec=10 "$who" "$@" env -0 </dev/null
}
environment_files() { property EnvironmentFiles | sed 's/ (ignore.*//' | grep -v '^/run/lockkeeper-guard-'; }

# ---- what is read --------------------------------------------------------------------------------------------------------
survey() {
  unit=$(next)
  uname -n | item hostname
  ip -o address show scope global | awk '{sub("/.*", "", $4); print $4}' | item addresses
  say "$connection" | item connection "${SUDO_USER:+sudo}"
  for program in pg_dump mariadb-dump mysqldump nft; do command -v $program | item program $program; done
  units=$(systemctl show --all -p Id,LoadState,ActiveState,UnitFileState,ExecStart,EnvironmentFiles,WorkingDirectory,User,Triggers,TriggeredBy,FragmentPath \
    -- '*.service' '*.timer' '*.socket' '*.path' "$unit")
  say "$units" | item units
  # Active services, and those that an active unit starts.
  say "$units" | awk -v RS= -F '\n' '/(^|\n)ActiveState=active(\n|$)/ {
    for (i = 1; i <= NF; i++) if ($i ~ /^(Id|Triggers)=[^ ]*[.]service$/ && sub(/^[^=]*=/, "", $i) && !seen[$i]++) print $i}' |
    while IFS= read -r service; do exactly "$service" ExecStart </dev/null | item command "$service"; done
  grep -rlE '^Image=|(podman|docker) .*run' /etc/systemd/system /etc/containers/systemd | grep -E '\.(service|conf|container)$' | files unit-file
  ! grep -qx nginx /proc/[0-9]*/comm || timeout 20 nginx -T | item nginx
  ! grep -qx haproxy /proc/[0-9]*/comm || cat /etc/haproxy/haproxy.cfg /etc/haproxy/conf.d/*.cfg | item haproxy
  [ "$(property ActiveState)" != active ] || application
  :
}

application() {
  account
  exactly "$unit" Environment | item variables "$unit"
  # These name the account or the host, and would be taken for parts of a database login.
  environment | grep -zvE '^(USER|LOGNAME|USERNAME|HOSTNAME)=' | item environment "$unit"
  directory=$(property WorkingDirectory | sed 's/^[!-]//; s#/$##')
  program=$(property ExecStart | sed -n '$s/^{ path=\([^ ]*\) .*/\1/p')
  paths=$(property ExecStart | tr ' =:,' '\n\n\n\n' | grep '^/[^/]'; say "$directory")
  say "$paths" | while IFS= read -r path; do layout "$path"; done
  package "$(property FragmentPath)"
  package "$program"
  [ -z "$directory" ] || { look ls "$directory"; look ls "$directory/bin" | sed 's#^#bin/#'; } | item listing
  name=${unit%%[@.]*}
  {
    environment_files
    say "$paths" | grep -vxF "$program"
    property Environment | tr ' =' '\n\n' | grep '^/'
    printf '%s\n' "/etc/$name".* "/etc/$name"/* "/etc/$name"/*/database.yml
    for root in "$directory" "${program%/bin/*}"; do
      [ -z "$root" ] || printf '%s\n' "$root"/.env "$root"/.env.production "$root"/config.* "$root"/conf/* "$root"/config/* \
        "$root"/custom/conf/* "$root"/*/*settings.py "$root"/knexfile.js "$root"/alembic.ini "$root"/VERSION "$root"/version.txt
    done
  } | grep -vE '(~|\.(key|pem|crt|bak|old|orig|dist|example|sample|template|rpm[a-z]*|dpkg-[a-z]*))$' | files file
  processes=$(say "$pids" | sed -n 's/..*/pid=&,/p')
  [ -z "$processes" ] || ss -ltnp | grep -F "$processes" | awk '{print $4}' | item listening
}

layout() { # PATH: links to a numbered directory, and virtualenvs, on the way to it
  case $1 in /usr/lib/* | /etc/*) return ;; /?*) ;; *) return ;; esac
  layout "${1%/*}"
  [ ! -L "$1" ] || [ ! -d "$1" ] || ! look ls "$1" >/dev/null || readlink -f "$1" | grep '[0-9][^/]*$' | item link "$1"
  [ ! -e "$1/pyvenv.cfg" ] || for packages in "$1"/lib/python*/site-packages; do look ls "$packages"; done | grep '\.dist-info$' | item venv "$1"
}

package() { # FILE
  if owner=$(dpkg-query --search "$1" || dpkg-query --search "/usr$1" || dpkg-query --search "${1#/usr}"); then
    owner=${owner%%:*}
    source=$(dpkg-query -W -f '${source:Package} ${Version}' "$owner")
    dpkg-query -W -f '${db:Status-Status} ${source:Package} ${Version} ${Package}\n' |
      awk -v source="$source" 'function base(version) {sub(/[+]b[0-9]+$/, "", version); return version}
        $1 == "installed" && base($2 " " $3) == base(source) {print $4, $3}' | item deb "$1"
    dpkg-query --control-show "$owner" postinst | item script "$1"
    apt-cache -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= madison "$owner" | item offered "$1"
  elif [ -d "$(rpm --eval '%{_dbpath}')" ] && source=$(rpm -qf --qf '%{SOURCERPM}' "$1"); then
    rpm -qa --qf '%{SOURCERPM} %{NAME} %{VERSION}-%{RELEASE}\n' | awk -v source="$source" '$1 == source {print $2, $3}' | item rpm "$1"
    rpm -qf --qf '%{POSTIN}\n%{POSTTRANS}\n' "$1" | item script "$1"
    command -v dnf | item offered "$1"
  fi
}

probe() {
  server=$(next) url=$(next)
  [ -z "$server" ] || getent ahosts -- "$server" | awk '{print $1; exit}' | item resolved
  [ -z "$url" ] || for path in /no-such-page /health/ready /health /healthz /healthcheck /api/health /api/healthz /server/health /up /version /api/version /api/v1/version /; do
    answer=$(curl -q --silent --globoff --noproxy '*' --max-time 3 --write-out '\n%{http_code}' "$url$path" | tail -c 4096)
    [ "$(say "$answer" | tail -n 1)" != 200 ] || say "$answer" | item http $path
  done
  :
}

database() { # postgres|mysql server|client
  unit=$(next) host=$(next) port=$(next) name=$(next) user=$(next) password=$(next) sql=$(next)
  export PGDATABASE="$name" PGPORT="$port" PGOPTIONS='-c default_transaction_read_only=on'
  # The application's configuration chooses the server, so its client gets none of root's files and passwords.
  [ "$2" = server ] || { account; export HOME=/nonexistent; }
  say "$sql" | case $1-$2 in
  postgres-server) timeout 30 runuser -u postgres -- psql -XAtw ;;
  postgres-client) export PGHOST="$host" PGUSER="$user" PGPASSWORD="$password"; as_account timeout 30 psql -XAtw ;;
  mysql-server) timeout 30 "$(command -v mariadb || say mysql)" -BNf --database="$name" ;;
  mysql-client) export MYSQL_PWD="$password"
    as_account timeout 30 "$(command -v mariadb || say mysql)" --no-defaults -BNf --host="$host" --port="$port" --user="$user" --database="$name" ;;
  esac | item database
}
