# Installs or uninstalls the clone plugin. Neither statement is written to the binary log.
action=$1

is_installed=$(sql "SELECT COUNT(*) FROM information_schema.plugins WHERE PLUGIN_NAME = 'clone' AND PLUGIN_STATUS <> 'DELETED';")
case $action:$is_installed in
  install:0)
    # INSTALL PLUGIN applies the persisted variables of InnoDB again, even over a later SET GLOBAL.
    names=$(sql "$plain_session SELECT name FROM $variables WHERE persisted IS NOT NULL AND state <> 'volume';")
    present=$(get_records)
    sql "SET SESSION lock_wait_timeout = 5; INSTALL PLUGIN clone SONAME 'mysql_clone.so';"
    set_records set_both "$present" ;;
  uninstall:1) sql 'SET SESSION lock_wait_timeout = 5; UNINSTALL PLUGIN clone;' ;;
esac
ok
