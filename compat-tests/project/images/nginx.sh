#!/bin/bash
# The entry point of the stand-in for the image nginx.
set -eu
shopt -s nullglob
[ "$1" = nginx ] || exec "$@"

# Only exported variables are replaced, so that those of nginx remain.
for template in /etc/nginx/templates/*.template; do
	envsubst "$(compgen -e -P '$')" <"$template" >"/etc/nginx/conf.d/$(basename "$template" .template)"
done
exec "$@"
