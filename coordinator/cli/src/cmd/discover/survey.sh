# Runs as root on a host that `lockkeeper discover` reads: these functions, then their calls. It writes no file and starts no
# program of the application. Arguments of calls come by standard input, a line each in base64.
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
property() { systemctl show -p "$1" -- "$unit" | sed "s/^$1=//"; }
files() { # KIND: the text files that standard input names, up to 200 of 256 kB
  awk '!seen[$0]++' | while IFS= read -r file; do
    [ ! -f "$file" ] || [ "$(stat -Lc %s "$file")" -gt 262144 ] || ! grep -Iq . "$file" || say "$file"
  done | head -n 200 | while IFS= read -r file; do item "$1" "$file" <"$file"; done
}

survey() {
  unit=$(next)
  uname -n | item hostname
  ip -o address show scope global | awk '{sub("/.*", "", $4); print $4}' | item addresses
  say "$connection" | item connection "${SUDO_USER:+sudo}"
  for program in pg_dump mariadb-dump mysqldump nft; do command -v $program | item program $program; done
  systemctl show --all -p Id,LoadState,ActiveState,UnitFileState,ExecStart,Environment,EnvironmentFiles,WorkingDirectory,User,Triggers,TriggeredBy,FragmentPath \
    -- '*.service' '*.timer' "$unit" | item units
  grep -rlE '^Image=|(podman|docker) .*run' /etc/systemd/system /etc/containers/systemd | grep -E '\.(service|conf|container)$' | files unit-file
  ! grep -qx nginx /proc/[0-9]*/comm || timeout 20 nginx -T | item nginx
  ! grep -qx haproxy /proc/[0-9]*/comm || cat /etc/haproxy/haproxy.cfg /etc/haproxy/conf.d/*.cfg | item haproxy
  [ "$(property ActiveState)" != active ] || application
  :
}

application() {
  directory=$(property WorkingDirectory | sed 's/^[!-]//; s#/$##')
  program=$(property ExecStart | sed -n '$s/^{ path=\([^ ]*\) .*/\1/p')
  paths=$(property ExecStart | tr ' =:,' '\n\n\n\n' | grep '^/[^/]'; say "$directory")
  say "$paths" | while IFS= read -r path; do layout "$path"; done
  package "$(property FragmentPath)"
  package "$program"
  [ -z "$directory" ] || (cd "$directory" && ls -d -- * bin/*) | item listing
  name=${unit%%[@.]*}
  {
    property EnvironmentFiles | sed 's/ (ignore.*//'
    say "$paths" | grep -vxF "$program"
    property Environment | tr ' =' '\n\n' | grep '^/'
    printf '%s\n' "/etc/$name".* "/etc/$name"/* "/etc/$name"/*/database.yml
    for root in "$directory" "${program%/bin/*}"; do
      [ -z "$root" ] || printf '%s\n' "$root"/.env "$root"/.env.production "$root"/config.* "$root"/conf/* "$root"/config/* \
        "$root"/custom/conf/* "$root"/*/*settings.py "$root"/knexfile.js "$root"/alembic.ini "$root"/VERSION "$root"/version.txt
    done
  } | grep -vE '(~|\.(key|pem|crt|bak|old|orig|dist|example|sample|template|rpm[a-z]*|dpkg-[a-z]*))$' | files file
  processes=$(grep -lF "/$unit" /proc/[0-9]*/cgroup | cut -d / -f 3 | sed 's/.*/pid=&,/')
  [ -z "$processes" ] || ss -ltnp | grep -F "$processes" | awk '{print $4}' | item listening
}

layout() { # PATH: links to a numbered directory, and virtualenvs, on the way to it
  case $1 in /usr/lib/* | /etc/*) return ;; /?*) ;; *) return ;; esac
  layout "${1%/*}"
  [ ! -L "$1" ] || [ ! -d "$1" ] || readlink -f "$1" | grep '[0-9][^/]*$' | item link "$1"
  [ ! -e "$1/pyvenv.cfg" ] || ls "$1"/lib/python*/site-packages | grep '\.dist-info$' | item venv "$1"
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
  host=$(next) port=$(next) name=$(next) user=$(next) password=$(next) sql=$(next)
  export PGDATABASE="$name" PGPORT="$port" PGOPTIONS='-c default_transaction_read_only=on'
  say "$sql" | case $1-$2 in
  postgres-server) timeout 30 runuser -u postgres -- psql -XAtw ;;
  postgres-client) PGHOST=$host PGUSER=$user PGPASSWORD=$password timeout 30 psql -XAtw ;;
  mysql-server) timeout 30 "$(command -v mariadb || say mysql)" -BNf --database="$name" ;;
  mysql-client) MYSQL_PWD=$password timeout 30 "$(command -v mariadb || say mysql)" --no-defaults -BNf --host="$host" --port="$port" --user="$user" --database="$name" ;;
  esac | item database
}
