#!/bin/sh
# A client that records the password that the real one would use, and fails.
case ${0##*/} in
  clickhouse-client) echo "${CLICKHOUSE_PASSWORD-}" ;;
  curl) cat ;;
  etcdctl) echo "${ETCDCTL_PASSWORD-}" ;;
  mariadb) echo "${MYSQL_PWD-}" ;;
  mongosh) echo "${CLIENT_PASSWORD-}" ;;
  psql) echo "${PGPASSWORD-}" ;;
  redis-cli) echo "${REDISCLI_AUTH-}" ;;
esac >>"$RECORD"
exit 1
