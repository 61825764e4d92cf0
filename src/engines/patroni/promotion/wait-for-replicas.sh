# Checks that all members stream from the leader $leader_name on its timeline, except those in
# $ignored_members, which has commas between them.
leader_name=$1 ignored_members=${2-}

list=$(fetch "$base/cluster" | tr '{' '\n' | lines_like '*"role": *')
# Prints the value of the key $1 in the member $2.
field() {
  value=${2#*\""$1"\": }
  if [ "$value" != "$2" ]; then printf %s "${value%%[,\}]*}" | tr -d '"'; fi
}
leader=$(printf '%s\n' "$list" | lines_like '*"role": "leader"*')
if [ "$(field name "$leader")" != "$leader_name" ]; then again "$leader_name is not the leader"; fi
timeline=$(field timeline "$leader")
while IFS= read -r member; do
  name=$(field name "$member") state=$(field state "$member")
  case ",$leader_name,$ignored_members," in *",$name,"*) continue ;; esac
  case "$state $(field timeline "$member")" in
    "streaming $timeline" | "running $timeline") ;;
    *) again "not streaming on timeline $timeline yet: $name ($state)" ;;
  esac
done <<END
$list
END
ok
