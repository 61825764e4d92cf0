# shellcheck shell=bash
# All processes of a cluster, including containers, are in control groups below kubectl-stateful/NAME. This finds them reliably:
# membership is inherited, needs no pid file, and remains if the parent process is killed.

# The groups also divide the CPU: equally between clusters, so that a busy database delays neither another cluster nor its own kubelet.
if [ -f /sys/fs/cgroup/cgroup.controllers ]; then
  HIERARCHY=/sys/fs/cgroup ACCOUNTING=/sys/fs/cgroup SCHEDULING=/sys/fs/cgroup
else
  HIERARCHY=/sys/fs/cgroup/pids ACCOUNTING=/sys/fs/cgroup/cpuacct SCHEDULING=/sys/fs/cgroup/cpu
fi
GROUPS_ROOT=$HIERARCHY/kubectl-stateful

processes_in() { # GROUP-DIR...
  find "$@" -name cgroup.procs -exec cat {} + 2>/dev/null || true
}
running() { [ -n "$(processes_in "$GROUPS_DIR")" ]; }

# Prints the CPU seconds that the cluster has used since it was started, including its containers.
cpu_seconds() {
  local group=$ACCOUNTING/kubectl-stateful/$NAME
  if [ -f "$group/cpuacct.usage" ]; then
    echo $(($(<"$group/cpuacct.usage") / 10 ** 9))
  else
    awk '$1 == "usage_usec" {print int($2 / 1e6)}' "$group/cpu.stat"
  fi
}

# Starts a service if it is not running: service LEAF COMMAND...; LEAF is for example control-plane/etcd or node-1/kubelet.
# GOGC trades memory for CPU time: most services are Go programs.
service() {
  local leaf=$1 dir
  shift
  [ -z "$(processes_in "$GROUPS_DIR/$leaf")" ] || return 0
  mkdir -p "$STATE/log/$(dirname "$leaf")"
  (
    for dir in "$HIERARCHY" "$ACCOUNTING" "$SCHEDULING"; do
      mkdir -p "$dir/kubectl-stateful/$NAME/$leaf"
      echo "$BASHPID" >"$dir/kubectl-stateful/$NAME/$leaf/cgroup.procs"
    done
    GOGC=400 exec setsid "$@" >"$STATE/log/$leaf.log" 2>&1 </dev/null 9>&-
  ) &
  disown
}

# Prefix for services that exit if another one is not ready yet: restarts them, like systemd.
# shellcheck disable=SC2016,SC2034 # expanded by the inner shell; used by other files
RESTARTED=(sh -c 'until "$@"; do sleep 1; done' restarted)

# With cgroup v1, a group has a directory in each hierarchy.
hierarchies() { if [ "$HIERARCHY" = /sys/fs/cgroup ]; then echo "$HIERARCHY"; else printf '%s\n' /sys/fs/cgroup/*; fi; }
groups_make() { # LEAF
  local dir
  for dir in $(hierarchies); do mkdir -p "$dir/kubectl-stateful/$NAME/$1"; done
  groups_weigh
}
# By default, all clusters together get the CPU share of a single other process: probes would time out on a busy machine.
groups_weigh() {
  local share
  for share in cpu/kubectl-stateful/cpu.shares=16384 kubectl-stateful/cpu.weight=1600; do
    if [ -f "/sys/fs/cgroup/${share%=*}" ]; then echo "${share#*=}" >"/sys/fs/cgroup/${share%=*}"; fi
  done
}

# SIGKILL is safe: etcd and the databases recover from it.
kill_groups() { # GROUP-DIR...
  local end=$((SECONDS + 20)) pids
  while pids=$(processes_in "$@") && [ -n "$pids" ]; do
    ((SECONDS < end)) || die "these processes did not end within 20s: ${pids//$'\n'/ }"
    # shellcheck disable=SC2086 # one word per process
    kill -KILL $pids 2>/dev/null || true
    sleep 0.05
  done
}

# With cgroup v1, containers have groups in every hierarchy; an empty group may be busy for a moment.
groups_remove() { # GROUP
  local end=$((SECONDS + 10)) dir left
  while :; do
    left=
    for dir in $(hierarchies); do
      [ -d "$dir/kubectl-stateful/$1" ] || continue
      find "$dir/kubectl-stateful/$1" -depth -type d -exec rmdir {} + 2>/dev/null || left=$dir
      rmdir "$dir/kubectl-stateful" 2>/dev/null || true
    done
    [ -n "$left" ] || return 0
    ((SECONDS < end)) || die "cannot remove $left/kubectl-stateful/$1 within 10s"
    sleep 0.1
  done
}

# wait_for SECONDS WHAT LOG COMMAND...; LOG is a service's leaf.
wait_for() {
  local seconds=$1 what=$2 log=$STATE/log/$3.log end
  shift 3
  end=$((SECONDS + seconds))
  until "$@" >/dev/null 2>&1; do
    if ((SECONDS >= end)); then
      tail -n 20 "$log" >&2 || true
      die "timed out after ${seconds}s waiting for $what; see $log"
    fi
    sleep 0.3
  done
}
