# Commits an empty transaction for each GTID of the server $origin from $first to $last.
# https://dev.mysql.com/doc/refman/8.4/en/replication-gtids-failover.html
origin=$1 first=$2 last=$3

number=$first statements=
while [ "$number" -le "$last" ]; do
  statements="$statements SET gtid_next = '$origin:$number'; BEGIN; COMMIT;"
  number=$((number + 1))
done
sql "$statements"
echo "$origin:$first-$last is recorded"
