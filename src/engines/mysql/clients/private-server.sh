# Starts the server of a stopped member until the script ends, without a network and without passwords.
# Its changes stay out of the binary log, so that a replica gets no errant transaction.
program=$(command -v mariadbd || command -v mysqld) || failed "no mariadbd or mysqld found"
for data in /bitnami/*/data /var/lib/mysql /var/lib/mysql/* ''; do
  if [ -e "$data/ibdata1" ]; then break; fi
done
[ -n "$data" ] || failed "no data directory in /var/lib/mysql or /bitnami"
private=$(mktemp -d /dev/shm/server.XXXXXX) || exit
# The arguments of the container may name the relay log, so the state of replication must stay unread.
case $("$program" --version 2>&1) in
  *MariaDB*) options="--master-info-file=$private/master.info --relay-log-info-file=$private/relay.info" ;;
  *) options='--loose-mysqlx=OFF --loose-persisted-globals-load=OFF --loose-group-replication-start-on-boot=OFF' ;;
esac
if [ "$(id -u)" = 0 ]; then
  owner=$(stat -c %u "$data/ibdata1")
  chown "$owner" "$private"
  options="$options --user=$owner"
fi
# shellcheck disable=SC2086 # several words
"$program" $options --datadir="$data" --socket="$private/socket" --pid-file="$private/pid" --log-error="$private/log.err" --tmpdir="$private" \
  --skip-networking --skip-grant-tables --skip-log-bin --loose-skip-slave-start --loose-skip-replica-start --loose-wsrep-provider=none \
  --loose-wsrep-on=OFF --read-only=OFF --loose-super-read-only=OFF >"$private/output" 2>&1 &
server=$!
trap 'kill "$server" 2>/dev/null; wait' EXIT
client_options="--protocol=socket --socket=$private/socket" waited=0
until try_login 'DO 0'; do
  if ! kill -0 "$server" 2>/dev/null || [ "$waited" -ge 600 ]; then failed "the server has not started: $(tail -n 8 "$private/output" "$private/log.err")"; fi
  waited=$((waited + 1))
  sleep 1
done
