# Runs the statements $1, and returns their output.
rows=$(printf '%s\n' "$1" | sql)
ok "$rows"
