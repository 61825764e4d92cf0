# Prints the rule of ACL SETUSER that adds the password of this server. The password itself stays in the container.
[ -n "$password" ] || failed "the server has no password"
digest=$(printf %s "$password" | sha256sum) || failed "the container has no sha256sum"
printf '#%s' "${digest%% *}"
