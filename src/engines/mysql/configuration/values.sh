# Reads and sets variables. A record is one word: NAME,STATE,RUNNING,PERSISTED. A value is NULL, a number, or x and a text in
# hexadecimal; PERSISTED may be "none".
umask 077
datadir=$(sql 'SELECT @@datadir;')
earlier_file=$datadir/.kubectl-stateful-earlier-variables
saved_file=$datadir/.kubectl-stateful-saved-variables

# Sets $names to the variables of the given entries.
take_names() {
  names=
  for entry in "$@"; do
    case ${entry#variable:} in *[!a-z0-9_.]*) failed "$entry is no variable" ;; esac
    names="$names ${entry#variable:}"
  done
  # A character set resets the collation, which comes after it in the order of the records.
  case "$names " in *' character_set_server '*) names="$names collation_server" ;; esac
}
# Prints the records of $names. The tables cut long values, and show neither types nor NULL, so each variable is selected.
get_records() {
  wanted=$(printf %s "$names" | tr ' \n' ',,')
  queries=$(sql "$plain_session SELECT REPLACE(CONCAT('SELECT CONCAT_WS('','', ''', name, ''', ''', state, ''',
      COALESCE(IF(CHARSET(?) = ''binary'', ?, CONCAT(''x'', HEX(?))), ''NULL''), ',
      CASE WHEN persisted IS NULL THEN '''none'''
        WHEN persisted REGEXP '^-?[0-9.]+\$' THEN CONCAT('IF(CHARSET(?) = ''binary'', ''', persisted, ''', ''x', HEX(persisted), ''')')
        ELSE CONCAT('''x', HEX(persisted), '''') END, ');'), '?', CONCAT('@@GLOBAL.', name))
    FROM $variables WHERE FIND_IN_SET(name, '$wanted') ORDER BY name;") || exit
  sql "$plain_session $queries"
}
# Prints the value $1 for SQL. It may come from a compromised member.
as_literal() {
  case $1 in
    NULL | none) printf %s "$1" ;;
    x*[!0-9A-F]*) failed "a variable has an invalid value" ;;
    x*) printf %s "_utf8mb4 X'${1#x}'" ;;
    '' | *[!0-9.e-]*) failed "a variable has an invalid value" ;;
    *) printf %s "$1" ;;
  esac
}
# Sets $name, $state, $running and $persisted from the record $1.
split_record() {
  name=${1%%,*} rest=${1#*,}
  case $name in '' | *[!a-z0-9_.]*) failed "a variable has an invalid name" ;; esac
  state=${rest%%,*} rest=${rest#*,}
  running=$(as_literal "${rest%,*}") || exit
  persisted=$(as_literal "${rest#*,}") || exit
}
# Runs the statement $1, and keeps only the number of its error in $error: the message would quote the value.
try_sql() {
  error=$(printf '%s\n' "$1;" | run_client --binary-mode 2>&1) && return 0
  error=${error#*ERROR }
  error=${error%% *}
  case $error in 2[0-9][0-9][0-9]) again "the connection to the server was lost" ;; esac
  return 1
}
read_only_error=1238
# Sets the running value of the split record, unless it is that already.
set_running() {
  is_equal=$(sql "SELECT HEX(CONCAT(@@GLOBAL.$name)) <=> HEX(CONCAT($running));") || exit
  if [ "$is_equal" = 1 ] || try_sql "SET GLOBAL $name = $running"; then return 0; fi
  [ "$error" = "$read_only_error" ]
}
set_persisted() {
  if [ "$set_global" != 'SET PERSIST' ]; then return 0; fi
  if [ "$persisted" = none ]; then try_sql "RESET PERSIST IF EXISTS \`$name\`"; else try_sql "SET PERSIST_ONLY $name = $persisted"; fi
}
# Gives the variable of the split record its values. The last statement decides between the states memory and pending.
set_both() {
  case $state in
    volume)
      if try_sql "$set_global $name = $running"; then return 0; fi
      [ "$error" = "$read_only_error" ] && try_sql "SET PERSIST_ONLY $name = $running" && delayed="$delayed $name" ;;
    pending) set_running && set_persisted ;;
    memory) set_persisted && try_sql "SET GLOBAL $name = $running" ;;
    *) set_persisted && set_running ;;
  esac
}
# Calls the function $setter for each of $records. Sets $rejected and $delayed to the names of those that are not in effect.
set_records() {
  setter=$1 records=$2

  # One variable may limit another, such as innodb_io_capacity_max, so all are set twice.
  for _ in 1 2; do
    rejected='' delayed=''
    for record in $records; do
      split_record "$record"
      "$setter" || rejected="$rejected $name (error $error)"
    done
  done
}
# Reads the records of `export.sh` as $received. They must be among $names.
receive_records() {
  receive
  require_received 'A-Za-z0-9_., -'
  for record in $received; do
    split_record "$record"
    case "$names " in *" $name "*) ;; *) failed "the primary has sent a variable that the plan does not name" ;; esac
  done
}
# Replaces the file $1 with the text $2.
write_file() {
  printf '%s\n' "$2" >"$1.new"
  chown "$(stat -c %u:%g "$datadir/mysql")" "$1.new" 2>/dev/null || true # only root may, and has to
  mv "$1.new" "$1"
}
