# Checks that all members stream from the leader $1 on its timeline, except the member $2, if given.
list=$(fetch "$base/cluster" | tr '{' '\n' | sed -n '/"role": /p')
timeline() { sed -n 's/.*"timeline": *\([0-9]*\).*/\1/p'; }
leader_row=$(printf '%s\n' "$list" | sed -n '/"role": *"leader"/p')
case $leader_row in *"\"name\": \"$1\""*) ;; *) again "$1 is not the leader" ;; esac
leader_timeline=$(printf '%s\n' "$leader_row" | timeline)
list=$(printf '%s\n' "$list" | grep -v -e '"role": *"leader"' ${2:+-e "\"name\": \"$2\""}) || ok
lagging=$(printf '%s\n' "$list" | grep -ve '"state": "streaming"' -e '"state": "running"' | head -n 1)
if [ -z "$lagging" ]; then
  lagging=$(printf '%s\n' "$list" | grep -v "\"timeline\": $leader_timeline[,}]" | head -n 1)
fi
if [ -n "$lagging" ]; then
  again "not streaming on timeline $leader_timeline yet: $(printf %s "$lagging" | sed 's/.*"name": *"\([^"]*\)".*"state": *"\([^"]*\)".*/\1 (\2)/')"
fi
ok
