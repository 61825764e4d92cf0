# The accounts whose passwords the pod has. Needs $admin, $admin_password, $application and $application_password.
# Sets $account_password for the user $1. Fails if there is none, or the name would need quoting.
find_password() {
  case $1 in
    '' | *[!A-Za-z0-9_.-]*) account_password= ;;
    "$admin") account_password=$admin_password ;;
    "$application") account_password=$application_password ;;
    *) account_password= ;;
  esac
  [ -n "$account_password" ]
}
if [ "$application" = "$admin" ]; then application=; fi
