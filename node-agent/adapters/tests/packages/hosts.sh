# Throw-away hosts and their packages. Sourced in namespaces of its own, with KIND, RUNNER and an empty directory WORK.
# shellcheck shell=bash
set -Eeuo pipefail
trap 'echo "failed at ${BASH_SOURCE[0]##*/}:$LINENO (${BASH_LINENO[*]}): $BASH_COMMAND" >&2' ERR
export PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive
unset TMPDIR
umask 022
mount -t tmpfs tmpfs "$WORK"
cd "$WORK"
mkdir srv
SOURCE=/srv NAMES='"shop"' STORE=/var/lib/releases

# An overlay of this machine's root, with the packages in /srv.
boot() {
  mkdir "$1" "$1.work"
  mount -t overlay -o "lowerdir=/,upperdir=$1.upper,workdir=$1.work" overlay "$1"
  mount -t proc proc "$1/proc"
  mount --rbind /dev "$1/dev"
  mount --bind srv "$1/srv"
  touch "$1/run/runner"
  mount -r --bind "$RUNNER" "$1/run/runner"
}
on() { chroot "$1" bash -euo pipefail -c "$2"; }
host() { on host "$1"; }
clone_twin() { cp -a host.upper twin.upper; boot twin; }

# The host has none of this machine's packages and repositories.
for directory in etc/{apt,dpkg,rpm,yum.repos.d} var/lib/{apt,dpkg,dnf,rpm} var/cache/{apt,dnf} root run; do
  mkdir -p "host.upper/$directory"
  setfattr -n trusted.overlay.opaque -v y "host.upper/$directory"
done
boot host
host 'mkdir -p /etc/apt/{apt.conf,preferences,sources.list}.d /var/lib/dpkg/{info,updates}; touch /var/lib/dpkg/status
  echo "%_dbpath /var/lib/rpm" >/etc/rpm/macros'

# file PATH TEXT, config PATH TEXT [noreplace], script pre|post|preun|postun|posttrans TEXT and field DEB RPM describe a package;
# pack NAME VERSION builds it.
file() { install -D /dev/stdin "tree$1" <<<"$2"; echo "${3-} \"$1\"" >>files; }
config() { file "$1" "$2" "%config${3:+($3)}"; chmod 644 "tree$1"; echo "$1" >>conffiles; }
field() { if [ "$KIND" = deb ]; then echo "$1"; else echo "$2"; fi >>fields; }
script() {
  local -A names=([pre]=preinst [post]=postinst [preun]=prerm [postun]=postrm)
  if [ "$KIND" = rpm ]; then
    printf '%%%s\nset -e\n%s\n' "$1" "$2" >>scripts
  elif [ "$1" != posttrans ]; then
    printf '#!/bin/sh -e\n%s\n' "$2" | install -D /dev/stdin "tree/DEBIAN/${names[$1]}"
  fi
}
pack() {
  touch fields scripts conffiles
  file "/usr/share/$1/version" "$2"
  if [ "$KIND" = deb ]; then
    install -D -m 644 conffiles tree/DEBIAN/conffiles
    printf '%s\n' "Package: $1" "Version: $2" 'Architecture: all' 'Maintainer: nobody' 'Description: test' | cat - fields >tree/DEBIAN/control
    dpkg-deb -Znone --build tree "srv/$1_$2.deb" >/dev/null
  else
    printf '%s\n' "Name: $1" "Version: ${2%-*}" "Release: ${2#*-}" 'Summary: test' 'License: none' 'BuildArch: noarch' 'AutoReqProv: no' \
      "$(cat fields)" %description %install "cp -a $WORK/tree/. %buildroot" "$(cat scripts)" %files "%dir /usr/share/$1" "$(cat files)" >spec
    HOME=$WORK rpmbuild --quiet -D "_rpmdir $WORK/srv" -D "_rpmfilename $1_$2.rpm" -D "_tmppath $WORK" \
      -D '_binaries_in_noarch_packages_terminate_build 0' -D '_build_id_links none' -D '__os_install_post %nil' -bb spec
  fi
  rm -r tree fields scripts conffiles files
}

# install_files HOST NAME_VERSION...
install_files() {
  local files=("${@:2}") tool='rpm -U'
  [ "$KIND" = rpm ] || tool='dpkg --force-confold -i'
  on "$1" "cd /srv; $tool ${files[*]/%/.$KIND}"
}
field 'Provides: shell' 'Provides: /bin/sh, system-release(releasever) = 1'
for directory in /etc /usr/bin; do file $directory/base ''; done
pack base 1-1
install_files host base_1-1

# Makes /srv the host's repository.
publish() {
  SOURCE=
  if [ "$KIND" = deb ]; then
    host 'cd /srv; dpkg-scanpackages -m . >Packages; echo "deb [trusted=yes] copy:/srv ./" >/etc/apt/sources.list; apt-get -qq update'
  else
    host 'if [ ! -e ~/key ]; then
        gpg -q --batch --passphrase "" --quick-generate-key vendor rsa2048; gpg --armor --export >~/key; rpm --import ~/key
      fi
      rpmsign -D "_gpg_name vendor" -D "__gpg /usr/bin/gpg" --addsign /srv/*.rpm >/dev/null; createrepo_c -q /srv
      printf "[vendor]\nname=vendor\nbaseurl=file:///srv\n" >/etc/yum.repos.d/vendor.repo; dnf -q --refresh makecache'
  fi
}

release() {
  printf '{"kind":{"%s":{"names":[%s],"source":"%s","migration":["/usr/bin/shop","migrate"]}},"store":"%s","version":"%s","replaces":"%s"}' \
    "$KIND" "$NAMES" "$SOURCE" "$STORE" "$1" "$2"
}
# In a process namespace of its own, so that a script can kill the whole task and nothing else.
task() { chroot "${ON:-host}" unshare --pid --fork --mount-proc sh -c '"$@"; exit' sh /run/runner step-runner --release "$1"; }
OLD=1-1 NEW=2-1
stage() { task "{\"stage\":[$(release "$NEW" "$OLD"),\"${1-}\"]}"; }
upgrade() { task "{\"switch\":$(release "$NEW" "$OLD")}"; }
roll_back() { task "{\"switch\":$(release "$OLD" "$NEW")}"; }
digest() { cat "${1:-host}$STORE/$NEW/digest"; }

# Every path that was ever written on a host, but for the managers' own records, and the state of every package.
state() (
  cd "${1:-host}.upper"
  mapfile -t paths < <(find . -regextype egrep -regex './(run|root|tmp|var/(tmp|log|cache|lib/(apt|dpkg|dnf|rpm|releases)))' -prune -o ! -type c -print | sort)
  cd "../${1:-host}"
  stat -c '%N %A %u:%g' "${paths[@]}"
  find "${paths[@]}" -maxdepth 0 -type f -exec md5sum {} +
  getfattr -h -d -m - "${paths[@]}"
  if [ "$KIND" = deb ]; then
    on . 'dpkg-query -W -f "\${Package} \${Version} \${Status}\n\${Conffiles}\n"; apt-mark showauto'
  else
    on . 'rpm -qa --qf "[%{=NEVRA} %{FILENAMES} %{FILESTATES}\n]" | sort'
    [ -n "$SOURCE" ] || on . 'dnf -qC --disablerepo=vendor repoquery --userinstalled'
  fi
)
expect_state() { state >now; diff -u "$1" now; }
holds() { diff -u <(echo "$2") "host$1"; }
is_set_aside() { grep -rqx "$1" "host$STORE/site-files"; }
fails() { if "$@"; then return 1; fi; }
