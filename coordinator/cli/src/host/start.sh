# Runs as root over ssh. Tells what the host is, takes this program or its package, and becomes `lockkeeper host`.
set -eu
umask 022
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin SSH_CONNECTION="$1"
cd /
installed=$(command -v lockkeeper) || installed=/dev/null
printf '\nlockkeeper-host %s %s\n' "$(uname -m)" "$(wc -c <"$installed")"
read -r kind bytes
[ "$kind" != installed ] || exec lockkeeper host
trap 'rm -rf "${here-}"' EXIT
trap 'exit 1' HUP INT PIPE TERM
[ "$kind" = program ] && needed=$bytes || needed=$((bytes * 5))
# Any of these may be full, or mounted noexec.
for place in /var/tmp /var/lib /tmp none; do
  rm -rf "${here-}"
  [ $place != none ] || { echo "none of /var/tmp, /var/lib and /tmp has $needed bytes free and lets programs run" >&2; exit 1; }
  [ $(($(stat -fc '%f * %S' $place))) -gt "$needed" ] && here=$(mktemp -d $place/.lockkeeper.XXXXXX) &&
    install -m 700 /dev/null "$here/file" && "$here/file" 2>/dev/null && break
done
head -c "$bytes" >"$here/file"
[ "$(wc -c <"$here/file")" = "$bytes" ]
program=$here/usr/bin/lockkeeper
case $kind in
deb) dpkg-deb -x "$here/file" "$here" ;;
rpm) if command -v cpio >&2; then rpm2cpio "$here/file" | (cd "$here" && cpio -id --quiet); else rpm2archive - <"$here/file" | tar -xzC "$here"; fi ;;
*) program=$here/file ;;
esac
# It is deleted before it starts, so nothing stays behind however it ends.
exec 3<"$program"
rm -rf "$here"
exec /proc/self/fd/3 host
