#!/usr/bin/env bash
# Fetches both Keycloak releases by Maven and builds each of them once for MySQL, as its administrator would; members get
# copies. Build products: re-used when the stamp file says they are what is asked.
#
#   releases.sh DIRECTORY      -> DIRECTORY/26.4.0, DIRECTORY/26.7.3
set -euo pipefail
root=${1:?directory}
mkdir -p "$root"
root=$(cd "$root" && pwd)
exec 9>"$root/lock"
flock 9

# Each Java program here ends before the better compiler, or a look at every class, has paid for itself.
quick="-XX:TieredStopAtLevel=1 -XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote"
copy=org.apache.maven.plugins:maven-dependency-plugin:3.6.0:copy
options=(--db=mysql --health-enabled=true)

fetch() {
  local try
  for try in 1 2 3; do
    # What Maven keeps goes with the archives: nothing is left in its user's own repository.
    MAVEN_OPTS=$quick mvn -B -q -Dmaven.repo.local="$root/fetched/maven" "$copy" \
      -Dartifact="org.keycloak:keycloak-quarkus-dist:$1:tar.gz" -DoutputDirectory="$root/fetched" && return
    echo "releases.sh: fetching Keycloak $1 failed, try $try of 3" >&2
  done
  return 1
}

release() {
  local version=$1 stamp="$root/$1.stamp"
  if [ "$(cat "$stamp" 2>/dev/null)" = "${options[*]}" ]; then return; fi
  fetch "$version"
  rm -rf "${root:?}/$version"
  mkdir "$root/$version"
  tar -xzf "$root/fetched/keycloak-quarkus-dist-$version.tar.gz" -C "$root/$version" --strip-components=1 --no-same-owner
  JAVA_OPTS_APPEND=$quick "$root/$version/bin/kc.sh" build "${options[@]}" >"$root/$version.log" 2>&1 || {
    cat "$root/$version.log" >&2
    return 1
  }
  echo "${options[*]}" >"$stamp"
}

release 26.4.0
release 26.7.3
rm -rf "$root/fetched"
