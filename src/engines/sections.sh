# Prints the line `# NAME` and the output of a command. If it fails, it prints only the command's stderr.
print_section() {
  section_name=$1
  shift
  output=$("$@" </dev/null) && printf '# %s\n%s\n' "$section_name" "$output"
}
# Prints the arguments of the processes in this container, one in each line.
arguments() { cat /proc/[0-9]*/cmdline 2>/dev/null | tr '\0' '\n'; }
# Prints the value of the first flag --NAME=VALUE or -NAME=VALUE among them.
flag() {
  arguments | while IFS= read -r argument; do
    case $argument in "--$1="* | "-$1="*) printf '%s\n' "${argument#*=}" && break ;; esac
  done
}
