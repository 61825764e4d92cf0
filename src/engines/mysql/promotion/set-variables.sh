# Sets variables: names and values alternate.
set_variables "$@"
ok
