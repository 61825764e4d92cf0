# Saves the configuration of a candidate, and marks its end for the CONFIG REWRITE that its master sends.
rewrite_config
if find_config; then mark_config; fi
ok
