# Builds the test programs, sorts their tests into groups by tests/runner/groups.txt, and runs those of one group. Sourced by tests/run.
# shellcheck shell=bash disable=SC2154

# build_programs BUILD CARGO-ARGUMENT...: builds, and writes a line for each test to $work/BUILD.tests:
# group, PACKAGE/PROGRAM, the package's directory, the executable, the test.
build_programs() {
  local build=$1 name directory program
  shift
  cargo test --profile test "${features[@]}" "$@" --tests --no-run --message-format=json-render-diagnostics |
    jq -r 'select(.executable and .profile.test)
      | (.package_id | capture("[#/]lockkeeper-(?<name>[a-z]+)[@#]").name // "cli") as $package
      | [$package + "/" + (if .target.kind == ["lib"] then "lib" else .target.name end),
         (.manifest_path | rtrimstr("/Cargo.toml")), .executable] | @tsv' | sort >"$work/$build.programs" || return 1
  while IFS=$'\t' read -r name directory program; do
    "$program" --list --format terse | awk -v before="$name\t$directory\t$program\t" 'sub(/: test$/, "") {print before $0}' || return 1
  done <"$work/$build.programs" >"$work/$build.names"
  awk -F'\t' -v simulated="$([ "$build" = simulation ] && echo 1)" '
    NR == FNR { if (split($0, word, " ") == 2 && $0 !~ /^#/) { group[++lines] = word[1]; pattern[lines] = word[2] }; next }
    { for (line = 1; line < lines && ($1 "::" $4) !~ "^" pattern[line]; line++); used[line] = 1; print group[line] "\t" $0 }
    END {
      for (line = 1; line <= lines; line++)
        if (!used[line] && (pattern[line] ~ /^chaos/) == (simulated == 1)) {
          print "tests/runner/groups.txt: no test is left for " pattern[line] >"/dev/stderr"
          stale = 1
        }
      exit stale
    }' tests/runner/groups.txt "$work/$build.names" >"$work/$build.tests"
}

build_tests() {
  build_programs tests --workspace --exclude lockkeeper-chaos
  build_step_runner
  save_dependencies debug
}

build_simulation() {
  [ ! -s "$work/simulation.tests" ] || return 0
  restore_dependencies debug "$target/simulation/debug"
  build_programs simulation "${optimised[@]}" --package lockkeeper-chaos
}

# run_tests BUILD GROUP [PATTERN]: the tests of a group, or those of them whose PACKAGE/PROGRAM::TEST matches; program by program.
run_tests() {
  local found name directory program threads names code=0
  found=$(awk -F'\t' -v group="^($2)$" -v pattern="${3:-.}" '$1 ~ group && ($2 "::" $5) ~ pattern' "$work/$1.tests")
  [ -n "$found" ] || { echo "tests/run: no test matches ${3:-$2}"; return 1; }
  while IFS=$'\t' read -r name directory program; do
    mapfile -t names < <(awk -F'\t' -v name="$name" '$2 == name {print $5}' <<<"$found")
    # A bed keeps a processor busy with its load and its checks as long as it stands: more of them at once cost more in all.
    threads=$RUST_TEST_THREADS
    [[ $name != tests/@(beds|agents|kills|managed) ]] || threads=$(nproc)
    printf '\n     Running %s at %(%T)T\n' "$name"
    # Stable Rust prints each test's time only with RUSTC_BOOTSTRAP.
    (cd "$directory" && CARGO_MANIFEST_DIR=$directory RUST_TEST_THREADS=$threads RUSTC_BOOTSTRAP=1 \
      part "$name" "$program" -Z unstable-options --report-time --exact "${names[@]}" </dev/null) || code=1
  done < <(cut -f2-4 <<<"$found" | uniq)
  return "$code"
}
