# shellcheck shell=bash
# Traffic of pgbench, sysbench and redis-benchmark. A round opens a new connection, creates some tables, rows or keys, and deletes older ones.
# The first argument is the kind of server, and ROUTE is its host. The oracle has no checksums of this data.
set -euo pipefail
ADMIN_PASSWORD=${ADMIN_PASSWORD-not-a-secret} USER_PASSWORD=not-a-secret-of-traffic
table=t${EPOCHREALTIME/./}

postgres() {
  export PGHOST=$ROUTE PGDATABASE=postgres PGCONNECT_TIMEOUT=3
  if [ ! -e /tmp/prepared ]; then
    PGUSER=${PGUSER-postgres} PGPASSWORD=$ADMIN_PASSWORD psql -Xq -v ON_ERROR_STOP=1 <<SQL
SELECT 'CREATE ROLE traffic LOGIN PASSWORD ''$USER_PASSWORD''' WHERE to_regrole('traffic') IS NULL \gexec
CREATE SCHEMA IF NOT EXISTS traffic AUTHORIZATION traffic;
SQL
    touch /tmp/prepared
  fi
  export PGUSER=traffic PGPASSWORD=$USER_PASSWORD
  psql -Xq -v ON_ERROR_STOP=1 <<SQL
CREATE TABLE $table (n int);
SELECT 'DROP TABLE ' || tablename FROM pg_tables WHERE schemaname = 'traffic' ORDER BY tablename DESC OFFSET $((1 + RANDOM % 4)) \gexec
SQL
  pgbench --no-vacuum --client 2 --transactions 3 --rate 20 --file - <<SQL
\set n random(1, 5)
DELETE FROM $table WHERE n = :n;
INSERT INTO $table VALUES (:n), (:n + 1);
SQL
}

mysql() {
  # MySQL signs its own certificate.
  export MARIADB_TLS_DISABLE_PEER_VERIFICATION=1
  local client=(mariadb --skip-ssl-verify-server-cert --connect-timeout=3 -BN -h "$ROUTE") old
  local bench=(sysbench oltp_write_only --mysql-host="$ROUTE" --mysql-user=traffic --mysql-password="$USER_PASSWORD" --mysql-db=traffic
    --table-size=100 --db-ps-mode=disable --verbosity=1)
  if [ ! -e /tmp/prepared ]; then
    MYSQL_PWD=$ADMIN_PASSWORD "${client[@]}" -u root -e "DROP DATABASE IF EXISTS traffic; CREATE DATABASE traffic;
      CREATE USER IF NOT EXISTS traffic IDENTIFIED BY '$USER_PASSWORD'; GRANT ALL ON traffic.* TO traffic"
    "${bench[@]}" prepare
    touch /tmp/prepared
  fi
  export MYSQL_PWD=$USER_PASSWORD
  old=$("${client[@]}" -u traffic -e "CREATE TABLE $table (n INT PRIMARY KEY); SELECT table_name FROM information_schema.tables
    WHERE table_schema = 'traffic' AND table_name LIKE 't%' ORDER BY 1 DESC LIMIT 9 OFFSET $((1 + RANDOM % 4))" traffic | paste -sd ,)
  if [ -n "$old" ]; then "${client[@]}" -u traffic -e "DROP TABLE $old" traffic; fi
  "${bench[@]}" --threads=2 --events=4 --time=0 run
}

# More keys come than go, so that no two rounds end with the same number.
redis() {
  export REDISCLI_AUTH=$ADMIN_PASSWORD
  local bench=(redis-benchmark -h "$ROUTE" -a "$ADMIN_PASSWORD" -q -c 2 -n 10 -r 100000000)
  "${bench[@]}" SET traffic:lasting:__rand_int__ value
  "${bench[@]}" SET traffic:expiring:__rand_int__ value EX 5
  redis-cli -e -h "$ROUTE" KEYS 'traffic:lasting:*' | shuf -n 8 | xargs redis-cli -e -h "$ROUTE" DEL
}

sentinel() {
  ROUTE=$(REDISCLI_AUTH=$ADMIN_PASSWORD redis-cli -h "$ROUTE" -p 26379 SENTINEL GET-MASTER-ADDR-BY-NAME mymaster | sed -n 1p)
  redis
}

redis_cluster() {
  redis-benchmark -h "$ROUTE" --cluster -q -c 3 -n 12 -r 1000 SET 'traffic:{tag}:__rand_int__' value
  redis-benchmark -h "$ROUTE" --cluster -q -c 3 -n 12 -r 1000 DEL 'traffic:{tag}:__rand_int__'
}

"$1"
