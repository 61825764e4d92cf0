# Returns the primary_conninfo of this standby.
conninfo=$(sql -c 'SHOW primary_conninfo')
encoded=$(to_hex "$conninfo")
ok "$encoded"
