# The variables for `accounts.sh`, before a search for a login changes $user.
admin=$user admin_password=$password
application=$(env_or_file POSTGRES_USER POSTGRESQL_USERNAME) application_password=$(env_or_file POSTGRES_PASSWORD POSTGRESQL_PASSWORD)
