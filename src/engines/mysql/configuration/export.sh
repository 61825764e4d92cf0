# Returns the records of the given entries.
take_names "$@"
exported=$(get_records)
ok "$exported"
