# shellcheck shell=bash
# The part of the oracle that runs in the pod of the client, and is the same for all engines.
#
# `environment` sets ROUTE, the host that applications write to, and ADDRESS, that of this pod. `engine.sh` defines:
#   query HOST                   runs its standard input as the administrator
#   create                       creates the data, once
#   configure ROUND MEMBER...    changes what does not replicate, on the primary only
#   session, write NUMBER        the connection of the application, and a statement that returns the number once it is stored
#   numbers HOST, checksums HOST print the stored numbers, and lines of a name and a checksum
#   log_in USER                  succeeds if the user gets in
#   describe MEMBER...           prints the facts that only this engine has
# A MEMBER is POD=ADDRESS. A fact is a line of topic, name and value, separated by tabs.
set -euo pipefail
shopt -s inherit_errexit
cd /tmp/oracle
export LC_ALL=C ADMIN_PASSWORD=not-a-secret USER_PASSWORD=not-a-secret-of-a-user
set -a
# shellcheck source=/dev/null
. ./environment
set +a
# shellcheck source=/dev/null
. ./engine.sh

fact() { printf '%s\t%s\t%s\n' "$@"; }
facts() { sed "s/^/$1\t/"; } # TOPIC; reads names and values
background() { "$@" </dev/null >>"$1.log" 2>&1 & }

wait_until() {
  local deadline=$((SECONDS + 90))
  until "$@"; do
    ((SECONDS < deadline)) || return 1
    sleep 0.5
  done
}

# Appends to `attempts` when each write began and ended, in microseconds, and whether it was acknowledged. The first time is also the number
# that is written. The connection stays open until a write fails: a process for each write would use too much CPU time.
application() {
  local client='' began answer
  set +e
  trap '' PIPE
  mkfifo statements answers never
  while [ ! -e stop ]; do
    began=${EPOCHREALTIME/./}
    if [ -z "$client" ]; then
      session <statements >answers 2>&1 &
      client=$!
      exec 5>statements 6<answers
    fi
    write "$began" >&5
    if read -r -t 2 -u 6 answer && [ "$answer" = "$began" ]; then
      echo "$began ${EPOCHREALTIME/./} ok" >>attempts
    else
      echo "$began ${EPOCHREALTIME/./} failed $answer" >>attempts
      kill -KILL "$client"
      wait "$client"
      exec 5>&- 6<&-
      client=
    fi
    # Unlike `sleep`, this starts no process.
    read -r -t 0.25 <>never
  done
}

begin() {
  wait_until query "$ROUTE" </dev/null
  create
  touch attempts
  echo 0 >observed-at
  echo 0 >round
  background application
}

# Each round has other values and users, so that the next job has something to carry over.
next_round() { # MEMBER...
  local round=$(($(<round) + 1))
  echo "$round" >round
  configure "$round" "$@"
}

has_written_since() { awk -v since="$1" '$1 > since && $3 == "ok" {found = 1} END {exit !found}' attempts; }
has_caught_up() { numbers "$1" | sort >stored && grep -qx "$(tail -n 1 acknowledged)" stored; }

# A write has failed at some time between its beginning and its end. Counting from the end of the first failure to the beginning of the last
# gives a lower bound, which a slow client does not raise.
longest_pause_ms() {
  awk -v since="$(<observed-at)" '
    $1 < since || $3 == "ok" {first = 0; next}
    !first {first = $2}
    $1 - first > longest {longest = $1 - first}
    END {printf "%d", longest / 1000}' attempts
}

# Needs the numbers of the host in `stored`.
content() { # HOST
  fact writes missing "$(comm -23 acknowledged stored | wc -l)"
  checksums "$1" | facts data | sort
}

# Prints the names in which the content of a host differs from that of the primary.
deviations() { content "$1" | sort - primary-content | uniq -u | cut -f 2 | sort -u | xargs; }

observe() { # MEMBER...
  local member user names
  if ! wait_until has_written_since "${EPOCHREALTIME/./}"; then
    echo "the application cannot write: $(tail -n 1 attempts)" >&2
    return 1
  fi
  fact pause milliseconds "$(longest_pause_ms)"
  echo "${EPOCHREALTIME/./}" >observed-at
  awk '$3 == "ok" {print $1}' attempts | sort >acknowledged

  numbers "$ROUTE" | sort >stored
  content "$ROUTE" | tee primary-content
  for member; do
    if wait_until has_caught_up "${member#*=}"; then
      names=$(deviations "${member#*=}")
      [ -z "$names" ] || fact replica "${member%=*}" "differs in $names"
    else
      fact replica "${member%=*}" 'does not catch up'
    fi
  done

  for user in auditor contractor; do
    if log_in "${user}_$(<round)" >>log_in.log 2>&1; then fact login "$user" permitted; else fact login "$user" rejected; fi
  done
  describe "$@"
}
