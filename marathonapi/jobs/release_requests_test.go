package jobs_test

import "testing"

func TestRejectionOfReleaseNamesTheMistake(t *testing.T) {
	needs := func(id string) string { return `,"dependencies":[{"id":"/shop/` + id + `"}]` }
	report := shopJob("report", "two", "")

	for want, body := range map[string]string{
		"unknown field":                     releaseBody(nil, []string{report}, `,"job":[]`),
		"app":                               releaseBody(nil, []string{report}, `,"delete":[{"id":"/shop/web","app":1}]`),
		"/shop is a group":                  releaseBody(nil, []string{report}, `,"delete":[{"id":"/shop"}]`),
		"/shop/b and /shop/a form a cycle":  releaseBody(nil, []string{shopJob("a", "", needs("b")), shopJob("b", "", needs("a"))}, ""),
		"define the job /shop/report twice": releaseBody(nil, []string{report, shopJob("a", "", ""), report}, ""),
	} {
		t.Run(want, func(t *testing.T) {
			r := newReleaseRig(t)
			r.expectContains(r.must(422, "POST /v2/releases", body), want)
		})
	}
}
