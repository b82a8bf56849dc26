#!/bin/sh
# Releases a version to one environment. Usage: sh release.sh ENVIRONMENT TAG
#
# Build the image first, and push it unless you use "stadion dev":
#   docker build -t shop-web:1.0 web
# Create the passwords once, before the first release of an environment:
#   for name in db backup redis; do openssl rand -hex 16 | tr -d '\n' | stadion secret set staging/shop/$name; done
set -eu
cd "$(dirname "$0")"
stage=$1
tag=$2
set -- --var-file "environments/$stage.yaml"

stadion validate apps --strict --offline "$@" --var "tag=$tag" --var nginx_conf=@nginx.conf
stadion deploy apps/stores "$@"
stadion run --from apps/web.yaml "$@" --var "tag=$tag" -- python migrate.py
stadion deploy apps --prune "/$stage/shop" --yes "$@" --var "tag=$tag" --var nginx_conf=@nginx.conf
