# The start of a script that reads the data of a stopped member in a helper pod. Sets $dir to its
# data directory, and puts the programs of PostgreSQL on the PATH. $input_file comes from another member.
input_file=$1 dir=$2
shift 2
# $dir is that of another member, whose StatefulSet may set another PGDATA.
if [ ! -e "$dir/PG_VERSION" ] && [ -e "${PGDATA-}/PG_VERSION" ]; then dir=$PGDATA; fi
for bin in /usr/lib/postgresql/*/bin /opt/bitnami/postgresql/bin /usr/pgsql-*/bin; do
  if [ -x "$bin/pg_controldata" ]; then PATH="$PATH:$bin"; fi
done

export LC_ALL=C
wait_for_input "$input_file"
