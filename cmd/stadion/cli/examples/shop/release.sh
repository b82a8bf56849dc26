#!/bin/sh
# Releases a version to one environment. Usage: sh release.sh ENVIRONMENT TAG
set -eu
cd "$(dirname "$0")"
stage=$1
set -- --var-file "environments/$stage.yaml" --var "tag=$2" --var conf=@web.conf --var program=@shop.py

stadion validate apps --strict --offline "$@"
stadion deploy apps/db.yaml --var-file "environments/$stage.yaml"
stadion run --from apps/web.yaml "$@" -- 'python3 -uc "$PROGRAM" migrate'
stadion deploy apps --prune "/$stage/shop" --yes "$@"
