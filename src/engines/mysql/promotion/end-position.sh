# Returns the file and the offset at which the binary log ends.
status=$(sql "$binlog_status;")
# shellcheck disable=SC2086 # its columns
set -- $status
file=$1 offset=$2
ok "$file $offset"
