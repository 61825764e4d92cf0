# Checks that all members stream from the leader $1 on its timeline, except the member $2, if given.
list=$(fetch "$base/cluster" | tr '{' '\n' | sed -n '/"role": /p')
timeline() { sed -n 's/.*"timeline": *\([0-9]*\).*/\1/p'; }
leads=$(printf '%s\n' "$list" | sed -n '/"role": *"leader"/p')
case $leads in *"\"name\": \"$1\""*) ;; *) again "$1 is not the leader" ;; esac
on=$(printf '%s\n' "$leads" | timeline)
list=$(printf '%s\n' "$list" | grep -v -e '"role": *"leader"' ${2:+-e "\"name\": \"$2\""}) || ok
late=$(printf '%s\n' "$list" | grep -ve '"state": "streaming"' -e '"state": "running"' | head -n 1)
if [ -z "$late" ]; then
  late=$(printf '%s\n' "$list" | grep -v "\"timeline\": $on[,}]" | head -n 1)
fi
if [ -n "$late" ]; then
  again "not streaming on timeline $on yet: $(printf %s "$late" | sed 's/.*"name": *"\([^"]*\)".*"state": *"\([^"]*\)".*/\1 (\2)/')"
fi
ok
