# Prints where the pools connect: as the admin console has them, or else as they are configured.
if log_in; then
  # With a fallback, any client adds a row before its login, and chooses the name. That must start no row or section.
  databases=$(console 3 --record-separator-zero -c 'SHOW DATABASES' | tr '=\n\0' '  \n')
  [ -n "$databases" ] && settings=$(console 3 -c 'SHOW CONFIG') || exit 1
  printf '== databases\n%s\n== pool_mode\n' "$databases"
  printf '%s\n' "$settings" | values_of "pool_mode$tab"
  # The console lists only those databases of the fallback that have had a client.
  printf '%s\n' "$configuration" | values_of '[databases] *=' | while read -r target; do
    printf '== fallback\nname\thost\tport\tpool_mode\n*\t%s\t%s\t%s\n' \
      "$(option_of host "$target")" "$(option_of port "$target")" "$(option_of pool_mode "$target")"
  done
  # Older versions do not know the statement.
  echo '== state'
  console 3 -c 'SHOW STATE' 2>/dev/null || true
else
  printf '== refusal\n%s\n== databases\nname\thost\tport\n' "$refusal"
  printf '%s\n' "$configuration" | values_of '[databases] ' | while IFS='=' read -r name target; do
    printf '%s\t%s\t%s\n' "$name" "$(option_of host "$target")" "$(option_of port "$target")"
  done
fi
