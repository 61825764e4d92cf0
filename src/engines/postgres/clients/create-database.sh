# Creates an empty $database for its $owner.
database=$1 owner=$2

echo 'CREATE DATABASE :"database" OWNER :"owner";' | sql -v "database=$database" -v "owner=$owner" || exit
echo "database $database was created"
