# Returns the credentials that `save-credentials.sh` saved. Without any: the replication user in the environment, or else that of this client.
file=$(credentials_file)
if [ -e "$file" ]; then
  saved=$(cat "$file")
  ok "$saved"
fi
hex() { printf %s "$1" | od -An -v -tx1 | tr -d ' \n'; }
account=$(env_or_file MARIADB_REPLICATION_USER MYSQL_REPLICATION_USER)
secret=$(env_or_file MARIADB_REPLICATION_PASSWORD MYSQL_REPLICATION_PASSWORD)
if [ -z "$account" ] || [ -z "$secret" ]; then account=${user:-root} secret=$password; fi
fields="USER=$(hex "$account") PASSWORD=$(hex "$secret")"
if [ "$set_global" = 'SET PERSIST' ]; then fields="$fields GET_PUBLIC_KEY=1"; fi
ok "$fields"
