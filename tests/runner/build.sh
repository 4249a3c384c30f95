# How the tests are built: one set of features, and compiled dependencies from the cache. Sourced at the top of the repository.
# shellcheck shell=bash

[ ! -d "$HOME/.cargo/bin" ] || PATH=$HOME/.cargo/bin:$PATH
command -v cargo >/dev/null || { echo "Rust is missing; this project needs 1.100 or newer (rustup)" >&2; exit 1; }
cache=$(tests/runner/cache-directory)
target=$(cargo metadata --format-version 1 --no-deps | sed 's/.*"target_directory":"\([^"]*\)".*/\1/')

# Beside any package these give the features of the whole workspace: see tests/runner/features/Cargo.toml. They include the planted
# bugs of the simulation, which nothing else can ask for.
# shellcheck disable=SC2034
features=(--package lockkeeper-features --features lockkeeper-features/plant)

# What builds the simulation, beside --profile test.
# shellcheck disable=SC2034
optimised=(--config .cargo/simulation.toml --target-dir "$target/simulation")

# restore_dependencies NAME [DIRECTORY]: fills a profile's build directory (default: target/NAME) from the cache, unless it is
# there; its last name must be the profile's. Cargo decides as always what is still good. Our own crates are never cached, so no clone runs another one's code.
restore_dependencies() {
  local from=$cache/dependencies/$1 to=${2:-$target/$1}
  [ ! -e "$to/build" ] && [ -d "$from" ] || return 0
  mkdir -p "${to%/*}"
  rm -rf "$to" "$to.part"
  flock --shared "$cache/dependencies.lock" cp -a --reflink=auto "$from" "$to.part"
  mv "$to.part" "$to"
}

# What cargo made in a profile's build directory for other crates than ours. Each build of a crate is in build/NAME/HASH.
dependency_files() (
  cd "$1"
  find build -mindepth 2 -maxdepth 2 ! -path 'build/lockkeeper*' | sort
)

# save_dependencies NAME [DIRECTORY]: after a build that succeeded. The cache gets the whole new state or keeps the old one.
save_dependencies() (
  local to=$cache/dependencies/$1 from=${2:-$target/$1} files
  files=$(dependency_files "$from")
  exec 9>"$cache/dependencies.lock"
  # A later build saves them if another is at work now.
  flock --nonblock 9 && flock --nonblock "$from/.cargo-build-lock" true || return 0
  # Nothing is new.
  [ ! -d "$to" ] || [ -n "$(comm -23 <(echo "$files") <(dependency_files "$to"))" ] || return 0
  rm -rf "$to.part"
  mkdir -p "$to.part"
  # Cargo's own lock: another build may be writing there.
  (cd "$from" && flock .cargo-build-lock xargs cp -a --reflink=auto --parents -t "$to.part" <<<"$files")
  rm -rf "$to"
  mv "$to.part" "$to"
)

# Builds the program that end-to-end tests run, with whatever else is named, and tells the tests where it is.
build_program() {
  restore_dependencies debug
  cargo build --profile test "${features[@]}" --package lockkeeper --bin lockkeeper "$@"
  export LOCKKEEPER_BIN=$target/debug/lockkeeper
}

# Builds the program under which the tests of the adapters run commands.
build_step_runner() {
  cargo build --profile test "${features[@]}" --package lockkeeper-adapters --example step-runner
}
