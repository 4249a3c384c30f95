# What a host shows of itself, for `discover` and `check`. It runs as root: these functions, then their calls. It writes no file and
# starts no program of the application. Arguments of calls come by standard input, a line each in base64.
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
export PATH LC_ALL=C
cd /
exec 2>/dev/null

say() { printf '%s\n' "$*"; }
next() { IFS= read -r line; printf %s "$line" | base64 -d; }
item() { # KIND NAME: standard input, unless it is empty
  text=$(head -c 4194304 | base64 -w0)
  [ -z "$text" ] || say item "$1" "$(printf %s "${2:-}" | base64 -w0)" "$text"
}

# Lines of kind, local end, peer, unit and program. Sockets are joined to processes by their inode: the names that `ss -p` prints
# are chosen by the processes themselves. Connections that came in are left out.
sockets() {
  {
    grep -HE '^(0:|[0-9]+:name=systemd):' /proc/[0-9]*/cgroup | sed 's/^/group /'
    find /proc/[0-9]*/exe -maxdepth 0 -printf 'program %h %l\0' | tr '\n\0' '?\n'
    find /proc/[0-9]*/fd -maxdepth 1 -lname 'socket:*' -printf 'holds %h %l\n'
    { ss -ltne; ss -tne; } | sed 's/^/tcp /'
    awk '$4 == "00010000" && $8 ~ /^\// {print "unix", $7, $8}' /proc/net/unix
  } | awk '
    function pid(path, parts) {split(path, parts, "/"); return parts[3]}
    function tell(what, inode, all, count, line) {
      for (count = split(holders[inode], all, " "); count; count--) {
        line = what " " (unit[all[count]] ? unit[all[count]] : "-") " " (program[all[count]] ? program[all[count]] : "-")
        if (!told[line]++) print line
      }
    }
    $1 == "group" {
      path = $0; sub(/^[^:]*:[^:]*:[^:]*:/, "", path)
      # In a container, paths may begin with the service that runs the container.
      if (pid($2) == 1) {top = path; sub(/\/(init.scope)?$/, "", top)}
      if (index(path, top) == 1) path = substr(path, length(top) + 1)
      if (match(path "/", /[^\/ ]*[.]service\//)) unit[pid($2)] = substr(path, RSTART, RLENGTH - 1)
    }
    $1 == "program" {name = $0; sub(/ [(]deleted[)]$/, "", name); sub(/.*\//, "", name); gsub(/[^!-~]/, "?", name); program[pid($2)] = name}
    $1 == "holds" {gsub(/[^0-9]/, "", $3); holders[$3] = holders[$3] " " pid($2)}
    $1 == "tcp" && match($0, / ino:[0-9]+/) {
      inode = substr($0, RSTART + 5, RLENGTH - 5); port = $5; sub(/.*:/, "", port)
      if ($2 == "LISTEN") {open[port] = 1; tell("listen " $5 " -", inode)}
      else if ($2 == "ESTAB" && !open[port]) tell("connect " $5 " " $6, inode)
    }
    $1 == "unix" {tell("unix " $3 " -", $2)}'
}

of_root() { # NAME: the command line of such a process, a word a line. Anybody can give a process that name, so only root's count.
  for process in $(grep -lx "$1" /proc/[0-9]*/comm | cut -d / -f 3); do
    ! grep -q '^Uid:[[:space:]]0[[:space:]]' "/proc/$process/status" || { tr '\0 ' '\n\n' <"/proc/$process/cmdline"; return; }
  done
}
runs() { grep -qx "$1" /proc/[0-9]*/comm; }

nginx_configuration() {
  runs nginx || return 0
  file=$(of_root nginx | sed -n '/^-c$/{n;p;}')
  timeout 20 nginx -T ${file:+-c "$file"}
}
haproxy_configuration() {
  runs haproxy || return 0
  { of_root haproxy | sed -n '/^-f$/{n;p;}' | grep ^/ || printf '%s\n' /etc/haproxy/haproxy.cfg /etc/haproxy/conf.d; } |
    while IFS= read -r path; do awk 1 "$path"/*.cfg || awk 1 "$path"; done
}
apache_configuration() {
  if runs apache2; then
    awk 1 /etc/apache2/apache2.conf /etc/apache2/*-enabled/*.conf
  elif runs httpd; then
    awk 1 /etc/httpd/conf/httpd.conf /etc/httpd/conf.d/*.conf
  fi
}

observe() {
  uname -n | item hostname
  ip -o address show scope global | awk '{sub("/.*", "", $4); print $4}' | item addresses
  units=$(systemctl show --all \
    -p Id,LoadState,ActiveState,UnitFileState,ExecStart,EnvironmentFiles,WorkingDirectory,User,DynamicUser,FragmentPath \
    -p Triggers,TriggeredBy,PartOf,Requires,BindsTo,Listen -- '*.service' '*.timer' '*.socket' '*.path' "$@")
  say "$units" | item units
  sockets | item sockets
  nginx=$(nginx_configuration) apache=$(apache_configuration)
  printf %s "$nginx" | item nginx
  printf %s "$apache" | item apache
  haproxy_configuration | item haproxy
}

resolve() { # names, until standard input ends
  while name=$(next) && [ -n "$name" ]; do
    timeout 5 getent ahosts -- "$name" </dev/null | awk '{print $1; exit}' | item resolved "$name"
  done
}
