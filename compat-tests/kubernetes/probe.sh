# shellcheck shell=sh
# Sourced by the tasks of TestTasksBehaveAlikeOnBothEngines. It writes NAME=VALUE lines to $REPORT.
# The first run exits with status 7. The second run reports its environment, and then the signals that it receives.
if [ ! -e "$REPORT.started" ]; then
	: >"$REPORT.started"
	exit 7
fi
try() { if (eval "$2") 2>/dev/null; then echo "$1=yes"; else echo "$1=no"; fi; }
{
	echo "user=$(id -u):$(id -g)"
	if [ . -ef "$MESOS_SANDBOX" ]; then echo directory=sandbox; else echo "directory=$(pwd)"; fi
	echo "hostname=$(hostname)"
	try pid-1 '[ $$ = 1 ]'
	for file in plain tool private; do echo "file-$file=$(stat -c '%u:%g %a' "$MESOS_SANDBOX/$file")"; done
	try writes-sandbox 'echo >"$MESOS_SANDBOX/new"'
	try writes-shm 'echo >/dev/shm/probe-$$ && rm /dev/shm/probe-$$'
	try reads-read-only 'ls "$READ_ONLY/marker" >/dev/null'
	try writes-read-only 'echo >"$READ_ONLY/new"'
	try writes-persistent 'echo >"$MESOS_SANDBOX/data/new"'
	env | sed 's/^/$/'
} >"$REPORT"

# The child reports whether it received SIGTERM before its parent asked it to exit.
(
	received=no stop=
	trap 'received=yes' TERM
	trap 'stop=yes' USR1
	: >"$REPORT.child"
	while [ -z "$stop" ]; do sleep 0.3; done
	echo "child-sigterm=$received" >>"$REPORT"
) &
child=$!
trap 'kill -s USR1 $child; wait $child; echo main-sigterm=yes >>"$REPORT"; exit 0' TERM
until [ -e "$REPORT.child" ]; do sleep 0.1; done
echo ready=yes >>"$REPORT"
wait
