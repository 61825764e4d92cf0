# The beginning of the probe for what a client finds. `clients.rs` describes its lines.
pod_address=$1 earlier_answer=$2

# The status of a pod may name any address, and that would get the passwords. The kubelet has written the true one to this file.
is_own_address=
while read -r listed_address _; do
  if [ "$listed_address" = "$pod_address" ]; then is_own_address=yes; fi
done </etc/hosts
[ -n "$is_own_address" ] || pod_address=127.0.0.1
# Runs a test that succeeds if the server rejects a password, unless the earlier answer has its result.
# VERSION changes with the password that the server has stored.
test_login_once() { # USER VERSION SESSIONS TEST...
  tested="$1 $2 " sessions=$3
  shift 3
  case $earlier_answer in
    *"rejected $tested"*) verdict=rejected ;;
    *"tried $tested"*) verdict=tried ;;
    *untested*) return ;;
    *) if "$@" </dev/null; then verdict=rejected; else verdict=tried; fi ;;
  esac
  echo "$verdict $tested$sessions"
}
