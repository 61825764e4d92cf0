# Returns the server's version, whether it loads persisted variables at startup, and its data directory.
if [ "$family" = mariadb ]; then loads_persisted=1; else loads_persisted=@@persisted_globals_load; fi
text=$(sql "SELECT CONCAT(VERSION(), ' ', $loads_persisted, ' ', @@datadir);")
ok "$text"
