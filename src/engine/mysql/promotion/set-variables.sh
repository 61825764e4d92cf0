# Sets variables: names and values alternate.
switch "$@"
ok
