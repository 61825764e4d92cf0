# Defines `run`, which runs a statement in the database with the extension: the one that the image creates.
database=$(env_or_file POSTGRES_DB POSTGRESQL_DATABASE)
run() { psql -XAtqw -v ON_ERROR_STOP=1 -U "$user" -d "${database:-postgres}" -c "$1"; }
