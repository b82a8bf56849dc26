/*
Package importer creates Stadion's state from the API responses of a running Marathon. A server that starts with this
state continues where Marathon stopped: it uses the same framework ID and keeps the same tasks and volumes.

	fetcher, err := importer.NewFetcher(importer.Options{From: "http://marathon:8080"})
	src, err := fetcher.Fetch(ctx)         // GET requests to Marathon and its Mesos master
	st, report, err := importer.Build(src) // no I/O
	err = report.Err()                     // fails if a definition, task or volume would be lost

Fetch also reads the earlier versions of all definitions, up to a limit on time and size. That can take minutes, during
which users may change apps. To catch up with those changes, call FetchCurrent and BuildUpdate, which skip the history.

# Rules of the package

  - Definitions are parsed as Marathon's responses rather than as new requests. A definition that violates a
    validation rule is therefore imported, with a warning.
  - Versions keep Marathon's timestamps, so a task is outdated in Stadion only if it was outdated in Marathon.
  - Tasks keep their IDs, and every resident instance keeps its own volumes, whether it runs or not.
  - Running deployments keep their IDs and steps, and the scheduler continues them.
  - The report lists every app, pod, running task and volume. If anything cannot be taken over, its item in the report
    says so.

Marathon keeps working between Fetch and the server's first subscription. For example, it may replace a task that has
crashed. The scheduler adds such a task to its app when Mesos reports it, and leaves all other unknown tasks running.
*/
package importer
