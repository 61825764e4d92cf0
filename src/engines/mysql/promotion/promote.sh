# Makes this replica a writable primary. It has already applied all transactions. The replication settings are deleted last,
# because they are needed to cancel the promotion.
make_writable
sql "$reset_replica;"
ok
