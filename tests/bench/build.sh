# shellcheck shell=bash
# Builds the plugin for a benchmark. Sourced; needs ROOT.

PROFILE=${PROFILE-release}

# Prints the path of the executable.
build() {
  cargo build --manifest-path "$ROOT/Cargo.toml" --locked --profile "$PROFILE" --bin kubectl-stateful --message-format=json |
    jq -r '.executable | values'
}
