#!/bin/bash
# The entry point of the stand-in for the image postgres.
set -euo pipefail
[[ $1 != -* ]] || set -- postgres "$@"
[ "$1" = postgres ] || exec "$@"

if [ -n "${POSTGRES_PASSWORD_FILE:-}" ]; then
	POSTGRES_PASSWORD=$(cat "$POSTGRES_PASSWORD_FILE")
	export POSTGRES_PASSWORD POSTGRES_PASSWORD_FILE=
fi

install -d -m 700 "$PGDATA" || true # Only the owner and root can change the mode.
if [ $UID = 0 ]; then
	chown -R postgres "$PGDATA"
	exec setpriv --reuid postgres --regid postgres --clear-groups "$0" "$@"
fi

# The variables have no effect on existing data.
[ ! -s "$PGDATA/PG_VERSION" ] || exec "$@"

user=${POSTGRES_USER:-postgres}
database=${POSTGRES_DB:-$user}
method=${POSTGRES_HOST_AUTH_METHOD:-scram-sha-256}
[ "$method" = trust ] || : "${POSTGRES_PASSWORD:?a new database needs a password}"
initdb -U "$user" --pwfile <(echo "${POSTGRES_PASSWORD:-}")
echo "host all all all $method" >>"$PGDATA/pg_hba.conf"
echo "listen_addresses = '*'" >>"$PGDATA/postgresql.conf"

# This temporary server responds on the Unix socket, which misleads a health check that does not use TCP.
pg_ctl start -o "-c listen_addresses=''"
[ "$database" = postgres ] || createdb -U "$user" "$database"
pg_ctl stop
exec "$@"
