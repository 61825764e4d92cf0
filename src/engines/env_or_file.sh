# Prints the value of the first variable that is set, or the content of its _FILE.
env_or_file() {
  for name in "$@"; do
    eval "value=\${$name-} file=\${${name}_FILE-}"
    # shellcheck disable=SC2154 # assigned by eval
    if [ -z "$value" ] && [ -r "$file" ]; then value=$(cat "$file"); fi
    if [ -n "$value" ]; then printf %s "$value"; return; fi
  done
}
