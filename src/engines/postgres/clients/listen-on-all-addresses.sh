# The setting takes effect at the next start.
sql -c "ALTER SYSTEM SET listen_addresses = '*'"
echo "the server listens on all addresses after its next start"
