#!/bin/bash
# The entry point of the stand-in for the image redis.
set -eu
case $1 in -* | *.conf) set -- redis-server "$@" ;; esac
[[ $1 = redis-server && $UID = 0 ]] || exec "$@"

chown -R redis .
umask 077
# The official build turns the protected mode off.
exec setpriv --reuid redis --regid redis --clear-groups "$@" --protected-mode no
