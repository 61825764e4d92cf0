# Returns the role of this server.
role=$(cli ROLE | head -n 1)
ok "$role"
