# The groups of tests/run: which there are, which cover a change, and how each is run. Sourced.
# shellcheck shell=bash disable=SC2034,SC2154

declare -A about=(
  [lint]="rustfmt, clippy and ruff; the types of the Windows build"
  [unit]="all that starts no server: core, coordinator, agent, command line, rules of the repository"
  [raft]="groups of real Raft nodes on loopback, which have time limits"
  [adapters]="databases, balancers, services and files on real servers"
  [simulation]="a quarter of the simulation's seeds, and those that once failed"
  [end-to-end]="whole rollouts: Kinto, the stand-ins of Alfresco, Profisee, Prysm and UWM, MariaDB, a trial, a clone, a hold, the console, the demo, earlier releases' files"
  [sites]="five generated sites; failed upgrades beside writing jobs; a failover under Patroni; real Miniflux from discover to rollback; two small sites with systemd"
  [databases]="each backup method and kind of administrator; real applications' schemas through backup and restore; Galera"
  [database-versions]="PostgreSQL 13 to 18, MySQL 8.0 and 8.4 (also under Keycloak's profile), models of RDS, Aurora, Cloud SQL and Azure, jobs that try to write, replicas after a rollback; needs micromamba"
  [failover]="Patroni: switchover, loss of the primary and of a standby at every database step"
  [agents]="real agents on loopback: certificates, windows, refusals, kills, the demo with every fault, agents of a next version"
  [hosts]="on hosts made of namespaces: what check must find, setup, trials, clones and rehearsals, Kinto with faults and by hand"
  [products]="the profiles and sample files of Alfresco, Profisee, Prysm and UWM on their stand-ins, Alfresco's also under Tomcat; needs pwsh or micromamba"
  [simulation-long]="all seeds, kills at every place, the search through states, planted bugs; the journal cut at every byte"
  [installing]="the packages on Debian 11 and 12, setup, the Ansible role, the guide's pages, updates from earlier releases and the rollback of their upgrades"
  [releases]="hosts with systemd: a deb, an rpm, a podman image, files in place, rolling upgrades, the boot guard, releases that only look healthy, an application that is not trusted"
  [large-releases]="trial, upgrade and rollback of releases with 200,000 files; databases of 2 GB under load"
  [real-products]="fifteen products that are installed as their vendors document, two also with Docker Compose, from discover to rollback; prints a table row for each; needs micromamba"
  [windows]="an agent on Windows, under Wine"
)
# In the order in which they run. `sites` mostly waits, so it comes while the calculating groups still have work.
default_groups=(lint unit raft sites adapters simulation end-to-end)
other_groups=(databases database-versions failover agents hosts products simulation-long installing releases large-releases real-products windows)
# For the default groups, without the build. Exceeding it fails nothing, since machines differ.
budget_minutes=30
# With the build, once the cache is filled.
usual_minutes=45
# These have no deadlines, and run beside the others.
calculating_groups=(lint unit simulation simulation-long)
postgres_versions=(13 16 17 18)

list_groups() {
  local group
  for group in "${default_groups[@]}" '' "${other_groups[@]}"; do
    if [ -z "$group" ]; then printf '\nBy name, with --changed, and with --all:\n'; else printf '  %-18s %s\n' "$group" "${about[$group]}"; fi
  done
}

# groups_covering COMMIT: those for the paths that differ from it, also uncommitted and new ones.
groups_covering() {
  { git -c core.quotePath=off diff --name-only --no-renames "$1" --; git -c core.quotePath=off ls-files --others --exclude-standard; } | groups_of_paths
}

# Those for the paths on standard input. A path that covers.txt does not know selects all.
groups_of_paths() {
  local paths pattern groups unknown
  paths=$(cat)
  unknown=$(grep -vEf <(awk '/^[^#]/ && $1 !~ /^\.\*/ {print "^(" $1 ")"}' tests/runner/covers.txt) <<<"$paths" || true)
  [ -z "$unknown" ] || echo "tests/runner/covers.txt does not know ${unknown%%$'\n'*}, so all groups are selected" >&2
  {
    printf '%s\n' lint unit ${unknown:+"${default_groups[@]}" "${other_groups[@]}"}
    grep -v '^#' tests/runner/covers.txt | while read -r pattern groups; do
      if [ -n "$groups" ] && grep -qE "^($pattern)" <<<"$paths"; then tr -s ' ' '\n' <<<"$groups"; fi
    done
  } | awk '!seen[$0]++'
}

# The commit that the tree equals; nothing if it has changes.
clean_commit() {
  [ -n "$(git status --porcelain 2>&1)" ] || git rev-parse HEAD
}

