# Starts the repair of a new node, and succeeds once that has. nodetool itself goes from one keyspace to the next, so it outlives this script.
receive
state=$TMPDIR/kubectl-stateful-repair
is_running() { [ -s "$state.pid" ] && read -r pid <"$state.pid" && kill -0 "$pid" 2>/dev/null; }

if [ ! -e "$state.code" ] && ! is_running; then
  is_in_ring || again "the node is not in one ring with the others yet"
  (
    code=0
    (run_long_nodetool repair --full) || code=$?
    echo "$code" >"$state.code"
  ) >"$state.log" 2>&1 3>&1 9<&- &
  echo $! >"$state.pid"
fi

seconds=20
until [ -s "$state.code" ]; do
  seconds=$((seconds - 1))
  [ "$seconds" != 0 ] || again "the repair is running"
  sleep 1
done
read -r code <"$state.code"
[ "$code" != 0 ] || ok
rm "$state.code" "$state.pid"
tail -n 3 "$state.log"
failed
