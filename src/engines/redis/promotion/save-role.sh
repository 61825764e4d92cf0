# Saves the role of this server.
save_role
ok
