/*
Package core defines the domain types that all other packages share: paths, timestamps, run specs (apps and pods),
groups, instances and their tasks, deployments, jobs, events and errors.

The project's specifications are in the same directory. design.md contains the glossary, with the equivalent terms in
Marathon, Mesos and Kubernetes, and traces a request and a status update through the code. behaviour.md lists the
scheduler's invariants, and reliability.md its guarantees. documents_test.go checks these documents against the code.

The package does not read the clock and does no I/O. Values are immutable once they are shared. To change a value, copy
it and modify the copy. This rule makes it safe to read a published snapshot without a lock.

# JSON representation

App, Pod and Group encode to the normalized JSON of Marathon's API, and the store saves the same bytes. Deprecated input
forms never reach this package, because marathonapi/definitions converts them when it parses a request.

# Goal and condition

An Instance has a Goal, which is its desired state (Running, Stopped or Decommissioned), and a Condition, which is its
observed state. A table in condition.go defines the allowed transitions between conditions.
*/
package core
