#!/bin/sh
# Runs before the web app, the worker and the migration.
export REDIS_URL="redis://$REDIS_HOST?socket_timeout=5" PGUSER=shop
exec "$@"
