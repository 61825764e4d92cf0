# The $limit lasts until the next start.
limit=$1

sql "SET GLOBAL max_connections = $limit;"
echo "max_connections is $limit"
