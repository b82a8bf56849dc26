/*
Package assess decides whether apps, pods and jobs can move from Mesos to Kubernetes. "stadion assess", "stadion move"
and the move dialog of the web UI all show its findings.

The package performs no I/O. Callers pass the definitions and an Environment, which describes the cluster and the
gateway as far as they are known. If a check lacks a fact that it needs, it assumes the worst and reports a finding.

	checks.go            the table of checks
	checks_agent.go      what a task uses on its agent: Mesos, Docker, files and local services
	checks_names.go      the names by which a task calls others, and by which others find it
	checks_cluster.go    what a task needs from the cluster: nodes, Secrets and claims
	checks_data.go       the data that a move erases
	setup.go             the setup steps that a verdict can assume, such as a DNS forward
	subject.go           a common form of apps and pods that the checks read
	hosts.go             host names that only their context identifies, such as short names
	graph.go, order.go   the call graph and the proposed order
	text.go, html.go     the reports

To add a check, add a row to the table, a sentence to meanings.go, a case to TestChecks and
a row to cmd/stadion/docs/reference-assessment.md. Users filter
reports by the names of checks, so a name must not change. A finding must not quote the value of a variable or a
command, because either can contain credentials. If a check omits a finding because it assumes that a setup step has
been done, it must record that step with inspection.require.
*/
package assess
