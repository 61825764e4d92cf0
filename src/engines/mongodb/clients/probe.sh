# Prints the users whose password a primary rejects. Their sessions are unknown.
is_rejected() {
  user=$application password=$application_password database=$application_database
  case $(evaluate 'print("locked out: " + isLockedOut(logIn()));') in *'locked out: true'*) ;; *) return 1 ;; esac
}
# The shell is slow and large, so a round starts it as seldom as possible. The probe of the role has tested the administrator.
if [ "${first_login-}" = rejected ] && find_password "$admin"; then
  verdict="rejected $admin 0 0"
elif find_password "$application"; then
  verdict=$(test_login_once "$application" 0 0 is_rejected)
else
  exit 0
fi
echo "$verdict"
case $verdict in rejected*)
  password=
  evaluate 'if (!run(logIn(), {isMaster: 1}).setName) print("standalone");' ;;
esac
