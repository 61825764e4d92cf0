# Adds a password to the default user, by the hash on the standard input. Any other rule could end the need for a login.
IFS= read -r rule
case $rule in '#'*[!0-9a-f]*) rule= ;; '#'*) ;; *) rule= ;; esac
[ ${#rule} = 65 ] || failed "no hash of a password was received"
printf %s "$rule" | send OK -x ACL SETUSER default || exit
echo "the server accepts the password of $1 too, until its next start"
