#!/usr/bin/env bash
# Boots this machine's systemd in a throw-away overlay of its root, and runs a command there. Needs root.
#
#   boot.sh DIRECTORY COMMAND...      DIRECTORY is empty. The host has no network, and none of the machine's units.
set -euo pipefail
export PATH=/usr/sbin:/usr/bin:/sbin:/bin

if [ "$1" = --inside ]; then
  cd "$2"
  mount -t tmpfs tmpfs .
  cd "$2"
  mkdir root upper work
  mount -t overlay -o lowerdir=/,upperdir=upper,workdir=work overlay root
  mount -t proc proc root/proc
  mount -r --bind root/proc/sys root/proc/sys
  mount -r -t sysfs sysfs root/sys
  mount -t cgroup2 cgroup2 root/sys/fs/cgroup
  # A trial lays overlays over these, which an overlay of an overlay cannot hold.
  for directory in dev run tmp srv; do mount -t tmpfs -o mode=755 tmpfs "root/$directory"; done
  chmod 1777 root/tmp
  for device in null zero full random urandom tty; do cp -a "/dev/$device" root/dev; done
  ln -s /proc/self/fd root/dev/fd
  # The command may lie on another file system than the root.
  mkdir -p "root$3" root/etc/test-units
  mount -r --bind "$3" "root$3"
  ip link set lo up
  cd root/etc/test-units
  printf '[Unit]\nDefaultDependencies=no\n' | tee sysinit.target basic.target sockets.target timers.target paths.target >shutdown.target
  printf '[Unit]\nDefaultDependencies=no\nWants=dbus.socket dbus.service\n' >default.target
  cp /lib/systemd/system/dbus.{socket,service} .
  cd ../..
  mkdir -p .old
  pivot_root . .old
  umount -l /.old
  mount --make-rshared /
  # Neither the clock nor the kernel is this host's.
  exec setpriv --bounding-set -sys_module,-sys_time,-sys_boot env -i container=test FROM_BOOT=passed \
    SYSTEMD_UNIT_PATH=/run/systemd/transient:/etc/test-units SYSTEMD_GENERATOR_PATH=/nonexistent \
    /lib/systemd/systemd --system --log-target=null --show-status=no --default-standard-output=null
fi

for tree in /sys/fs/cgroup/unified /sys/fs/cgroup; do [ ! -e $tree/cgroup.controllers ] || break; done
group=$tree/lk-test-$$
mkdir "$group"
finish() {
  echo 1 >"$group/cgroup.kill"
  for _ in $(seq 100); do find "$group" -depth -type d -delete 2>/dev/null && break; sleep 0.1; done
}
trap finish EXIT
trap 'exit 1' INT TERM
(
  echo "$BASHPID" >"$group/cgroup.procs"
  exec unshare --mount --net --pid --uts --ipc --cgroup --kill-child bash "$0" --inside "$1" "$(dirname "$(dirname "$(realpath "$2")")")"
) &
host=$!
disown
on() { nsenter --all --target "$(pgrep -P "$host" -x systemd)" "$@"; }
for _ in $(seq 600); do on systemctl is-active --quiet dbus.service 2>/dev/null && break; sleep 0.1; done
on "${@:2}"
