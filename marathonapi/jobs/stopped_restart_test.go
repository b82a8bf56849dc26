package jobs_test

import (
	"testing"
	"time"

	"stadion/marathonapi/status/explain"
)

func TestEndOfFailedRestartIsNotCalledRollback(t *testing.T) {
	r := newReleaseRig(t)
	r.must(200, "POST /v2/apps/shop/web/restart?rollback=timeout=30s", "")
	r.wait(time.Minute)

	versions := r.Snapshot().SpecVersions("/shop/web")
	r.equal(len(versions), 3)
	r.equal(explain.DescribeVersion(versions[1], versions[2]).Of("it"), "kept it unchanged after a stopped restart")
}
