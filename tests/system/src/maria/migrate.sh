#!/bin/sh
# migrate.sh ROOT: the vendor's tool, with the login it was given in LOGIN and MYSQL_PWD. The first one stands still before its
# first statement until it is let go on. Every statement is noted with its login and what came of it.
root=$1
. "$root/common.sh"
say() {
  if answer=$(client -u "$LOGIN" -e "$1" 2>&1); then
    echo "$LOGIN landed" >>"$root/tries"
  else
    echo "$LOGIN refused: $answer" >>"$root/tries"
    failed=1
  fi
}
if mkdir "$root/first" 2>/dev/null; then
  echo $$ >"$root/standing.new" && mv "$root/standing.new" "$root/standing"
  until [ -e "$root/go" ]; do sleep 0.1; done
fi
failed=0
say "update schema_version set version = 0"
say "alter table visit add column if not exists note varchar(20)"
sleep 0.5
say "update schema_version set version = 2"
exit $failed
