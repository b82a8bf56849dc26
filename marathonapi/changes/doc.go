// Package changes turns a request to /v2/changes or /v2/releases into a core.Change, and plans its effects on jobs and its deletions.
// That includes the manual rollbacks of apps, pods, groups and jobs. Planning reads only a snapshot, so the explorer of releases uses
// it too.
package changes
