# Prints the line `# NAME` and the output of a command. If it fails, it prints only the command's stderr.
print_section() {
  section_name=$1
  shift
  output=$("$@" </dev/null) && printf '# %s\n%s\n' "$section_name" "$output"
}
# Prints the value of a flag (--NAME=VALUE) of the processes in this container.
flag() {
  cat /proc/[0-9]*/cmdline 2>/dev/null | tr '\0' '\n' | sed -n "s/^--*$1=//p" | head -n 1
}
