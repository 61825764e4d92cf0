# Follows `start-position.sh`: returns the saved credentials and that position, for `demote.sh`.
file=$(credentials_file)
credentials=$(cat "$file")
log_file=$(printf %s "$first" | od -An -v -tx1 | tr -d ' \n')
if [ -z "$log_file" ]; then failed "the name of the binary log cannot be encoded"; fi
ok "$credentials LOG_FILE=$log_file"
