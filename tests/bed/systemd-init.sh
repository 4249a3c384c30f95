#!/usr/bin/env bash
# Makes systemd process 1 of a host of the bed. The host shares most files with the machine, so systemd gets to see only the units in
# /etc/bed-units, and may change neither the kernel's settings, nor the clock, nor the console.
#
#   systemd-init.sh      /run/control-group names a new control group, which becomes the root of all that systemd sees
set -euo pipefail

echo $$ >"$(cat /run/control-group)/cgroup.procs"
mount --bind -o ro /proc/sys /proc/sys
[ ! -e /dev/console ] || mount --bind /dev/null /dev/console
mkdir -p /etc/bed-units /run/no-generators
printf '[Unit]\nDefaultDependencies=no\n' | tee /etc/bed-units/sysinit.target >/etc/bed-units/default.target

exec unshare --cgroup sh -ec 'mount -t cgroup2 cgroup2 /sys/fs/cgroup; exec "$@"' sh \
  setpriv --bounding-set -sys_module,-sys_time,-sys_boot \
  env -i container=bed SYSTEMD_UNIT_PATH=/etc/bed-units SYSTEMD_GENERATOR_PATH=/run/no-generators \
  /lib/systemd/systemd --system --log-target=null --show-status=no --default-standard-output=null
