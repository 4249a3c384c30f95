#!/usr/bin/env bash
# Prints the Debian mirror that this machine installs from. A machine names it in one of two files.
set -euo pipefail
lists=()
for list in /etc/apt/sources.list.d/debian.sources /etc/apt/sources.list; do [ ! -f "$list" ] || lists+=("$list"); done
[ "${#lists[@]}" -gt 0 ] || { echo "mirror.sh: this machine has no list of Debian mirrors" >&2; exit 1; }
mirror=$(sed -n 's/^URIs: *//p;s/^deb \(\[[^]]*\] \)\?\([^ ]*\) .*/\2/p' "${lists[@]}" | sed -n 1p)
[ -n "$mirror" ] || { echo "mirror.sh: no Debian mirror in ${lists[*]}" >&2; exit 1; }
echo "$mirror"