passed_groups() { ls "target/passed/$(clean_commit)" 2>/dev/null || true; }

# note_verdict COMMIT GROUP VERDICT: for --resume, if the tree was that commit from beginning to end.
note_verdict() {
  [ -n "$1" ] && [ "$1" = "$(clean_commit)" ] && [ -n "${about[$2]:-}" ] || return 0
  mkdir -p "target/passed/$1"
  if [ "$3" = ok ]; then touch "target/passed/$1/$2"; else rm -f "target/passed/$1/$2"; fi
}

# part NAME COMMAND...: runs it. If it fails, the file $failures gets the lines up to its first verdict of failure, and its last ones,
# unless a part within it has reported already.
part() {
  local output reported first
  output=$(mktemp "$work/part.XXXXXX") reported=$(wc -c <"$failures")
  "${@:2}" 2>&1 | tee "$output" && return 0
  [ "$(wc -c <"$failures")" = "$reported" ] || return 1
  first=$(grep -anwm1 FAILED "$output" | cut -d: -f1)
  awk -v name="$1" -v first="${first:-0}" -v last="$(wc -l <"$output")" '
    BEGIN { print "-- " name }
    (NR > first - 40 && NR <= first) || NR > last - 40 { print (NR > shown + 1 ? "...\n" : "") substr($0, 1, 1000); shown = NR }' "$output" >>"$failures"
  return 1
}

# each COMMAND...: runs every one, each a text of words, also after one has failed.
each() {
  local command code=0
  # shellcheck disable=SC2086
  for command in "$@"; do part "$command" $command || code=1; done
  return "$code"
}

on_postgres() { # VERSION
  local prefix=$cache/postgresql/$1
  say "PostgreSQL $1"
  if [ ! -e "$prefix/installed" ]; then
    rm -rf "$prefix"
    micromamba create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge "postgresql=$1" || return 1
    touch "$prefix/installed"
  fi
  LOCKKEEPER_POSTGRES=$prefix/bin run_tests tests 'adapters|databases' '^database/postgres::(contract::|postgres::(watch::|managed::|versions::|differences::|damage::|schemas::real_applications))'
}

short_course() { tests/real-products miniflux --phase={'failed migration','release exits','pages fail',upgrade,rollback,'upgrade again'}; }

run_group() {
  case $1 in
  lint) each tests/lint 'tests/windows types' ;;
  simulation)
    # The long group plays these seeds too.
    wants simulation-long || { build_simulation && LOCKKEEPER_SHORT_RUN=1 run_tests simulation simulation; }
    ;;
  simulation-long) build_simulation && each 'run_tests simulation simulation|simulation-long' 'run_tests tests simulation-long' ;;
  sites)
    each 'tests/sites --self-test' 'tests/sites --jobs 2 --fail 7 12 35 --succeed 27 53' 'tests/writers --engine postgres-15 --step upgrade-database prove' \
      'tests/failover primary-lost/mid-migration/proxy' short_course 'env LOCKKEEPER_TEST_FILES=2000 tests/existing-sites odd large-directories'
    ;;
  databases) each 'run_tests tests databases' tests/schemas ;;
  database-versions) each "${postgres_versions[@]/#/on_postgres }" tests/mysql 'run_tests tests database-versions ^tests/' tests/writers tests/replicas ;;
  failover) tests/failover --jobs $(($(nproc) * 3)) ;;
  agents) each 'run_tests tests agents' tests/mixed-builds ;;
  products) each 'run_tests tests products' 'tests/existing-sites alfresco-zip alfresco-playbook' ;;
  installing)
    # tests/packages takes the program that ships, which is built for old distributions.
    each 'env -u LOCKKEEPER_BIN tests/packages' tests/installing 'tests/installing guide' 'tests/installing update 0.'{1,4}.0 'tests/existing-sites earlier-0.3.0 earlier-0.4.0 earlier-0.5.0'
    ;;
  releases) tests/existing-sites deb rpm podman files guard asked untrusted removal rolling-nginx rolling-health changed workers ;;
  large-releases) tests/existing-sites large-deb large-in-place large-directories large-postgres large-mariadb ;;
  real-products) tests/real-products ;;
  windows) each 'tests/windows types' tests/windows 'tests/windows self-test' 'tests/windows products' ;;
  named)
    if cut -f5 "$work/tests.tests" | grep -F "$text" >/dev/null; then
      run_tests tests '.*' "$text"
    else
      build_simulation && run_tests simulation '.*' "$text"
    fi
    ;;
  *) run_tests tests "$1" ;;
  esac
}
