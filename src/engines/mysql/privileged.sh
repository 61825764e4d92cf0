# read_only of MariaDB does not stop privileged accounts. Sets $find_privileged to the statements that look for them on the server of
# the version $1, and $privileged to the query for their results, as names and values.
query_privileged() {
  # https://mariadb.com/kb/en/read-only-replicas/
  case $1 in
  5.* | 10.[0-9].* | 10.10.*) bypasses="PRIVILEGE_TYPE IN ('SUPER', 'READ_ONLY ADMIN')" ;;
  *) bypasses="PRIVILEGE_TYPE = 'READ_ONLY ADMIN'" ;;
  esac
  # The DNS names of other pods have dots. A name without one is localhost, or the host on which the data was initialized.
  own_host='([A-Za-z0-9-]+|127[.].*|::1)'
  remote="SELECT GRANTEE FROM information_schema.user_privileges WHERE $bypasses AND GRANTEE NOT REGEXP '@''$own_host''\$'"
  find_privileged="SET @accounts = (SELECT GROUP_CONCAT(DISTINCT REPLACE(GRANTEE, '''', '') SEPARATOR ', ') FROM ($remote) AS remote);"

  # Only the tables show roles and locked accounts. If they cannot be read, the first result stays, and the probe still reports the role.
  # Bit 33 is READ_ONLY ADMIN. Bit 15 is SUPER, which includes it if a version before 10.11 has granted it.
  case $1 in 5.* | 10.[0-3].*) ;; *)
    find_privileged="$find_privileged SET SESSION sql_mode = '';
DELIMITER //
BEGIN NOT ATOMIC DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN END;
  SET @accounts = (WITH RECURSIVE privileged AS (
      SELECT User, Host FROM mysql.global_priv WHERE CAST(JSON_VALUE(Priv, '\$.access') AS UNSIGNED)
        & (1 << 33 | (IFNULL(JSON_VALUE(Priv, '\$.version_id'), 0) < 101100) << 15)
      UNION SELECT m.User, m.Host FROM mysql.roles_mapping AS m JOIN privileged AS p ON p.Host = '' AND p.User = m.Role)
    SELECT GROUP_CONCAT(User, '@', Host ORDER BY User, Host SEPARATOR ', ') FROM mysql.global_priv
    WHERE ((User, Host) IN (SELECT * FROM privileged) OR ('PUBLIC', '') IN (SELECT * FROM privileged))
      AND Host NOT REGEXP '^$own_host\$'
      AND Priv NOT LIKE '%\"is_role\":true%' AND Priv NOT LIKE '%\"account_locked\":true%'
      AND (NOT JSON_VALUE(Priv, '\$.plugin') <=> 'unix_socket' OR JSON_EXISTS(Priv, '\$.auth_or')));
END//
DELIMITER ;" ;;
  esac

  privileged="SELECT 'privileged_accounts', @accounts
    UNION ALL SELECT 'privileged_users', GROUP_CONCAT(DISTINCT p.USER SEPARATOR ', ')
      FROM information_schema.processlist AS p JOIN ($remote) AS remote ON INSTR(GRANTEE, CONCAT('''', p.USER, '''@')) = 1
      WHERE p.HOST <> 'localhost' AND p.COMMAND IN ('Sleep', 'Query', 'Execute') AND p.ID <> CONNECTION_ID()
    UNION ALL SELECT 'ordinary_writers', COUNT(*) FROM (SELECT GRANTEE, PRIVILEGE_TYPE FROM information_schema.user_privileges
        UNION SELECT GRANTEE, PRIVILEGE_TYPE FROM information_schema.schema_privileges
        UNION SELECT GRANTEE, PRIVILEGE_TYPE FROM information_schema.table_privileges) AS grants
      WHERE PRIVILEGE_TYPE IN ('INSERT', 'EXECUTE') AND GRANTEE NOT LIKE '%PUBLIC%'
        AND GRANTEE NOT IN (SELECT GRANTEE FROM information_schema.user_privileges WHERE $bypasses)"
}
