# Checks that all members stream from the leader $1 on its timeline, except the member $2, if given.
list=$(fetch "$base/cluster" | tr '{' '\n' | lines_like '*"role": *')
# Prints the value of the key $1 in the member $2.
field() {
  value=${2#*\""$1"\": }
  if [ "$value" != "$2" ]; then printf %s "${value%%[,\}]*}" | tr -d '"'; fi
}
leader=$(printf '%s\n' "$list" | lines_like '*"role": "leader"*')
if [ "$(field name "$leader")" != "$1" ]; then again "$1 is not the leader"; fi
timeline=$(field timeline "$leader")
while IFS= read -r member; do
  name=$(field name "$member") state=$(field state "$member")
  if [ "$name" = "$1" ] || [ "$name" = "${2-}" ]; then continue; fi
  case "$state $(field timeline "$member")" in
    "streaming $timeline" | "running $timeline") ;;
    *) again "not streaming on timeline $timeline yet: $name ($state)" ;;
  esac
done <<END
$list
END
ok
