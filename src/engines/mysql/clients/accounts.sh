# The variables for `accounts.sh`, before a search for a login changes $user.
admin=${user:-root} admin_password=$password
application=$(env_or_file MARIADB_USER MYSQL_USER) application_password=$(env_or_file MARIADB_PASSWORD MYSQL_PASSWORD)
# The images keep a line feed at the end of a password, but `env_or_file` drops it.
case ${MARIADB_ROOT_PASSWORD-}${MYSQL_ROOT_PASSWORD-} in *[[:cntrl:]]*) admin_password= ;; esac
case ${MARIADB_PASSWORD-}${MYSQL_PASSWORD-} in *[[:cntrl:]]*) application_password= ;; esac
uses_password="plugin IN ('mysql_native_password', 'caching_sha2_password', 'sha256_password', 'ed25519')"
usual_hosts="('%', 'localhost', '127.0.0.1', '::1')"
