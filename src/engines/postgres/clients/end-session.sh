# Ends the $session with this process ID. Its transaction is rolled back.
session=$1

has_ended=$(sql -c "SELECT pg_catalog.pg_terminate_backend($session)") || exit
[ "$has_ended" = t ] || failed "pg_terminate_backend has found no session $session"
echo "session $session was ended"
