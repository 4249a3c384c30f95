# What `discover` reads of the application, beside what the adapters' observe.sh reads of its host, whose functions come first.
# The application's account is not trusted: its links lead only to what it can read, and its environment reaches only itself.
connection=${1:-}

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
# Root reads only what a unit, a package or a person names. A process or a file of the application could name anything.
by_root=yes
look() { # cat|ls PATH
  if [ "$uid" = 0 ] || { [ "$by_root" ] && is_roots "$2"; }; then
    "$1" -- "$2"
  elif is_private "$2"; then
    # The link may have changed meanwhile, so the open file counts.
    # shellcheck disable=SC2094  # it is only read
    { is_private /dev/stdin && "$1" /dev/stdin; } <"$2"
  else
    as_account env -i PATH="$PATH" timeout 10 "$1" -- "$2" </dev/null
  fi
}
files() { # KIND [NAMED]: the text files that a person named, and those in use that standard input names; up to 200 of 256 kB
  {
    say "${2-}"
    grep -vE '(~|\.(key|pem|crt|bak|old|orig|rpm[a-z]*|dpkg-[a-z]*|ucf-[a-z]*)|[-._](dist|example|sample|template)(\.[a-z]+)?)$'
  } | awk '!seen[$0]++' | while IFS= read -r file; do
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
  unit=$(next) configs=$(next)
  observe "$unit"
  say "$connection" | item connection "${SUDO_USER:+sudo}"
  for program in curl psql pg_dump mariadb mysql mariadb-dump mysqldump nft; do command -v $program | item program $program; done
  # Active services, and those that an active unit starts.
  say "$units" | awk -v RS= -F '\n' '/(^|\n)ActiveState=active(\n|$)/ {
    for (i = 1; i <= NF; i++) if ($i ~ /^(Id|Triggers)=[^ ]*[.]service$/ && sub(/^[^=]*=/, "", $i) && !seen[$i]++) print $i}' |
    while IFS= read -r service; do exactly "$service" ExecStart </dev/null | item command "$service"; done
  grep -rlE '^Image=|(podman|docker) .*run' /etc/systemd/system /etc/containers/systemd | grep -E '\.(service|conf|container)$' | files unit-file
  served=$(pages)
  say "$served" | while read -r prefix root; do
    [ -z "$root" ] || { say "$prefix" | item php "$root"; package "$root/index.php" </dev/null; }
  done
  [ "$(property ActiveState)" != active ] || application
  :
}

pages() { # the URL prefix and directory of each PHP application that Apache or nginx serves
  {
    say "$apache" | tr -d '"' | awk 'tolower($1) == "documentroot" {print "/", $2} tolower($1) == "alias" {print $2, $3}'
    say "$nginx" | tr '{};' '\n\n\n' | tr -d "\"'" | awk '$1 == "location" {at = $NF} $1 == "root" {print "/", $2} $1 == "alias" {print at, $2}'
  } | sed 's#\(.\)/$#\1#' | awk '$1 ~ /^\// && $2 ~ /^\// && !seen[$2]++' | while read -r prefix root; do
    [ ! -f "$root/index.php" ] || say "$prefix $root"
    [ -f "$root/index.php" ] || for index in "$root"/*/index.php; do
      below=${index%/index.php}
      [ ! -f "$index" ] || say "${prefix%/}/${below##*/} $below"
    done
  done | awk '!seen[$2]++' | head -n 20
}

listing() { # DIRECTORY
  [ ! -d "$1" ] || { look ls "$1"; look ls "$1/bin" | sed 's#^#bin/#'; } | item listing "$1"
}

