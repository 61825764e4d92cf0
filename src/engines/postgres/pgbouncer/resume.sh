# Resumes pools as soon as their address leads to a primary, and after $seconds in any case.
# $address_changes is "new-address" if that is the name of a pod, whose old address PgBouncer may
# have cached.
seconds=$1 address_changes=$2 first_pool=$3
shift 2

end=$(($(date +%s) + seconds))
marker_of "$first_pool"
if [ ! -e "$marker" ]; then ok; fi
# Clients would get an error at once if the first connection to the server failed.
is_cached() {
  pool_host=$2
  hosts=$(console 3 -t -c 'SHOW DNS_HOSTS') || return 1
  case $(printf '%s\n' "$hosts" | values_of "$pool_host$tab") in '' | 0"$tab"*) return 1 ;; esac
}
is_ready() { reaches_primary "$@" && { [ "$address_changes" != new-address ] || ! is_cached "$@"; }; }
until each_pool is_ready "$@"; do
  if [ "$(date +%s)" -ge "$end" ]; then : >"$marker.early" && break; fi
  sleep 0.05
done
# The remaining time of a cached address is rounded down.
if [ "$address_changes" = new-address ]; then sleep 1; fi
release "$@"
ok
