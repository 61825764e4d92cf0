# Prints what keeps the clients of a master from working.
reply=$(printf '%s\n' 'INFO memory' 'INFO keyspace' 'INFO stats' 'CONFIG GET maxmemory' | cli) || exit
number() {
  set -- "${reply#*"$newline$1:"}"
  set -- "${1%%[!0-9]*}"
  echo "${1:-0}"
}
# The policies volatile-* evict only keys that expire.
case $reply in
  *"${newline}maxmemory:0"* | *maxmemory_policy:allkeys* | *maxmemory_policy:volatile*,expires=[1-9]*) ;;
  *)
    case $reply in *"${newline}maxmemory$newline"*) limit=adjustable ;; *) limit=fixed ;; esac
    echo "memory $(($(number used_memory) - $(number mem_not_counted_for_evict))) $(number maxmemory) $limit" ;;
esac
# Without a password, it may admit only its own pod. That is no trouble until another one has tried.
if [ -z "$password" ] && [ "$(number rejected_connections)" != 0 ]; then
  case $(cli -h "$pod_address" PING 2>&1 </dev/null) in *DENIED*) echo "protected-mode $(number rejected_connections)" ;; esac
fi
# `connect.sh` has found another password than that of the pod. With several users, it is unknown whose it is.
[ -n "$pod_password" ] && [ "$password" != "$pod_password" ] && [ "$(cli ACL USERS </dev/null)" = default ] || exit 0
# The password may have been added since its only attempt.
if digest=$(printf %s "$pod_password" | sha256sum); then
  case $(cli ACL GETUSER default </dev/null) in *"${digest%% *}"*) exit ;; esac
fi
sessions=0
count_session() {
  case $1 in
    *' addr=127.0.0.1:'* | *' addr=/'* | *' cmd=auth '* | *' cmd=hello '* | *' cmd=NULL '* | *' cmd=client'*) ;;
    *) sessions=$((sessions + 1)) ;;
  esac
}
each_line count_session "$(cli CLIENT LIST TYPE normal </dev/null)"
echo "rejected default 0 $sessions"
