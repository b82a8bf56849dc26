package jobs_test

import (
	"testing"
	"time"
)

// releaseSuccessor releases the new app /shop/new without starting it, and postpones the deletion of /shop/web and /shop/report.
func (r *releaseRig) releaseSuccessor() (record string) {
	r.release("?rollback=false", []string{shopApp("new", "one", "")}, nil, `,"delete":[{"id":"/shop/web"},{"job":"metronome/shop.report"}]`)
	return "/v2/releases/" + r.version
}

func TestEditOfSuspendedAppDoesNotFinishItsRelease(t *testing.T) {
	r := newReleaseRig(t)
	record := r.releaseSuccessor()

	r.wait(time.Second)
	r.must(200, "PUT /v2/apps/shop/new?force=true", `{"instances":0}`)
	r.wait(time.Second)
	r.must(200, "PUT /v2/apps/shop/new?force=true", `{"cmd":"corrected"}`)
	r.wait(time.Minute)
	r.expectField(record, "[state,deletions.#.state]", `["Open",["pending","pending"]]`)

	r.must(200, "PUT /v2/apps/shop/new?force=true", `{"instances":1}`)
	r.startTasks()
	r.wait(time.Minute)
	r.expectField(record, "[state,deletions.#.state]", `["Done",["applied","applied"]]`)
}
