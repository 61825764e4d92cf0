# The variables for `accounts.sh`. Of the lists of Bitnami, only the first user counts.
admin=${user:-root} admin_password=$(env_or_file MONGO_INITDB_ROOT_PASSWORD MONGODB_ROOT_PASSWORD)
first_of() { set -- "$(env_or_file "$1")" && printf %s "${1%%[,;]*}"; }
application=$(env_or_file MONGODB_USERNAME) application_password=$(env_or_file MONGODB_PASSWORD) application_database=$(env_or_file MONGODB_DATABASE)
if [ -z "$application" ]; then
  application=$(first_of MONGODB_EXTRA_USERNAMES) application_password=$(first_of MONGODB_EXTRA_PASSWORDS)
  application_database=$(first_of MONGODB_EXTRA_DATABASES)
fi
# The official image creates no user from these variables, which a pod may share with its application.
if [ -z "$application_database" ] || [ ! -d /opt/bitnami ]; then application=; fi
