# Prints the entries for `Configurator::script`. Passwords appear only as the hashes of ACL LIST.
# $template_omits_login is `true` if the arguments in the pod template are known to have no replication login.
inspect_server "$(query_server)"
read_tables

# After an update of a ConfigMap or Secret, its earlier values look like changes in memory.
is_template_edited=
find_directive_files
for file in $directive_files; do
  if [ ! -w "$file" ] && is_edited "$file"; then is_template_edited=yes; fi
done

print_entry() {
  entry=${1%% *} value=${1#* } applies=now
  case $entry in
    setting:*)
      is_compared "${entry#*:}" || return 0
      if [ -z "$config" ] || is_fixed "${entry#*:}"; then applies=never; fi ;;
  esac
  locate_entry "$entry" "$value"
  if [ "$place$is_template_edited" = memoryyes ] && [ "$expected" != "$started" ]; then applies=never; fi
  printf '%s\t%s\t%s\t%s\tactive\t%s\n' "${entry%%:*}" "${entry#*:}" "$place" "$applies" "$value"
}
each_line print_entry "$running"

# These entries are only named: the original of a file is unknown, and no password may be saved on a volume.
print_lost() { printf '%s\t%s\tmemory\tnever\tactive\t-\n' "$1" "$2"; }
for file in $edited_files; do print_lost edits "${file##*/}"; done
# No command lists the scripts. https://redis.io/docs/latest/develop/programmability/eval-intro/#script-cache
case $server_info in *'cmdstat_script|load:calls='[1-9]* | *cmdstat_evalsha:calls=[1-9]*) print_lost cache script ;; esac
# Whether nothing in the pod has the value of the setting $1, whose alias is $2.
is_only_in_memory() {
  look_up "$running" "setting:$1"
  if [ "$found" = '""' ] || has_line "$started" "setting:$1 $found"; then return 1; fi
  credential=$(setting "$1") || return 1
  for credential_name in "$1" "$2"; do
    look_up "$declared" "setting:$credential_name"
    if [ "$(unquoted "$found")" = "$credential" ]; then return 1; fi
  done
  # A rewritten file may have had the setting from the start, and an entrypoint may add the options in a variable.
  if [ "$template_omits_login" = true ] && ! configured "$1" "$2" >/dev/null; then
    case $(env) in *"--$1"* | *"--$2"*) ;; *) return 0 ;; esac
  fi
  # The arguments are unknown, but their passwords come from variables.
  case =$password$newline$(env)$newline in *"=$credential$newline"*) return 1 ;; esac
  [ "$credential" != "$(env_or_file REDIS_MASTER_PASSWORD VALKEY_PRIMARY_PASSWORD)" ]
}
if [ -n "$are_settings_changed" ] && [ -z "${estimates_places-}" ]; then
  if is_only_in_memory masterauth primaryauth; then print_lost local masterauth; fi
  if is_only_in_memory masteruser primaryuser; then print_lost local masteruser; fi
fi

# A module is a program, which is never loaded on behalf of another member. Before 7.0 it has no path.
case $server_info in *module:name=*) ;; *) exit 0 ;; esac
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
