#!/bin/sh
# `ssh` to the hosts of a bed, for programs that know no other way: the file TARGET beside this one holds the host's process 1.
#   ssh OPTION... -- TARGET COMMAND
here=$(dirname "$0")
case " $* " in
*StrictHostKeyChecking*) echo "a host's key is always checked" >&2; exit 255 ;;
*" BatchMode=yes "*) ;;
*) echo "this would ask somebody" >&2; exit 255 ;;
esac
while [ "$1" != -- ]; do shift; done
[ -e "$here/$2" ] || { echo "ssh: Could not resolve hostname $2: Name or service not known" >&2; exit 255; }
exec nsenter --target "$(cat "$here/$2")" --net --mount --pid --uts --ipc -- \
  env -i HOME=/var/lib/admin LANG=C.UTF-8 PATH=/usr/bin:/bin sh -c "$3"
