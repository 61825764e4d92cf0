# Waits until pools lead to a primary. If they were resumed before that, they may have connections
# to a standby, which are replaced.
first_pool=$1

marker_of "$first_pool"
each_pool reaches_primary "$@" || again "$answer"
reconnect() { attempt console 3 -c "RECONNECT ${1:+\"$1\"}"; }
if [ -e "$marker.early" ]; then
  each_name reconnect "$@"
  rm "$marker.early"
fi
ok
