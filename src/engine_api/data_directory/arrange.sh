# Moves a data directory to the place where the server reads it, and changes its owner; or reverts
# that. It deletes no data. Marks on the volume let it continue, or revert, after any interruption.
# $1 apply or revert, $2 the directory for the marks and the replaced files, $3 the place of the
# data, $4 the place for the server, $5 and $6 the old and the new owner, or both empty.
cd "$volume"
state=./.kubectl-stateful-$2
from=.${3%/}
to=.${4%/}

is_content() {
  case ${1##*/} in lost+found | .kubectl-stateful-*) return 1 ;; esac
  [ -e "$1" ] || [ -L "$1" ]
}
rename() {
  if [ -e "$2" ]; then rmdir "$2" || failed "$2 is in the way of $1"; fi
  mkdir -p "${2%/*}"
  mv "$1" "$2"
}
# The top of a volume cannot be renamed, so its entries move one by one.
move() {
  if [ ! -e "$1" ]; then return; fi
  if [ "$1" != . ] && [ "$2" != . ]; then
    rename "$1" "$2"
    return
  fi
  if [ ! -e "$2" ]; then mkdir -m 700 "$2"; fi
  if [ "$2" != . ] && [ "$(id -u)" = 0 ]; then chown "$(cat "$state/user")" "$2"; fi
  for entry in "$1"/* "$1"/.[!.]*; do
    if is_content "$entry"; then rename "$entry" "$2/${entry##*/}"; fi
  done
  if [ "$1" != . ]; then rmdir "$1"; fi
}
# $1 names the move of $2 to $3.
move_once() {
  if [ -e "$state/$1.done" ]; then return; fi
  if [ -e "$2" ]; then : >"$state/$1.begun"; fi
  move "$2" "$3"
  : >"$state/$1.done"
}
move_back() {
  if [ -e "$state/$1.begun" ]; then
    move "$3" "$2"
    rmdir -p "${3%/*}" 2>/dev/null || true
  fi
  rm -f "$state/$1.done" "$state/$1.begun"
}
give_to() {
  chown "$1" "$to"
  for entry in "$to"/* "$to"/.[!.]*; do
    if is_content "$entry"; then chown -hR "$1" "$entry"; fi
  done
}

if [ "$1" = revert ]; then
  if [ ! -e "$state" ]; then ok; fi
  if [ -e "$state/chown.begun" ]; then give_to "$5"; fi
  rm -f "$state/chown.begun"
  move_back place "$state/moving" "$to"
  move_back clear "$to" "$state/replaced"
  move_back take "$from" "$state/moving"
  move_back nested "$to" "$state/replaced"
  if [ -s "$state/top" ] && [ "$(id -u)" = 0 ]; then
    read -r owner mode <"$state/top"
    chown "$owner" .
    chmod "$mode" .
  fi
  rm -f "$state/top" "$state/user"
  rmdir "$state"
  ok
fi

if [ ! -s "$state/top" ]; then
  marker=$from
  if [ "$from" != "$to" ]; then is_database "$from" || failed "$3 no longer has a database"; fi
  mkdir -p "$state"
  stat -c %u:%g "$marker" >"$state/user"
  stat -c '%u %a' . >"$state/top"
fi
if [ "$from" != "$to" ]; then
  # Without a database of its own, a directory inside the data is a part of it, such as `mysql`.
  case $to in "$from"/*)
    if [ ! -e "$state/take.begun" ] && is_database "$to"; then move_once nested "$to" "$state/replaced"; fi
    ;;
  esac
  move_once take "$from" "$state/moving"
  move_once clear "$to" "$state/replaced"
  move_once place "$state/moving" "$to"

  # The top may have been the data directory of another user.
  if [ "$from" = . ] && [ "$(id -u)" = 0 ]; then chmod a+x .; fi
fi
if [ -n "$6" ]; then
  : >"$state/chown.begun"
  give_to "$6"
fi
ok
