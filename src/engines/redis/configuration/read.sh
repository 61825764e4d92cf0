# Prints the entries for `Configurator::script`. Passwords appear only as the hashes of ACL LIST.
inspect_server "$(query_server)"
read_tables

# After an update of a ConfigMap or Secret, its earlier values look like changes in memory.
is_template_edited=
for file in $(directive_files); do
  if [ ! -w "$file" ] && is_edited "$file"; then is_template_edited=yes; fi
done

printf '%s\n' "$running" | while read -r entry value; do
  applies=now
  case $entry in
    '') continue ;;
    setting:*)
      is_compared "${entry#*:}" || continue
      if [ -z "$config" ] || is_fixed "${entry#*:}"; then applies=never; fi ;;
  esac
  locate_entry "$entry" "$value"
  if [ "$place$is_template_edited" = memoryyes ] && [ "$expected" = "$filed" ]; then applies=never; fi
  printf '%s\t%s\t%s\t%s\tactive\t%s\n' "${entry%%:*}" "${entry#*:}" "$place" "$applies" "$value"
done || exit

# A module is a program, which is never loaded on behalf of another member. Before 7.0 it has no path.
cli MODULE LIST </dev/null | while read -r line; do
  case ${field-} in
    name) module=$line ;;
    ver) version=$line ;;
    path)
      place=template
      if has_entry "$on_volume" "module:$line"; then
        place=volume
      elif ! has_entry "$declared" "module:$line" && may_have_run 'module|load' 'module|loadex'; then
        place=memory
      fi
      printf 'setting\tmodule:%s\t%s\tnever\tactive\t%s\n' "$module" "$place" "$version" ;;
  esac
  field=$line
done
