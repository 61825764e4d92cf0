# Returns the records of the entries in the arguments, in Base64.
records=$(print_records "$@")
encoded=$(printf '%s\n' "$records" | base64)
encoded=$(printf %s "$encoded" | tr -d '\n')
ok "$encoded"
