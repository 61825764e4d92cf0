# Saves the configuration of this server.
keep
ok
