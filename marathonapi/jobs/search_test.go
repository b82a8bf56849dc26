package jobs_test

import "testing"

func TestSearchAppliesFiltersToJobs(t *testing.T) {
	r := newRig(t)
	r.create("sitemap", `,"labels":{"team":"shop"}`, `,"docker":{"image":"node:18"}`)
	r.create("other", "", "")
	r.must(201, "POST /v1/workflows", workflow("", `{"id":"a","job":"sitemap"}`))
	r.start("other")
	r.launch(1)
	r.must(200, "POST /v2/jobs/metronome/sitemap/pause", "")

	for search, want := range map[string]string{
		"image:node:18":       `["sitemap","w"]`,
		"node:18":             `["sitemap","w"]`,
		"NODE+site":           `["sitemap"]`,
		"team:shop":           `["sitemap"]`,
		"is:job+is:suspended": `["sitemap"]`,
		"is:running":          `["other"]`,
		"host:":               `["other"]`,
		"is:pod":              `[]`,
	} {
		r.expectField("/v2/jobs?q="+search, "jobs.#.name", want)
	}
	r.expectField("/v2/jobs?q=node", "jobs.0.match", "image node:18")
	r.must(400, "GET /v2/jobs?q=imgae:node", "")
}
