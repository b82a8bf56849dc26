package e2e

import (
	"regexp"
	"testing"

	"stadion/compat-tests/harness"
)

// On Mesos, ten workers follow their server through a crash and an upgrade, and the UI links to it.
func TestWorkersFollowTheirServer(t *testing.T) {
	s := harness.Dev(t)
	harness.StartWorkerPool(t, s.API, nil).CheckCrashAndUpgrade()
	worker, server := s.RunningTasks(t, "/pool/worker", 10)[0], s.RunningTasks(t, "/pool/server", 1)[0]
	awaitResponse(t, s, "/ui/apps/pool/worker?tab=configuration", `<dt>Bound to</dt><dd><a href="[./]*apps/pool/server">`)
	awaitResponse(t, s, "/v2/status/instances/"+worker.ID, `"boundTo":"`+regexp.QuoteMeta(server.ID))
	awaitResponse(t, s, "/ui/instances/"+worker.ID, `<dt>Bound to</dt><dd><a href="[./]*instances/pool_server\.`)
}
