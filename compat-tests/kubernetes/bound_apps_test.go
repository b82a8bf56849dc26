package kubernetes

import (
	"testing"

	"stadion/compat-tests/harness"
)

// On Kubernetes, ten workers follow their server through a crash and an upgrade. They then move to Mesos and
// stay bound to the server on Kubernetes.
func TestWorkersFollowTheirServer_Slow(t *testing.T) {
	s := dev(t)
	pool := harness.StartWorkerPool(t, s.API, object{"container": webService(t.TempDir())["container"]})
	pool.CheckCrashAndUpgrade()
	s.Must("PATCH", "/v2/apps/pool/worker?force=true",
		object{"labels": object{"STADION_BOUND_TO": "/pool/server", "STADION_ENGINE": "mesos"}})
	pool.AwaitWorkers()
}
