package handlers

import (
	"fmt"
	"strings"
	"testing"
)

func TestConfigFilesAreChecked(t *testing.T) {
	r := uiRig(t)
	const file = `"volumes":[{"containerPath":"/etc/a.conf","content":"a"}]`
	const job = `{"id":"report","run":{"cpus":1,"mem":32,"disk":0,` + file + `,%s}}`

	r.must(201, "POST", "/v2/apps", `{"id":"/web","container":{"docker":{"image":"nginx"},`+file+`}}`)
	r.must(201, "POST", "/v1/jobs", fmt.Sprintf(job, `"docker":{"image":"nginx"}`))

	half := strings.Repeat("x", 64<<10+1)
	r.must(422, "POST", "/v2/apps", `{"id":"/big","cmd":"run","container":{"type":"MESOS","volumes":[
		{"containerPath":"a","content":"`+half+`"},{"containerPath":"b","content":"`+half+`"}]}}`).expectText(t, "bytes of content")
	r.must(422, "POST", "/v2/pods", `{"id":"/big","volumes":[{"name":"v","content":"`+half+`"}],"containers":[{"name":"c",
		"resources":{"cpus":1,"mem":32},"volumeMounts":[{"name":"v","mountPath":"a"},{"name":"v","mountPath":"b"}]}]}`).
		expectText(t, "bytes of content")
}

// Neither the size of a file nor the number of other changes shortens its comparison. The history has a limit.
func TestDiffOfConfigFileIsComplete(t *testing.T) {
	r := uiRig(t)
	app := func(id, value string) string {
		var env, content []string
		for n := range 20 {
			env = append(env, fmt.Sprintf(`"A%d":%q`, n, value))
		}
		for n := range 3000 {
			content = append(content, fmt.Sprintf("<%s_%d>", value, n))
		}
		return fmt.Sprintf(`{"id":%q,"cmd":"run","instances":0,"env":{%s,"CONF":%q}}`, id, strings.Join(env, ","),
			strings.Join(content, "\n"))
	}

	r.must(201, "POST", "/v2/apps", app("/a", "old"))
	r.must(201, "POST", "/v2/apps", app("/b", "new"))
	r.must(200, "PUT", "/v2/apps/a?dryRun=true&embed=plan", app("/a", "new")).expectText(t, "-<old_2999>", "+<new_2999>", "and 8 more")
	r.must(200, "GET", "/ui/diff?a=/a&b=/b", "").expectText(t, "<del><old_2999></del>", "<ins><new_2999></ins>")
	if body := r.must(200, "GET", "/ui/diff?a=/a&b=/b", "").body; strings.Contains(body, "<old_0>") {
		t.Error("the page contains a line of the file as markup")
	}

	r.must(200, "PUT", "/v2/apps/a?force=true", app("/a", "new"))
	r.must(200, "GET", "/ui/apps/a?tab=history", "").expectText(t, "<del><old_0></del>", "lines not shown")
}
