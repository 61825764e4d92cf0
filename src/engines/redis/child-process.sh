# Functions for a file that a child process of the server writes. They need $need, and the function `give_up`.
info_field() { cli INFO "$1" | tr -d '\r' | values_of "$2:"; }
# A full volume would stop the writes. $1 is the estimated size of the new files.
require_room() {
  needed_kib=$((${1:-0} / 1024 + 1))
  if [ "${need-}" = optional ]; then needed_kib=$((needed_kib * 2)); fi
  free_kib=$(df -Pk "$directory" | { read -r _ && read -r _ _ _ available _ && echo "$available"; }) || return 0
  [ "$free_kib" -gt "$needed_kib" ] || give_up "a spare file needs $needed_kib KiB, and $directory has $free_kib KiB free"
}
# Sends the command $1, which starts such a process.
start_child() {
  reply=$(cli "$1")
  case $reply in
    *started* | *scheduled*) ;;
    *'in progress'* | *'child process'*) again "$reply" ;;
    *) give_up "$1: $reply" ;;
  esac
}