settings_in() { # DIRECTORY: where applications keep their configuration
  [ -z "$1" ] || printf '%s\n' "$1"/.env "$1"/.env.production "$1"/config.* "$1"/conf/* "$1"/config/* "$1"/custom/conf/* \
    "$1"/*/*settings.py "$1"/*/settings/*.py "$1"/*/configuration.py "$1"/*/*/configuration.py "$1"/knexfile.js "$1"/alembic.ini \
    "$1"/package.json "$1"/VERSION "$1"/version.txt "$1"/*config*.php "$1"/LocalSettings.php "$1"/sites/default/settings.php
}

tomcat() { # BASE: its wars. Writes the files that may hold their settings to descriptor 3.
  say "$1" | item tomcat "$1"
  listing "$1"
  {
    look ls "$1/webapps" | awk -v webapps="$1/webapps" '{name = $0; war = sub(/[.]war$/, "", name); if (war || !path[name]) path[name] = $0}
      END {for (name in path) if (path[name] != "ROOT") print name, webapps "/" path[name]}'
    for context in "$1"/conf/Catalina/localhost/*.xml; do
      look cat "$context" | sed -n "s|.*docBase=\"\(/[^\"]*\)\".*|$(basename "$context" .xml | tr -cd 'A-Za-z0-9_#.-') \1|p"
    done
  } | sort -r | awk '!seen[$1]++' | sort | head -n 20 | while read -r name war; do
    say "$war" | item war "$name"
    package "$war" </dev/null
  done
  {
    printf '%s\n' "$1"/conf/*.xml "$1"/conf/Catalina/localhost/*.xml "$1"/webapps/*/META-INF/context.xml
    # Applications find their own settings on the class path.
    look cat "$1/conf/catalina.properties" | sed -En 's/^(common|shared)\.loader=//p' | tr -d '"\r' | tr , '\n' | while IFS= read -r entry; do
      case $entry in '${catalina.base}'* | '${catalina.home}'*) entry=$1${entry#*\}} ;; esac
      printf '%s\n' "$entry"/*.properties
    done
  } | while IFS= read -r file; do readlink -f -- "$file"; done >&3
}

application() {
  account
  exactly "$unit" Environment | item variables "$unit"
  # These name the account or the host, and would be taken for parts of a database login.
  environment | grep -zvE '^(USER|LOGNAME|USERNAME|HOSTNAME)=' | item environment "$unit"
  pids=$(say "$pids" | head -n 20)
  for pid in $pids; do head -c 65536 "/proc/$pid/cmdline" | item process "$pid"; done
  for pid in $pids; do find "/proc/$pid/fd" -maxdepth 1 -type l -perm -u+w -lname '/*' -printf '%l\0'; done | sort -zu | item written
  for pid in $pids; do find "/proc/$pid/fd" -maxdepth 1 -type l -lname '/*.[jw]ar' -printf '%l\0'; done | sort -zu | item archives
  id -nu "$uid" | item account
  findmnt -rno TARGET | item mounts
  directory=$(property WorkingDirectory | sed 's/^[!-]//; s#/$##')
  program=$(property ExecStart | sed -n '$s/^{ path=\([^ ]*\) .*/\1/p')
  paths=$(property ExecStart | tr ' =:,' '\n\n\n\n' | grep '^/[^/]'; say "$directory")
  arguments=$(for pid in $pids; do tr '\0' '\n' <"/proc/$pid/cmdline"; done)
  case ${program##*/} in apache* | httpd | php-fpm*) roots=$(say "$served" | cut -d ' ' -f 2-) ;; *) roots= ;; esac
  say "$paths
$roots" | while IFS= read -r path; do layout "$path"; done
  package "$(property FragmentPath)"
  package "$program"
  listing "$directory"
  case ${program%/bin/*} in '' | /usr | /usr/local | "$directory" | "$program") ;; *) listing "${program%/bin/*}" ;; esac
  name=${unit%%[@.]*}
  {
    environment_files
    say "$paths" | grep -vxF "$program"
    property Environment | tr ' =' '\n\n' | grep '^/'
    package_files "$program"
    # The packages of one product share a directory, such as /etc/shop for shop-server and shop-web.
    ! package_files "$program" | grep -qF "/etc/${name%%-*}/" || printf '%s\n' "/etc/${name%%-*}"/*
    printf '%s\n' "/etc/$name".* "/etc/$name"/* "/etc/$name"/*/database.yml
    settings_in "$directory"
    settings_in "${program%/bin/*}"
  } | files file "$configs"
  by_root=
  base=$(say "$arguments" | sed -n 's/^-Dcatalina\.base=\(\/.*\)/\1/p' | head -n 1)
  {
    {
      [ -z "$base" ] || tomcat "$base" 3>&1 >&4
      say "$roots" | while IFS= read -r root; do
        listing "$root" >&4
        settings_in "$root"
        case $root in */public | */web | */htdocs) settings_in "${root%/*}" ;; esac
        [ -z "$root" ] || printf '%s\n' "/etc/${root##*/}"/*
      done
      # What a start script has added to the command, and files that the command names from its directory on.
      say "$arguments" | tr '=' '\n' | awk -v directory="$directory" '/^\// {print} /^[^\/-].*[.][a-z]+$/ && directory {print directory "/" $0}' | grep -vxF "$program"
      say "$arguments" | sed -n 's/^-D[a-z.]*\(home\|base\|dir\)=\(\/.*\)/\2/p' | sort -u | while IFS= read -r home; do
        printf '%s\n' "$home"/dbconfig.xml "$home"/*.cfg.xml
      done
    } | files file
  } 4>&1
}

layout() { # PATH: links to a numbered directory, and virtualenvs, on the way to it
  case $1 in /usr/lib/* | /etc/*) return ;; /?*) ;; *) return ;; esac
  layout "${1%/*}"
  [ ! -L "$1" ] || [ ! -d "$1" ] || ! look ls "$1" >/dev/null || readlink -f "$1" | grep '[0-9][^/]*$' | item link "$1"
  [ ! -e "$1/pyvenv.cfg" ] || for packages in "$1"/lib/python*/site-packages; do look ls "$packages"; done | grep '\.dist-info$' | item venv "$1"
}

deb_of() { # FILE. dpkg-query takes it as a pattern.
  case $1 in *[*?[]*) return 1 ;; /?*) ;; *) return 1 ;; esac
  { dpkg-query --search "$1" || dpkg-query --search "/usr$1" || dpkg-query --search "${1#/usr}"; } | grep -v '^diversion' | sed 's/[:,].*//; q' | grep .
}

