# The groups of tests/run: which there are, which cover a change, and how each is run. Sourced.
# shellcheck shell=bash disable=SC2034,SC2154

declare -A about=(
  [lint]="rustfmt, clippy and ruff; the types of the Windows build"
  [unit]="all that starts no server: core, coordinator, agent, command line, rules of the repository"
  [raft]="groups of real Raft nodes on loopback, which have time limits"
  [adapters]="databases, balancers, services and files on real servers"
  [simulation]="a quarter of the simulation's seeds, and those that once failed"
  [end-to-end]="whole rollouts: Kinto, the stand-ins of Alfresco, Profisee, Prysm and UWM, MariaDB, a trial, a clone, the console, earlier releases' files"
  [sites]="five generated sites: do check and trial predict the rollout? Failed upgrades beside writing jobs"
  [patroni]="one upgrade under Patroni whose primary dies with the migration unreplicated"
  [keycloak]="a Keycloak cluster: a migration that breaks and is restored, then one that succeeds"
  [databases]="the adapters' scenarios once more: with each backup method and kind of administrator, and with real applications' schemas"
  [failover]="Patroni: switchover, loss of the primary and of a standby at every database step"
  [writers]="a failure at each step while jobs and a superuser try to write, on four database servers; needs micromamba"
  [agents]="real agents on loopback: certificates, windows, refusals, kills"
  [postgres-versions]="check, trial, restore, upgrade and planted damages on other major versions; needs micromamba"
  [galera]="three MariaDB Galera nodes: lockout on each, nodes that die and rejoin, what check refuses"
  [mysql]="the adapter on MySQL 8.4 and 8.0, and Keycloak on 8.4; needs micromamba"
  [managed]="check, trial, failed upgrade, rollback and upgrade on models of RDS, Aurora, Cloud SQL and Azure; needs micromamba"
  [kinto]="the other rollouts of Kinto, and upgrades by hand that the oracle must tell apart"
  [hold]="Keycloak and Kinto under load while HAProxy or nginx holds the requests"
  [demo]="the demo with every fault; recovery by hand; the boot guard"
  [mixed-builds]="agents replaced by those of a next version during a rollout"
  [clones]="copied hosts, and a rehearsal on them"
  [simulation-long]="all seeds, kills at every place, the search through states, planted bugs"
  [exhaustive]="the agent's journal cut at every byte; a thousand recorded rollouts replayed"
  [hosts]="what check must find, lockkeeper setup, a trial that is broken off"
  [schemas]="schemas of real applications through backup and restore"
  [products]="the profiles of Alfresco, Profisee, Prysm and UWM on their stand-ins, with mistakes that people make"
  [installing]="bare hosts with systemd: setup, the Ansible role, the guide's pages, updates from 0.1.0 and 0.3.0, the rollback of 0.3.0's upgrade"
  [releases]="discover, setup, upgrade and rollback on hosts with systemd: a deb, an rpm, a podman image, files in place, the boot guard, an application that is not trusted"
  [unattended]="releases that only look healthy, changes by hand, and automatic rollbacks of real Miniflux behind nginx and HAProxy, without a failed request"
  [existing-sites]="the same for Wagtail with uploads that nobody declared; rolling upgrades and reboots with a worker"
  [miniflux]="real Miniflux from discover to rollback, under a writing client"
  [large-releases]="trial, upgrade and rollback of releases with 200,000 files; databases of 2 GB under load"
  [real-products]="the same for fourteen products that are installed as their vendors document, two also with Docker Compose; prints a table row for each"
  [alfresco]="the Alfresco stand-in under Tomcat, as the zip guide and the playbooks install it"
  [samples]="the sample files of UWM, Prysm and Profisee on their stand-ins, with failed migrations; needs pwsh or micromamba"
  [windows]="an agent on Windows, under Wine"
  [packages]="the packages on Debian 11 and 12; with UBUNTU_MIRROR also on Ubuntu 18.04"
)
default_groups=(lint unit raft adapters simulation end-to-end sites patroni miniflux)
other_groups=(keycloak databases schemas products alfresco installing samples windows exhaustive failover packages releases existing-sites real-products unattended agents postgres-versions galera
  kinto demo mysql managed mixed-builds clones simulation-long hosts hold large-releases writers)
# For the default groups, without the build. Exceeding it fails nothing, since machines differ.
budget_minutes=30
# With the build, once the cache is filled.
usual_minutes=40
# These have no deadlines, and run beside the others.
calculating_groups=(lint unit simulation simulation-long exhaustive)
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
  unknown=$(grep -vEf <(awk '/^[^#]/ {print "^(" $1 ")"}' tests/runner/covers.txt) <<<"$paths" || true)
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

# each COMMAND...: runs every one, each a text of words, also after one has failed.
each() {
  local command code=0
  for command in "$@"; do $command || code=1; done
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

run_group() {
  case $1 in
  lint) each tests/lint 'tests/windows types' ;;
  simulation)
    # The long group plays these seeds too.
    wants simulation-long || { build_simulation && LOCKKEEPER_SHORT_RUN=1 run_tests simulation simulation; }
    ;;
  simulation-long) build_simulation && run_tests simulation 'simulation|simulation-long' ;;
  postgres-versions) each "${postgres_versions[@]/#/on_postgres }" ;;
  mysql) each tests/mysql 'run_tests tests mysql ^tests/' ;;
  installing) each tests/installing 'tests/installing guide' 'tests/installing update 0.1.0' 'tests/installing update 0.3.0' 'tests/existing-sites earlier' ;;
  windows) each 'tests/windows types' tests/windows 'tests/windows self-test' 'tests/windows products' ;;
  # With the program that ships, which is built for old distributions.
  packages) env -u LOCKKEEPER_BIN tests/packages ;;
  sites) each 'tests/sites --self-test' 'tests/sites --jobs 2 --fail 7 12 35 --succeed 27 53' 'tests/writers --engine postgres-15 mariadb --step upgrade-database prove' ;;
  releases) tests/existing-sites deb rpm podman files guard odd asked untrusted removal ;;
  unattended) tests/existing-sites changed miniflux-nginx miniflux-haproxy ;;
  alfresco) tests/existing-sites alfresco-zip alfresco-playbook ;;
  existing-sites) tests/existing-sites rolling-nginx rolling-health held-haproxy held-nginx wagtail ;;
  large-releases) tests/existing-sites large-deb large-in-place large-directories large-postgres large-mariadb ;;
  miniflux) tests/real-products miniflux ;;
  real-products) tests/real-products ;;
  mixed-builds | schemas | writers) "tests/$1" ;;
  patroni) tests/failover primary-lost/mid-migration/proxy ;;
  failover) tests/failover --jobs $(($(nproc) * 3)) ;;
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
