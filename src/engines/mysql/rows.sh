# Counts rows for `RowCounter`, which describes the arguments and the output.
mode=$1
max_tables=2000 wait_seconds=5 statement_seconds=5 total_seconds=10

log_in 'SELECT VERSION()' || failed "$reply"
version=$(printf '%s\n' "$reply" | tail -n 1)
case $version in *MariaDB* | 5.* | 8.0.[0-9] | 8.0.[0-9][!0-9]* | 8.0.1[0-9]* | 8.0.2[0-5]*) source=MASTER ;; *) source=SOURCE ;; esac
case $version in *MariaDB* | 5.* | 8.[01].*) binlog_status='SHOW MASTER STATUS' ;; *) binlog_status='SHOW BINARY LOG STATUS' ;; esac
session="SET SESSION sql_mode = '', sql_select_limit = 1000000, sql_big_selects = ON, lock_wait_timeout = 1, autocommit = ON;"
case $version in
*MariaDB*) limits="SET SESSION max_statement_time = $statement_seconds;" ;;
# MySQL would answer with estimates from a cache that lasts a day, and write to that cache.
*) limits="SET SESSION max_execution_time = ${statement_seconds}000 /*!80003 , information_schema_stats_expiry = 0 */;" ;;
esac
ask() { { printf '%s\n' "$session" && cat; } | run_client --skip-column-names --default-character-set=utf8mb4 "$@"; }

# Prints the statements that count up to $2 rows of the table $1. With `estimate`, a larger table also gets the estimate of the server.
count_statements() {
  database="X'${1%.*}'" table="X'${1#*.}'" estimate=
  if [ "$mode" = estimate ]; then
    estimate=", IF(COUNT(*) < $2, NULL, (SELECT MAX(TABLE_ROWS) FROM information_schema.TABLES
      WHERE TABLE_SCHEMA = _utf8 $database AND TABLE_NAME = _utf8 $table))"
  fi
  printf '%s\n' "SET @error = 0, @count = IF(UNIX_TIMESTAMP() > @deadline, 'DO 0', CONCAT(\"SELECT 'rows', '$1', COUNT(*)$estimate
      FROM (SELECT 1 FROM \`\", REPLACE(_utf8mb4 $database, '\`', '\`\`'), '\`.\`', REPLACE(_utf8mb4 $table, '\`', '\`\`'), '\` LIMIT $2) AS counted'));
    PREPARE count_rows FROM @count; GET DIAGNOSTICS CONDITION 1 @error = MYSQL_ERRNO;
    SELECT 'absent', '$1' FROM DUAL WHERE @error IN (1049, 1146); EXECUTE count_rows;"
}

if [ "$mode" = estimate ]; then
  system="('mysql', 'sys', 'information_schema', 'performance_schema')"
  of_users="information_schema.TABLES WHERE TABLE_SCHEMA NOT IN $system"
  number=$(printf '%s\n' "$limits SELECT COUNT(*) FROM (SELECT TABLE_NAME FROM $of_users LIMIT $((max_tables + 1))) AS listed;" | ask) || exit
  if [ "$number" -le "$max_tables" ]; then
    # Other engines ask another server, or have no lasting rows. The first use of a MEMORY table after a start even writes to the binary log.
    which=all listing="SELECT CONCAT(HEX(TABLE_SCHEMA), '.', HEX(TABLE_NAME)) FROM $of_users AND TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED')
      AND UPPER(ENGINE) IN ('INNODB', 'MYISAM', 'ARIA', 'ROCKSDB', 'ARCHIVE', 'CSV') ORDER BY 1"
  else
    # These statistics need no open table. They have a row for each partition.
    which=largest listing="SELECT CONCAT(HEX(database_name), '.', HEX(SUBSTRING_INDEX(SUBSTRING_INDEX(table_name, '#P#', 1), '#p#', 1)))
      FROM mysql.innodb_table_stats WHERE database_name NOT IN $system GROUP BY 1 ORDER BY SUM(n_rows) DESC, 1 LIMIT $max_tables"
  fi
  tables=$(printf '%s\n' "$limits $listing;" | ask) || exit
  row_limit=$2 position=
  # shellcheck disable=SC2086 # one word for each table
  set -- $tables
  echo "tables $# $which"
else
  row_limit='' position=$2
  shift 2
fi

# A member of a group has no position in the binary log of its primary.
case $position in
'') await= ;;
*[!A-Za-z0-9_.:,\ -]*) await="SELECT 'behind';" ;;
*' '*) await="SELECT 'behind' FROM DUAL WHERE IFNULL(${source}_POS_WAIT('${position% *}', '${position#* }', $wait_seconds), -1) < 0;" ;;
*) await="SELECT 'behind' FROM DUAL WHERE WAIT_FOR_EXECUTED_GTID_SET('$position', $wait_seconds) <> 0;" ;;
esac
# One table that is locked or too slow must not hide the others.
{
  printf '%s\n' "$await $limits SET @deadline = UNIX_TIMESTAMP() + $total_seconds;"
  for word; do count_statements "${word%:*}" "${row_limit:-${word#*:}}"; done
} | ask --force 2>/dev/null

end=
if [ "${version#*MariaDB}" = "$version" ]; then
  end=$(printf '%s\n' "SELECT REPLACE(@@GLOBAL.gtid_executed, CHAR(10 USING utf8mb4), '') FROM DUAL WHERE @@GLOBAL.gtid_mode = 'ON';" | ask) || exit
fi
if [ -z "$end" ]; then
  end=$(printf '%s\n' "$binlog_status;" | ask) || exit
  end=$(printf '%s\n' "$end" | { read -r file offset _ && echo "$file $offset"; })
fi
printf '%s\n' "position $end" end
