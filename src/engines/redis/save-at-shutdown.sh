# Gives a server without save points one that is never reached: only a server with save points
# writes a snapshot when it stops.
# With a save point, a snapshot that has failed would stop the writes.
case $(cli INFO persistence) in *rdb_last_bgsave_status:err*) ok ;; esac
points=$(setting save) || again "its save points are unknown"
if [ -z "$points" ]; then set_setting save '2000000000 2000000000'; fi
ok
