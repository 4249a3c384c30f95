# The cases of ../packages.rs; the argument names one.
# shellcheck shell=bash disable=SC2016
. "${0%/*}/hosts.sh"

scripts_change_the_real_program() {
  for v in 1 2; do
    file /usr/bin/shop ''
    cp /bin/false tree/usr/bin/shop
    script post 'dpkg-statoverride --force-all --update --add daemon root 755 /usr/bin/shop
      chgrp nogroup /usr/bin/shop; chmod 750 /usr/bin/shop
      [ ! -e /run/locked ] || shop migrate
      setcap cap_net_bind_service=+ep /usr/bin/shop'
    pack shop $v-1
  done
  install_files host shop_1-1
  clone_twin; install_files twin shop_2-1; state twin >upgraded
  touch host/run/locked; state >before
  stage; upgrade; expect_state upgraded
  roll_back; expect_state before
}

only_the_migration_is_skipped() {
  for v in 1 2; do
    file /usr/bin/shop '#!/usr/bin/env python3
import os, signal, sys, threading
if sys.argv[1] == "threads":
    thread = threading.Thread(target=os.setgid, args=[1]); thread.start(); thread.join()
print(sys.argv[1], file=open("/run/calls", "a"))'
    script post 'python3 /usr/bin/shop collectstatic; shop threads
      shop migrate; runuser -u nobody -- /usr/bin/shop migrate --quiet; su -s /bin/sh -c "env -i /usr/bin/shop migrate" nobody
      cd /usr/bin; python3 -u shop migrate
      sleep 600 >/dev/null 2>&1 &'
    script preun 'shop migrate'
    script posttrans 'shop migrate'
    pack shop $v-1
  done
  install -m 666 /dev/null host/run/calls
  install_files host shop_1-1
  : >host/run/calls
  stage; upgrade; roll_back
  holds /run/calls $'collectstatic\nthreads\ncollectstatic\nthreads'
}

# Configuration of every kind, and a script that reads it.
configured() {
  for name in edited deleted untouched; do config /etc/shop-$name "default $1"; done
  config /etc/shop-noreplace "default $1" noreplace
  config /etc/shop-constant default
  config "/etc/shop-only in $1" default
  file /usr/bin/shop-patched "program $1"
  script post "cat /etc/shop-edited >/var/lib/shop-generated; ${2-}"
}
edit() {
  host 'cd /etc; for file in shop-{edited,noreplace,constant,"only in 1"} /usr/bin/shop-patched; do echo "my $file" >"$file"; done
    rm shop-deleted; chown nobody shop-edited; chmod 600 shop-{edited,untouched}
    setfacl -m u:daemon:r shop-edited; setfattr -n trusted.site -v 1 shop-edited; cat shop-edited >/var/lib/shop-generated'
}

edits_return_in_a_rollback() {
  for v in 1 2; do configured $v; pack shop $v-1; done
  install_files host shop_1-1
  stage; edit; state >before
  upgrade; state >upgraded
  roll_back; expect_state before
  is_set_aside 'my /usr/bin/shop-patched'
  fails is_set_aside 'my shop-\(constant\|noreplace\)'
  upgrade; expect_state upgraded
  host 'cd /etc; for file in shop-{constant,noreplace,untouched,"only in 2"}; do echo "later $file" >"$file"; done'
  roll_back
  holds /etc/shop-constant 'later shop-constant'
  holds /etc/shop-noreplace 'later shop-noreplace'
  holds /etc/shop-untouched 'default 1'
  is_set_aside 'later shop-untouched'
  is_set_aside 'later shop-only in 2'
}

# Each script logs its call, and is a point at which the task can be killed.
point() { echo "echo $1 \$* >>/run/scripts; if rm /run/crash-at-$1 2>/dev/null; then kill -9 -1; exit 1; fi"; }

# Release 2 upgrades a library, adds one to which a file moves, and replaces a package.
application() {
  for v in 1 2; do
    pack libshop $v-1
    pack shop-web $v-1
    configured $v "$(point post-$v)"
    for name in pre preun postun posttrans; do script $name "$(point $name-$v)"; done
    field "Depends: libshop (>= $v)" "Requires: libshop >= $v"
    if [ $v = 1 ]; then
      file /usr/bin/shop-moved 1
    else
      field $'Pre-Depends: libadded\nConflicts: retired\nReplaces: retired' $'Requires(pre): libadded\nObsoletes: retired < 2'
    fi
    pack shop "$v-1${1-}"
  done
  file /usr/bin/shop-moved 2; config /etc/libadded default; field 'Replaces: shop (<< 2)' ''; pack libadded 1-1
  config /etc/retired default; pack retired 1-1
  NAMES='"shop","shop-web"' OLD=1-1${1-} NEW=2-1${1-}
  install_files host {libshop,retired,shop-web}_1-1 "shop_$OLD"
  [ "$KIND" = rpm ] || host 'apt-mark auto libshop retired shop-web; apt-mark hold shop'
  edit
  echo mine >host/etc/retired
}

