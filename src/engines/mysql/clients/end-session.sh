# Ends the $session with this ID. Its transaction is rolled back.
session=$1

sql "KILL $session;"
echo "session $session was ended"
