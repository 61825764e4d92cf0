# Runs statements, and returns their output.
statements=$1

rows=$(printf '%s\n' "$statements" | sql)
ok "$rows"
