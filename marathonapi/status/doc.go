/*
Package status makes what people are shown, once for the web UI, the command line and /v2/status (ui.md U-10).

	types.go        the answers, which clients decode too
	list.go         apps, pods and groups: count, sort, cut into pages; search.go: the words of a search
	detail.go       one of them; facts.go: its definition in words
	instances.go    instances, running and ended
	history.go      who changed what
	deployments.go  deployments, running and ended
	diff.go         how definitions differ
	plan.go         what a change would do

All of it is a pure function of a snapshot, the time and what the reader may see. Statuses, sentences and advice come from
core/explain.
*/
package status
