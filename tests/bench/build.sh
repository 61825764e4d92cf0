# shellcheck shell=bash
# Builds the plugin and its baseline for a benchmark. Sourced; needs ROOT.

PROFILE=${PROFILE-release}
# The last commit before the safety checks were revised, and before a database could have several StatefulSets.
BASELINE=${BASELINE-49a996f}

# Builds the plugin in a directory, and prints the path of the executable.
build() {
  cargo build --manifest-path "$1/Cargo.toml" --locked --profile "$PROFILE" --bin kubectl-stateful --message-format=json |
    jq -r '.executable | values'
}

# Prints the path of the baseline's executable, which is built once. Call it before `build`: both may use one target directory.
build_baseline() {
  local source baseline=${XDG_CACHE_HOME:-$HOME/.cache}/kubectl-stateful/kubectl-stateful-$BASELINE-$PROFILE
  if [ ! -e "$baseline" ]; then
    source=$(mktemp -d)
    git -C "$ROOT" archive "$BASELINE" | tar -x -C "$source" && install -D "$(build "$source")" "$baseline"
    rm -rf "$source"
  fi
  [ -e "$baseline" ] && echo "$baseline"
}
