# Returns the values of the entries in the arguments.
values=$(get_values "$*")
ok "$values"
