# Reads and sets entries. A record is a line `ENTRY PLACE VALUE`. No value appears in arguments or errors.
umask 077
# A forged journal could name a password, which would then be written to a volume.
for wanted in "$@"; do
  case $wanted in setting:*pass | setting:*auth) failed "$wanted is never carried" ;; esac
done
read_tables
backup=$directory/kubectl-stateful.earlier-configuration
saved=$directory/kubectl-stateful.saved-configuration

print_records() {
  for wanted in "$@"; do
    look_up "$running" "$wanted"
    place=volume
    if [ "$found" != absent ]; then locate_entry "$wanted" "$found"; fi
    printf '%s\n' "$wanted $place $found"
  done
}
# Replaces the file $1 by the text $2.
write_file() {
  { printf '%s\n' "$2" >"$1.new" && sync "$1.new" && mv "$1.new" "$1"; } || failed "cannot write $1"
}
quoted_words() (
  set -f
  for word in $1; do printf ' "%s"' "$(escaped "$word")"; done
)
# Gives the entry $1 the value $2 in memory. Fails if the server rejects it.
set_entry() {
  case "$1 $2" in
    user:*' absent' | user:*' deleted')
      request="ACL DELUSER ${1#*:}"
      others=$(cat "$state.deleted" 2>/dev/null) || others=
      {
        for other in $others; do [ "$other" = "$1" ] || echo "$other"; done
        if [ "$2" = deleted ]; then echo "$1"; fi
      } >"$state.deleted" ;;
    user:*) request="ACL SETUSER ${1#*:} reset$(quoted_words "$2")" ;;
    setting:*' "'*\")
      # A further pair of arguments could set `dir`, which lets its sender write files.
      inner=${2#\"} && inner=${inner%\"}
      case $inner in *\"*) return 1 ;; esac
      { [ -n "$config" ] && is_compared "${1#*:}"; } || return 1
      record_start
      request="$config SET ${1#*:} $2" ;;
    *) return 1 ;;
  esac
  case $(printf '%s\n' "$request" | cli) in OK | 0 | 1) ;; *) return 1 ;; esac
}
is_other_user() { case "$1 " in "user $stored_user "*) return 1 ;; esac; }
# Writes the user $1 with the rules $2 to the volume, if the server reads its users from there.
store_user() {
  stored_user=$1 file=${acl_file:-$own_file}
  is_on_volume "$file" || return 0
  # A server does not start with two declarations of a user.
  if has_entry "$declared" "user:$1"; then
    has_entry "$directives" "$file user $1" || return 0
  fi
  case $2 in
    absent | deleted) edit_config is_other_user ;;
    # The server could not parse this line again.
    *[\"\']*) ;;
    *) edit_config is_other_user "user $1 $2" ;;
  esac
}
is_other_setting() {
  resolve_alias "${1%%[[:space:]]*}"
  [ "$name" != "$stored_setting" ]
}
# Prints the directives for the setting $1 with the quoted value $2. Before Redis 7.0, a list must
# have no quotes, and each of its entries a line.
print_directive_lines() (
  set -f
  # shellcheck disable=SC2046,SC2183 # several words
  case $1 in
    save) echo 'save ""' && { [ "$2" = '""' ] || printf 'save %s %s\n' $(unquoted "$2"); } ;;
    client-output-buffer-limit) printf 'client-output-buffer-limit %s %s %s %s\n' $(unquoted "$2") ;;
    oom-score-adj-values) printf '%s\n' "$1 $(unquoted "$2")" ;;
    *) printf '%s\n' "$1 $2" ;;
  esac
)
# Writes the setting $1 with the value $2 to the configuration file, if that is on the volume.
store_setting() {
  stored_setting=$1 file=$own_file
  is_on_volume "$file" || return 0
  case $2 in
    absent) edit_config is_other_setting ;;
    *) edit_config is_other_setting "$(print_directive_lines "$1" "$2")" ;;
  esac
}
# Sets the entries in the arguments as in $records. Values from a volume go to this volume too.
apply_records() {
  for wanted in "$@"; do
    look_up "$records" "$wanted"
    [ "$found" != absent ] || failed "no value was received for $wanted"
    origin=${found%% *} new_value=${found#* }
    has_line "$running" "$wanted $new_value" || set_entry "$wanted" "$new_value" || failed "the server rejects the value of $wanted"
    case $origin:$wanted in
      memory:*) ;;
      volume:user:*) store_user "${wanted#*:}" "$new_value" ;;
      *:user:*) store_user "${wanted#*:}" absent ;;
      volume:*) store_setting "${wanted#*:}" "$new_value" ;;
      *) store_setting "${wanted#*:}" absent ;;
    esac
  done
}