package_files() { # FILE: the configuration files of its package, also those that ucf keeps
  if owner=$(deb_of "$1"); then
    dpkg-query -W -f '${Conffiles}\n' "$owner" | awk '{print $1}'
    awk -v owner="$owner" '$1 == owner {print $2}' /var/lib/ucf/registry
  elif [ -d "$(rpm --eval '%{_dbpath}')" ]; then
    rpm -qcf "$1" | grep ^/
  fi
}

package() { # FILE
  if owner=$(deb_of "$1"); then
    source=$(dpkg-query -W -f '${source:Package} ${Version}' "$owner")
    all=$(dpkg-query -W -f '${db:Status-Status} ${source:Package} ${Version} ${Package}\n' |
      awk -v source="$source" 'function base(version) {sub(/[+]b[0-9]+$/, "", version); return version}
        $1 == "installed" && base($2 " " $3) == base(source) {print $4, $3}')
    say "$all" | item deb "$1"
    say "$all" | cut -d ' ' -f 1 | xargs dpkg-query -L | grep '/systemd/system/[^/]*\.service$' | item packaged "$1"
    dpkg-query --control-show "$owner" postinst | item script "$1"
    apt-cache -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= madison "$owner" | item offered "$1"
  elif [ -d "$(rpm --eval '%{_dbpath}')" ] && source=$(rpm -qf --qf '%{SOURCERPM}' "$1"); then
    all=$(rpm -qa --qf '%{SOURCERPM} %{NAME} %{VERSION}-%{RELEASE}\n' | awk -v source="$source" '$1 == source {print $2, $3}')
    say "$all" | item rpm "$1"
    say "$all" | cut -d ' ' -f 1 | xargs rpm -ql | grep '/systemd/system/[^/]*\.service$' | item packaged "$1"
    rpm -qf --qf '%{POSTIN}\n%{POSTTRANS}\n' "$1" | item script "$1"
    command -v dnf | item offered "$1"
  fi
}

probe() { # requests, until standard input ends. After one that gets no answer in time, the others of its port are left out.
  silent=
  while url=$(next) && [ -n "$url" ]; do
    header=$(next) socket=$(next) server=$(say "$url" | cut -d / -f 3)
    [ "$server" != "$silent" ] || continue
    answer=$(curl -q --silent --globoff --noproxy '*' --max-time 10 --max-filesize 4194304 --write-out '\n%{http_code}' \
      ${header:+--header "Host: $header"} ${socket:+--unix-socket "$socket"} --url "$url" </dev/null | tail -c 65536)
    if [ "$(say "$answer" | tail -n 1)" = 000 ]; then silent=$server; else say "$answer" | item http "$url"; fi
  done
}

as_administrator() { # postgres|mysql PORT DATABASE: SQL from standard input
  case $1 in
  postgres) PGPORT=$2 PGDATABASE=${3:-postgres} PGOPTIONS='-c default_transaction_read_only=on' timeout 30 runuser -u postgres -- psql -XAtw ;;
  mysql) timeout 30 "$(command -v mariadb || say mysql)" -BNf ${3:+"--database=$3"} ;;
  esac
}

sessions() { # postgres|mysql PORT
  next | as_administrator "$1" "$2" '' | item sessions "$2"
}

database() { # postgres|mysql server|client
  unit=$(next) host=$(next) port=$(next) name=$(next) user=$(next) password=$(next) sql=$(next)
  # The application's configuration chooses the server, so its client gets none of root's files and passwords.
  [ "$2" = server ] || { account; export HOME=/nonexistent; }
  say "$sql" | case $1-$2 in
  *-server) as_administrator "$1" "$port" "$name" ;;
  postgres-client) export PGHOST="$host" PGPORT="$port" PGDATABASE="$name" PGUSER="$user" PGPASSWORD="$password" PGOPTIONS='-c default_transaction_read_only=on'
    as_account timeout 30 psql -XAtw ;;
  mysql-client) export MYSQL_PWD="$password"
    as_account timeout 30 "$(command -v mariadb || say mysql)" --no-defaults -BNf --host="$host" --port="$port" --user="$user" --database="$name" ;;
  esac | item database "$2"
}
