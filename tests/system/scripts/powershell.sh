#!/usr/bin/env bash
# Provides DIRECTORY/bin/pwsh: the machine's own PowerShell, or conda-forge's.
#
#   powershell.sh DIRECTORY
set -euo pipefail
prefix=$1
exec 9>"$prefix.lock"
flock 9
[ ! -e "$prefix/installed" ] || exit 0
rm -rf "$prefix"
if own=$(command -v pwsh); then
  mkdir -p "$prefix/bin"
  ln -s "$own" "$prefix/bin/pwsh"
elif command -v micromamba >/dev/null; then
  micromamba create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge powershell
else
  echo "the UWM sample needs pwsh, or micromamba to install it" >&2
  exit 1
fi
touch "$prefix/installed"
