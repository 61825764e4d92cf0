# Runs in a helper pod, and only reads. Fails unless $dir has the data of a replica whose relay log comes from files that the
# primary still has. $input_file has the output of `list-logs.sh` from that primary.
input_file=$1 dir=${2%/}

wait_for_input "$input_file"
known=" $(tr -cd '0-9a-z ' <"$input_file") "
if [ ! -d "$dir/mysql" ]; then failed "the old volume has no database in $dir"; fi

# The first event of a file is its own. Only a relay log has that of another file after it, and a promotion deletes that log.
is_replica=
for file in "$dir"/*.[0-9][0-9][0-9][0-9][0-9][0-9]*; do
  offset=4
  for _ in 1 2 3 4 5 6; do
    read_event "$file" "$offset" || break
    if [ "$offset" = 4 ]; then
      [ -n "$file_id" ] || break
    elif [ -n "$file_id" ]; then
      case $known in *" $file_id "*) ;; *) failed "the old data has followed a binary log that the primary does not have" ;; esac
      is_replica=yes
    fi
    offset=$((offset + event_length))
  done
done
if [ -z "$is_replica" ]; then failed "the old data has no relay log, and may be that of a primary"; fi
# MariaDB starts as a primary without the file that names its source.
set -- "$dir"/master*.info
if [ -e "$dir/mysql/gtid_slave_pos.frm" ] && [ ! -e "$1" ]; then failed "the old data names no source, and would start as a primary"; fi
report "the primary has the binary log that it has followed"
