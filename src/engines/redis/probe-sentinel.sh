# Prints the state of every master that the sentinel monitors, each answer after `== NAME`, and `== end` last. Changes nothing.
masters=$(cli SENTINEL MASTERS) || exit
echo '== masters'
print_reply "$masters"
previous=
printf '%s\n' "$masters" | while read -r line; do
  if [ "$previous" = name ]; then
    for subcommand in replicas sentinels ckquorum; do
      printf '== %s %s\n' "$subcommand" "$line"
      cli SENTINEL "$subcommand" "$line"
    done
  fi
  previous=$line
done
echo '== end'
