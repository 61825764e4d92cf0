# Adds the password of the pod to the default user. The old one stays valid: replicas and sentinels use it.
[ -n "$pod_password" ] || failed "the pod has no password"
case $(cli PING 2>/dev/null </dev/null) in NOAUTH*)
  stty -echo 2>/dev/null
  printf 'previous password: ' >&2
  IFS= read -r previous_password
  echo >&2
  try_login '' "$previous_password" || failed "the server rejects that password" ;;
esac
reply=$(printf '>%s' "$pod_password" | cli -x ACL SETUSER default)
[ "$reply" = OK ] || failed "the server has refused the change: ${reply%% *}"
echo "the server accepts the password of the pod now; for its next start, its configuration must have it, too"
