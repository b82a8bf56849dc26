#!/bin/bash
# The entry point of the stand-in for the image nginx.
set -eu
shopt -s nullglob
[ "$1" = nginx ] || exec "$@"

# Only exported variables are replaced, so that those of nginx remain.
for template in /etc/nginx/templates/*.template; do
	output=/etc/nginx/conf.d/$(basename "$template" .template)
	envsubst "$(compgen -e -P '$')" <"$template" >"$output"
done
exec "$@"
