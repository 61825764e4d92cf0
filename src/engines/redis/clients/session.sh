# Defines `send`, which ends a repair unless the reply to its command matches the pattern $1. The client exits with 0 after an error.
send() {
  expected=$1
  shift
  reply=$(cli "$@") || exit
  # shellcheck disable=SC2254 # a pattern
  case $reply in $expected) ;; *) failed "the server has refused $1: $reply" ;; esac
}
