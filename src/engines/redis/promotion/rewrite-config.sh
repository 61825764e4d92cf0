# Saves the configuration of this server.
rewrite_config
ok
