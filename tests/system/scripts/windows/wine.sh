#!/usr/bin/env bash
# Windows on a host of the bed, as far as Wine is one.
#
#   wine.sh install DIRECTORY...    makes it; these directories of the host are on C: too, at the same paths
#   wine.sh share UNC DIRECTORY     this directory of the host is the share \\SERVER\NAME
#   wine.sh session                 keeps it up: Wine ends its services soon after the last program
#   wine.sh run PROGRAM [ARG...]
set -euo pipefail
here=$(dirname "$0")
export WINEPREFIX=/var/lib/wine WINEDEBUG=-all HOME=/var/lib/wine-home
# Without a preloader, which Debian's Wine lacks, one start in some thousands finds Linux's heap where Windows has a page of its own.
wine="setarch -R /usr/lib/wine/wine64"
server=/usr/lib/wine/wineserver64 drive=$WINEPREFIX/drive_c
mkdir -p $HOME
what=$1
shift
case $what in
install)
  $wine winecfg -v win10
  # Wine prefers its own PowerShell, which does nothing and reports success.
  $wine reg add 'HKCU\Software\Wine\DllOverrides' /v powershell.exe /d native /f
  $server -w
  # No server has the root of Linux as a drive.
  rm $WINEPREFIX/dosdevices/z:
  x86_64-w64-mingw32-gcc -O2 -Wall -shared -s "$here/bcryptprimitives.c" "$here/junctions.c" -ladvapi32 \
    -o $drive/windows/system32/bcryptprimitives.dll
  for directory in "$@"; do
    mkdir -p "$drive$directory" "$directory"
    mount --bind "$directory" "$drive$directory"
  done
  ;;
share)
  place=$WINEPREFIX/dosdevices/unc/${1//\\//}
  mkdir -p "$place"
  mount --bind "$2" "$place"
  ;;
session) sleep infinity | $wine cmd ;;
run)
  # Wine starts its desktop from whichever program first needs it. The desktop stays, and would keep a pipe open for ever.
  output=$(mktemp -d) code=0
  cd $drive
  $wine "$@" >"$output/1" 2>"$output/2" || code=$?
  cat "$output/1"
  cat "$output/2" >&2
  rm -r "$output"
  exit $code
  ;;
esac
