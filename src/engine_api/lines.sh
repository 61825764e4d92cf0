# Hardened images have a shell, but no grep, sed or awk.
# Prints the rest of each line of the standard input that begins with $1.
values_of() {
  while IFS= read -r line || [ -n "$line" ]; do
    case $line in "$1"*) printf '%s\n' "${line#"$1"}" ;; esac
  done
}
# Prints each line of the standard input that follows the line $1.
values_after() {
  previous=
  while read -r line; do
    if [ "$previous" = "$1" ]; then printf '%s\n' "$line"; fi
    previous=$line
  done
}
# Prints the lines of the standard input that match the pattern $1.
# shellcheck disable=SC2254 # a pattern
lines_like() { while IFS= read -r line || [ -n "$line" ]; do case $line in $1) printf '%s\n' "$line" ;; esac done; }
# Prints the text $1 with a backslash before each double quote and backslash.
escaped() {
  rest=$1
  while [ -n "$rest" ]; do
    first=${rest%"${rest#?}"} rest=${rest#?}
    case $first in \\ | \") printf '\\%s' "$first" ;; *) printf %s "$first" ;; esac
  done
}
# Drops lines that do not match the expression $1, if that is possible: a shell reads a long text slowly.
shorten() { if command -v grep >/dev/null; then grep -aE "$1" || [ $? = 1 ]; else cat; fi; }
