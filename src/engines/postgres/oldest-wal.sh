# Returns the system identifier of this server, and the number of its oldest WAL segment: the name of the file without its timeline.
oldest=$(sql -c "SELECT (SELECT system_identifier FROM pg_control_system()) || ' ' || min(substr(name, 9)) FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}\$'")
ok "$oldest"
