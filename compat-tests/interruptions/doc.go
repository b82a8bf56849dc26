// Package interruptions searches for a moment at which an interruption splits a release.
//
// An operation is a real command that changes a group with apps and jobs: "stadion deploy --prune", "stadion delete" or
// "stadion rollback". The search first runs it without an interruption, and records its requests, the leader's transactions and
// the result. It therefore knows none of the routes that the command uses. It then repeats the operation in a new group for
// each point:
//
//	before and after every request      the command gets Ctrl-C or SIGKILL, loses the connection, or only has to wait
//	before and after every transaction  the leader kills itself at a failpoint and is restarted
//
// At that moment, a second pipeline may deploy into the group, the command's token may be revoked, and the previous release of
// Stadion may lead for a while.
//
// Every definition has a revision. The result is read from Marathon's API, the job APIs and the emulator's record of tasks. When
// the group is at rest, these rules must hold:
//
//	atomicity  Nothing has changed, or the result equals that of the uninterrupted run.
//	tasks      Each app has one task with its revision, and no unchanged app was restarted.
//	order      No job was saved or pruned before all new versions of the apps had run for the healthy time.
//	pipeline   Nothing that the second pipeline has deployed is lost.
//	exit code  The exit code agrees with the result.
//	output     The printed fate of the jobs and of the whole change is true.
//	preview    The dry run changes nothing, and names exactly the apps and jobs that the uninterrupted run changes.
//	audit log  The log names every app and job that has changed, and none if nothing has changed.
//
// By default, a fixed sample of the points runs. "make test-long LONG=interruptions" runs all of them, and the tests of upgrades and
// rollbacks of the servers. Each failure prints the flags that repeat it.
package interruptions
