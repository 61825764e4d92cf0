# Saves the configuration of the new master, without the credentials that the old one has made it append.
if find_config; then remove_appended_credentials; fi
rewrite_config
ok
