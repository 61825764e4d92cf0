# The entrypoint of the official image passes the modules of Redis 8 as arguments. CONFIG REWRITE
# adds them to the configuration file, and then the server aborts its next start.
# https://github.com/redis/redis/issues/14178
bundled_modules=/usr/local/lib/redis/modules

# Whether that entrypoint has started this server with a configuration file. The arguments cannot be
# read, but the entrypoint also sets this umask. A chart that bypasses it needs the lines in the file.
has_modules_from_entrypoint() {
  [ -d "$bundled_modules" ] && [ -w "$own_file" ] || return 1
  case $server_info in *module:name=*) ;; *) return 1 ;; esac
  case $(cat "/proc/$process_id/status") in *Umask:?0077*) ;; *) return 1 ;; esac
}
# Whether the configuration file has lines that CONFIG REWRITE has added for those modules.
has_repeated_modules() {
  case $directives in *"$own_file rewritten"*"$own_file loadmodule $bundled_modules/"*) ;; *) return 1 ;; esac
  may_have_run 'config|rewrite' && has_modules_from_entrypoint
}
is_no_bundled_module() { case $1 in "loadmodule $bundled_modules/"*) return 1 ;; esac; }
