# Runs in the container of a server that does not respond, and changes nothing. Prints a line `GTID
# BYTES` for each transaction of its binary log after $received_offset in $received_file, then `end`.
# A GTID is `-` if it is not known. The position is one of the server $source_uuid. A helper pod sets
# $given_dir to the data directory.
# The official image has no mysqlbinlog, so this script reads the headers of the events itself:
# https://dev.mysql.com/doc/dev/mysql-server/latest/page_protocol_replication_binlog_event.html
source_uuid=$1 received_file=$2 received_offset=$3 dir=${given_dir:-/var/lib/mysql}

set -eu
for process in /proc/[0-9]*; do
  cmdline=$(tr '\0' '\n' 2>/dev/null <"$process/cmdline") || continue
  case "${cmdline%%
*}" in
    mysqld | */mysqld)
      datadir_flag=$(printf '%s\n' "$cmdline" | values_of --datadir=)
      dir=${datadir_flag:-$dir}
      ;;
  esac
done
cd "$dir"
own_uuid=$(values_of server-uuid= <auto.cnf)
[ "$own_uuid" = "$source_uuid" ] || failed "the candidate has last replicated from another server"

# The size of the transaction whose line is not complete yet.
transaction_bytes=
end_transaction() {
  if [ -n "$transaction_bytes" ]; then echo " $transaction_bytes"; fi
  transaction_bytes=
}
# Prints the transactions in the file $1 from the offset $2 on. The positional parameters then are
# the bytes at $offset: one call of od reads many small events.
print_transactions() {
  file=$1 offset=$2
  size=$(stat -Lc %s "$file")
  case $(od -An -tx1 -N 1 "$file") in *fd) failed "its binary log is encrypted" ;; esac
  [ "$offset" -le "$size" ] || failed "${file##*/} ends before the position of the candidate"
  set --
  while [ $((offset + 19)) -le "$size" ]; do
    # shellcheck disable=SC2046 # several words
    if [ $# -lt 44 ]; then set -- $(od -An -v -tu1 -j "$offset" -N 4096 "$file"); fi
    length=$((${10} | ${11} << 8 | ${12} << 16 | ${13} << 24))
    # Each event names the offset of the next one, which proves that these bytes are a header.
    if [ "$length" -lt 19 ] || [ $((${14} | ${15} << 8 | ${16} << 16 | ${17} << 24)) != $(((offset + length) % 4294967296)) ]; then
      failed "${file##*/} has no event at offset $offset"
    fi
    offset=$((offset + length))
    # The server has stopped while it wrote this event.
    [ "$offset" -le "$size" ] || break

    case $5 in
      # Stop, Rotate, Format_desc and Previous_gtids belong to no transaction.
      3 | 4 | 15 | 35) end_transaction ;;
      # Gtid: after the header and one byte of flags, the UUID and the number.
      33)
        end_transaction
        printf '%02x%02x%02x%02x-%02x%02x-%02x%02x-%02x%02x-%02x%02x%02x%02x%02x%02x:%s' "${21}" "${22}" "${23}" "${24}" "${25}" "${26}" \
          "${27}" "${28}" "${29}" "${30}" "${31}" "${32}" "${33}" "${34}" "${35}" "${36}" \
          $((${37} | ${38} << 8 | ${39} << 16 | ${40} << 24 | ${41} << 32 | ${42} << 40 | ${43} << 48 | ${44} << 56))
        transaction_bytes=$length ;;
      # Anonymous_Gtid, and Gtid with a tag.
      34 | 42)
        end_transaction
        printf -- -
        transaction_bytes=$length ;;
      *)
        # The candidate discards a transaction of which it has only the beginning.
        if [ -z "$transaction_bytes" ]; then printf -- -; fi
        transaction_bytes=$((${transaction_bytes:-0} + length)) ;;
    esac
    if [ "$length" -lt $# ]; then shift "$length"; else set --; fi
  done
  end_transaction
}

index=$(cat "${received_file%.*}.index")
is_reached=
# File names have no blanks: the server builds them from one word and a number.
for listed in $index; do
  if [ -n "$is_reached" ]; then
    print_transactions "$listed" 4
  elif [ "${listed##*/}" = "$received_file" ]; then
    is_reached=yes
    print_transactions "$listed" "$received_offset"
  fi
done
[ -n "$is_reached" ] || failed "its binary log no longer has $received_file, the position of the candidate"
echo end
