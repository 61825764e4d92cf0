# Returns the server's version, whether it loads persisted variables at startup, and its data directory.
case $version in *MariaDB*) loads_persisted=1 ;; 5.*) loads_persisted=0 ;; *) loads_persisted=@@persisted_globals_load ;; esac
text=$(sql "SELECT CONCAT(SUBSTRING_INDEX(VERSION(), ' ', 1), ' ', $loads_persisted, ' ', @@datadir);")
ok "$text"
