/*
Package status builds the views that the web UI, the command line and /v2/status show to users, so that all three agree.

	list.go         counting, sorting and paging of apps, pods and groups
	search.go       search terms
	detail.go       a single app, pod or group
	facts.go        the summary of a definition
	instances.go    running and terminated instances
	history.go      the history of changes and failures
	deployments.go  running and finished deployments
	diff.go         differences between definitions
	plan.go         the preview of a change

Every result is a pure function of a snapshot, the current time and the client's permissions. Statuses, explanations and
advice come from marathonapi/explain. The response types are defined in marathonapi/types.
*/
package status
