#!/bin/sh
# app.sh ROOT MEMBER: writes all the time, and notes which schema its own release met. `up` tells that the last write landed.
root=$1 member=$2
. "$root/common.sh"
release=$(sed 's/\..*//' "$(dirname "$0")/VERSION")
export MYSQL_PWD=app-secret
while :; do
  if client -u app -e "insert into visit (member, app, met) select '$member', $release, version from schema_version" 2>/dev/null; then
    echo "$release" >"$root/state/$member.up"
  else
    rm -f "$root/state/$member.up"
  fi
  sleep 0.1
done
