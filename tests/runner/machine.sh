# What the tests need of a Debian machine, and how it is installed. Sourced.
# shellcheck shell=bash disable=SC2034

say() { printf '\n== %s\n' "$*"; }
die() { printf 'tests/%s: %s\n' "${0##*/}" "$*" >&2; exit 1; }

# The C parts of two crates (ring, SQLite), and what the scripts here use.
for_building=(build-essential ca-certificates util-linux jq)
# Servers, a pooler, an extension, a backup tool; Python for oracles and the T-SQL parsers; Maven for applications' schemas.
for_databases=(postgresql postgresql-client postgresql-15-cron pgbouncer pgbackrest mariadb-server mariadb-client sqlite3
  python3 python3-venv libpython3.11 maven openjdk-17-jre-headless procps galera-arbitrator-4)
# Balancers, namespaces and their firewall, clients, a clock that races, crashes and power failures.
for_hosts=(acl haproxy nginx apache2-bin iproute2 nftables curl socat faketime systemd dbus python3-jsonschema strace e2fsprogs)
# Package managers, their repositories, and the attributes that packages set.
for_packages=(acl attr createrepo-c dnf dnf-plugins-core dpkg-dev gpg gpg-agent libcap2-bin rpm)
# A browser and a proxy for the console, the checker of alert rules, the packer of earlier releases' samples.
for_end_to_end=(bindfs chromium openssl prometheus python3-aiosmtpd python3-cryptography python3-fusepy python3-psycopg2 python3-pymysql rpm tinyproxy-bin zstd)
# The compiler for the C parts of the Windows build.
for_windows=(gcc-mingw-w64-x86-64-posix)
# Hosts with a root file system of their own.
for_whole_hosts=(systemd-container mmdebstrap openssh-client python3-venv iproute2 util-linux rpm)
# Automatic failover of PostgreSQL.
for_failover=(patroni python3-etcd python3-psutil etcd-server)

# Tests start Python thousands of times, and a version manager's wrapper takes longer than Python does.
if python=$(python3 -c 'import sys; print(sys.executable)' 2>/dev/null) && ! [ "$python" -ef "$(command -v python3)" ]; then
  PATH=${python%/*}:$PATH
fi

# Debian's own Python serves the test hosts. The scripts that run outside them need the one that the project names.
require_python() {
  local wanted
  wanted=$(cat .python-version)
  printf '%s\n' "$wanted" "$(python3 -V 2>/dev/null | cut -d' ' -f2)" | sort --version-sort --check=quiet ||
    die "needs Python $wanted or newer as python3, for example from: uv python install --default $wanted"
}

export DEBIAN_FRONTEND=noninteractive
apt=(apt-get -qq -o DPkg::Lock::Timeout=300 -o Acquire::Retries=3)
guard=/usr/sbin/policy-rc.d
clusters=/etc/postgresql-common/createcluster.conf

missing() {
  local package
  for package in "$@"; do
    [ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || echo "$package"
  done
}

# announce PACKAGE...: says what a run is about to add to this machine.
announce() {
  local wanted cache
  wanted=$(missing "$@" | sort -u | paste -sd' ')
  cache=$(tests/runner/cache-directory)
  [ -z "$wanted" ] || echo "This run installs these Debian packages, and starts none of their services: $wanted" | fold -s -w 120
  [ -d "$cache/dependencies" ] || echo "The first run also compiles all dependencies, and downloads Python packages, test applications and a Debian root file system into $cache."
}

# What the installation changed on this machine for its own time, put back at the end however it ends.
restore_packaging() {
  [ ! -e "$clusters.lockkeeper" ] || mv "$clusters.lockkeeper" "$clusters"
  ! grep -qs lockkeeper "$guard" || rm -f "$guard"
}

# install_packages PACKAGE...: those that are missing. The caller runs restore_packaging when it ends.
install_packages() {
  local wanted try
  mapfile -t wanted < <(missing "$@")
  [ "${#wanted[@]}" -gt 0 ] || return 0
  [ "$(id -u)" = 0 ] || die "these tests need Debian packages. Run: sudo apt-get install ${wanted[*]}"
  say "installing ${wanted[*]}"
  for try in 1 2 3; do
    "${apt[@]}" update && break
    [ "$try" -lt 3 ] || die "apt-get update failed three times"
  done
  # Java's package wants a place for its manual pages, which small images lack.
  mkdir -p /usr/share/man/man1
  # No package may start a service or make a database cluster on this machine: the bed has its own of both.
  if [ ! -e "$guard" ]; then
    printf '#!/bin/sh\n# lockkeeper tests/run\nexit 101\n' >"$guard"
    chmod 755 "$guard"
  fi
  if [[ " ${wanted[*]} " == *" postgresql "* ]]; then
    "${apt[@]}" install -y --no-install-recommends postgresql-common >/dev/null
    cp -p "$clusters" "$clusters.lockkeeper"
    echo 'create_main_cluster = false' >>"$clusters"
  fi
  "${apt[@]}" install -y --no-install-recommends "${wanted[@]}" >/dev/null
  restore_packaging
}
