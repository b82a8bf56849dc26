/*
Package migrate creates Stadion's state from the API responses of a running Marathon. A server that starts with this
state continues where Marathon stopped: it uses the same framework ID and keeps the same tasks and volumes.

	fetcher, err := migrate.NewFetcher(migrate.Options{From: "http://marathon:8080"})
	src, err := fetcher.Fetch(ctx)        // GET requests to Marathon and its Mesos master
	st, report, err := migrate.Build(src) // no I/O
	err = report.Err()                    // what would be lost; only --force overrides it

# Rules of the package

  - Definitions are read as responses. A definition that violates a validation rule is imported with a warning.
  - Versions keep Marathon's timestamps, so a task is outdated here exactly if it was outdated there.
  - Tasks keep their IDs, and every resident instance keeps its own volumes, whether it runs or not.
  - The report lists every app, pod, running task and volume, and nothing is lost without an item that says so.

Marathon keeps working between Fetch and the server's first subscription. The state therefore holds a core.Adoption,
which makes the scheduler adopt the tasks that were relaunched in that time and leave other unknown tasks running.
*/
package migrate
