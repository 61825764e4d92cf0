# Returns the replication user and password of this replica, hex-encoded.
file=$(sql 'SELECT @@datadir;')/master.info
if [ "$family" = mariadb ] || [ -e "$file" ]; then
  hex() { head -n "$1" "$file" | tail -n 1 | tr -d '\n' | od -An -v -tx1 | tr -d ' \n'; }
  name=$(hex 5)
  password=$(hex 6)
  ok "$name $password"
fi
account=$(sql "SELECT CONCAT(HEX(User_name), ' ', HEX(User_password)) FROM mysql.slave_master_info WHERE Channel_name = '';")
ok "$account"