equals_a_twin_upgraded_by_the_plain_tool() {
  application +b1
  publish; clone_twin; state >before
  if [ "$KIND" = deb ]; then
    on twin 'apt-mark unhold shop; apt-get -qy -o Dpkg::Options::=--force-confold dist-upgrade; apt-mark hold shop'
  else
    on twin 'dnf -qy upgrade shop shop-web'
  fi
  state twin >upgraded
  stage; expect_state before
  rm -r srv/*
  upgrade; expect_state upgraded
  diff -u {twin,host}/run/scripts
  roll_back; expect_state before
}

crash() { touch "host/run/crash-at-$1"; fails "$2"; [ ! -e "host/run/crash-at-$1" ]; }

goes_either_way_after_a_crash() {
  application
  state >before; stage; upgrade; state >upgraded; roll_back; expect_state before
  for at in pre-2 preun-1 postun-1 post-2; do
    crash $at upgrade; roll_back; expect_state before
    crash $at upgrade; upgrade; expect_state upgraded
    at=$(tr 12 21 <<<$at)
    crash "$at" roll_back; upgrade; expect_state upgraded
    crash "$at" roll_back; roll_back; expect_state before
  done
}

a_failed_script_fails_the_switch() {
  configured 1; pack shop 1-1
  configured 2 false; pack shop 2-1
  install_files host shop_1-1; edit; state >before
  stage; fails upgrade
  echo attempt >host/etc/shop-constant
  fails upgrade
  # The rollback does not need the journal of an earlier upgrade.
  install -D /dev/stdin "host$STORE/$OLD/undo/journal.json" <<<damaged
  roll_back; expect_state before
  is_set_aside attempt
}

the_steps_switch_many_files_both_ways() {
  local many version trip
  many=/usr/share/shop/$(printf '%0200d/' 1 2 3 4 5)
  for version in 1 2; do
    mkdir -p "tree$many"; (cd "tree$many"; touch {1..1100}); echo "$many" >>files
    script post "test ! -e /refuse-$version; echo $version >>/run/installed"; pack shop $version-1
  done
  install_files host shop_1-1; stage
  # This host is thrown away, as a sandbox is.
  touch host/.lockkeeper-trial
  trip=$(printf '{"round-trip":{"data_dir":"/run/agent","member":"n1","from":"1-1","written":%s,"switches":[%s]}}' \
    '{"paths":[],"complete":true}' '{"link":"","directory":"","version":"2-1","release":'"$(release 2-1 1-1)}")
  task "$trip"
  holds /run/installed $'1\n2\n1'
  rm -r host/run/agent; touch host/refuse-1
  fails task "$trip"
  holds /run/installed $'1\n2\n1\n2'
}

members_take_turns_on_a_shared_mount() {
  local version member step
  for version in 1 2; do
    file /var/uploads/.htaccess $version
    script pre 'mkdir /var/uploads/busy; sleep 2; rmdir /var/uploads/busy'; pack shop $version-1
  done
  mkdir host/var/uploads; install_files host shop_1-1; stage; clone_twin
  cp -a host/var/uploads uploads
  for member in host twin; do mount --bind uploads $member/var/uploads; done
  for step in upgrade:2 roll_back:1; do
    ON=twin "${step%:*}" &
    "${step%:*}"; wait $!
    holds /var/uploads/.htaccess "${step#*:}"
  done
  [ "$(ls -A uploads)" = .htaccess ]
}

dependencies_are_each_members_own() {
  pack shop 1-1; pack libshop 1-1; pack libshop 2-1
  field 'Depends: libshop (>= 2), store, shared' 'Requires: libshop >= 2, store, shared'; pack shop 2-1
  script postun '[ "$1" != purge ] || rm /var/lib/data'; pack store 1-1
  install_files host {shop,libshop}_1-1; state >before
  fails stage
  pack shared 1-1; mv srv/libshop_1-1.* .
  fails stage; expect_state before
  mv libshop_1-1.* srv
  clone_twin; install_files twin libshop_2-1
  stage; ON=twin stage
  [ "$(digest)" = "$(digest twin)" ]
  install_files twin store_1-1; state twin >before
  ON=twin upgrade; ON=twin roll_back; state twin | diff -u before -
  upgrade
  echo orders >host/var/lib/data
  field 'Depends: shared' 'Requires: shared'; pack later 1-1; install_files host later_1-1
  roll_back
  holds /var/lib/data orders; holds /usr/share/shared/version 1-1; holds /usr/share/libshop/version 1-1
  [ ! -e host/usr/share/store ]
}

# expect_reuse yes|no
expect_reuse() {
  echo yes >"host$STORE/$NEW/reused"
  stage "$(digest)"
  [ "$(cat "host$STORE/$NEW/reused" 2>/dev/null || echo no)" = "$1" ]
}

a_changed_or_rebuilt_package_is_staged_again() {
  pack shop 1-1; pack shop 2-1; install_files host shop_1-1
  stage; expect_reuse yes
  file /usr/bin/shop first; pack shop 2-1; expect_reuse no
  echo >>"host$STORE/$NEW/shop.$KIND"; fails upgrade; expect_reuse no
  publish; stage; expect_reuse yes
  file /usr/bin/shop other; pack shop 2-1; publish; expect_reuse no
}

a_store_of_0_3_0_switches_both_ways() {
  for v in 1 2; do config /etc/shop "default $v" noreplace; pack shop $v-1; done
  install_files host shop_1-1; echo mine >host/etc/shop; state >before
  stage
  find "host$STORE" -type f ! -name digest ! -name "shop.$KIND" -delete
  expect_reuse yes
  upgrade; roll_back; expect_state before
  # As if 0.3.0 had upgraded, and had been interrupted at the very end.
  install_files host shop_2-1; touch "host$STORE/unfinished"
  roll_back; holds /usr/share/shop/version 1-1
  upgrade; holds /usr/share/shop/version 2-1; holds /etc/shop mine
}

"$1"
