# Returns the replication user and password of this replica, hex-encoded.
if [ "$family" = mariadb ]; then
  file=$(sql 'SELECT @@datadir;')/master.info
  hex() { sed -n "$1p" "$file" | tr -d '\n' | od -An -v -tx1 | tr -d ' \n'; }
  name=$(hex 5)
  password=$(hex 6)
  ok "$name $password"
fi
account=$(sql "SELECT CONCAT(HEX(User_name), ' ', HEX(User_password)) FROM mysql.slave_master_info WHERE Channel_name = '';")
ok "$account"
