# Sets $accounts to the queries that print an entry for each user name. Accounts replicate, unless they were changed with
# sql_log_bin = 0, as the start scripts of images do.

# Adds the rows of $table to $properties, each as a checksum of $columns for the user in the column $owner.
add_properties() {
  table=$1 owner=$2 columns=$3

  properties="${properties:+$properties UNION ALL} SELECT CONVERT($owner USING utf8mb4) COLLATE utf8mb4_bin AS name,
    CRC32(CONCAT_WS(_binary ',', $columns)) AS property FROM $table"
}
# Each member may have its own passwords for these accounts, and root may have one for the name of its pod.
is_shared="User NOT LIKE 'mysql.%' AND User NOT IN ('mariadb.sys', 'healthcheck', 'debian-sys-maint') AND (User <> 'root' OR Host = '%')"
is_salted="plugin IN ('caching_sha2_password', 'sha256_password', 'parsec')"
login="Host, plugin, IF($is_salted, authentication_string <> '', authentication_string), ssl_type, ssl_cipher, x509_issuer, x509_subject,
  max_questions, max_updates, max_connections, max_user_connections, password_expired"
case $version in *MariaDB*) login="$login, Password, default_role" ;; *) login="$login, account_locked, password_lifetime" ;; esac

properties=
add_properties "mysql.user WHERE $is_shared" User "$login"
# The privileges of root depend on the version.
grantee="SUBSTRING(SUBSTRING_INDEX(GRANTEE, '''@''', 1), 2)" grant='GRANTEE, PRIVILEGE_TYPE, IS_GRANTABLE'
add_properties "information_schema.user_privileges WHERE $grantee <> 'root'" "$grantee" "$grant"
add_properties information_schema.schema_privileges "$grantee" "$grant, TABLE_SCHEMA"
add_properties mysql.tables_priv User 'Host, Db, Table_name, Table_priv'
add_properties mysql.columns_priv User 'Host, Db, Table_name, Column_name, Column_priv'
add_properties mysql.procs_priv User 'Host, Db, Routine_name, Routine_type, Proc_priv'
add_properties "mysql.proxies_priv WHERE User <> 'root'" User 'Host, Proxied_host, Proxied_user, With_grant'
case $version in
*MariaDB*)
  add_properties "mysql.roles_mapping WHERE User <> 'root'" User 'Host, Role, Admin_option'
  case $version in 10.[0-3].*) ;; *) add_properties "mysql.global_priv WHERE Priv LIKE '%\"account_locked\":true%'" User Host ;; esac ;;
5.*) ;;
*)
  add_properties mysql.role_edges TO_USER 'TO_HOST, FROM_USER, FROM_HOST, WITH_ADMIN_OPTION'
  add_properties mysql.default_roles USER 'HOST, DEFAULT_ROLE_USER, DEFAULT_ROLE_HOST'
  add_properties "mysql.user WHERE $is_shared /*!80016 AND User_attributes LIKE '%Restrictions%' */" User \
    "Host /*!80016 , JSON_EXTRACT(User_attributes, '\$.Restrictions') */" ;;
esac
accounts="SELECT 'user', IF(name = '', 'anonymous', name), 'volume', 'never', 'active', SUM(property) FROM ($properties) AS properties
  WHERE HEX(name) IN (SELECT HEX(User) FROM mysql.user WHERE $is_shared) GROUP BY name;"

# Start scripts give the same password another salt on each member. So such a hash counts only if it is more than an hour
# younger than the data directory, in which MySQL writes auto.cnf once.
if [ "${version#*MariaDB}" = "$version" ]; then
  created=$(stat -c %Y "$datadir/auto.cnf") || created=NULL
  accounts="$accounts SELECT 'password', User, IF(UNIX_TIMESTAMP(MAX(password_last_changed)) > $created + 3600, 'volume', 'template'),
    'never', 'active', SUM(CRC32(authentication_string)) FROM mysql.user WHERE $is_shared AND $is_salted GROUP BY User;"
fi
