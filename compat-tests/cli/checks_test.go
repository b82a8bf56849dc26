package cli

import (
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// checkedApp is an app without mistakes. It has no instances, so its deployments finish at once.
const checkedApp = `{"id":%q,"cmd":"run","instances":0,"secrets":{"s":{"source":"key"}},"env":{"A":"a"},"dependencies":[],
	"container":{"type":"MESOS","volumes":[]},"labels":{"HAPROXY_GROUP":"external","HAPROXY_0_VHOST":"web.example"}}`

func startServerWithGateway(t *testing.T) (*shell, string) {
	t.Parallel()
	server := harness.Dev(t, "--simulated", "--gateway_http", "127.0.0.1:0")
	s := newShell(t, server.URL)
	s.run("printf value | stadion secret set key", 0)
	s.write("probe.json", app("/probe", `,"labels":{"HAPROXY_0_VHOST":"a"}`))
	s.until("stadion validate probe.json", "without a group")
	return s, server.URL
}

// fetchPage returns the unescaped HTML of a page. It submits the form unless that is nil.
func (s *shell) fetchPage(address string, form url.Values) string {
	s.Helper()
	method := http.MethodGet
	if form != nil {
		method = http.MethodPost
	}
	req, err := http.NewRequestWithContext(s.Context(), method, address, strings.NewReader(form.Encode()))
	if err != nil {
		s.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")

	res, err := http.DefaultClient.Do(req)
	if err != nil {
		s.Fatal(err)
	}
	defer res.Body.Close()
	page, err := io.ReadAll(res.Body)
	if err != nil {
		s.Fatal(err)
	}
	return html.UnescapeString(string(page))
}

// fetchWarnings returns the message and the remedy of each warning in a response of the API.
func (s *shell) fetchWarnings(request string) (text string) {
	s.Helper()
	type list struct {
		Warnings []struct{ Message, Remedy string }
	}
	var response struct {
		list
		Plan list
	}
	if err := json.Unmarshal([]byte(s.run("stadion cluster api "+request, 0)), &response); err != nil {
		s.Fatal(err)
	}

	for _, w := range append(response.Warnings, response.Plan.Warnings...) {
		text += strings.TrimSuffix(w.Message+"; "+w.Remedy, "; ") + "\n"
	}
	return strings.TrimSpace(text)
}

func TestEveryCommandReportsTheSameFindingOnce(t *testing.T) {
	s, server := startServerWithGateway(t)
	for n, c := range []struct {
		edit, want            string
		needsServer, needsYes bool
	}{
		{edit: "labels.HAPROXY_0_BACKEND_NETWORK_ALLOW_ACL=10.0.0.0/8", want: "did you mean", needsYes: true},
		{edit: "labels.HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL=127.0.0.0/8;10.0.0.0/8", want: "denied", needsYes: true},
		{edit: "labels.HAPROXY_0_BACKEND_HTTP_OPTIONS=http-request deny", want: "denied", needsServer: true, needsYes: true},
		{edit: "labels.STADION_RATE_LIMT=10", want: "STADION_RATE_LIMIT"},
		{edit: "labels.HAPROXY_GROUP-", want: "without a group"},
		{edit: `container.volumes=[{"containerPath":"/data","hostPath":"uploads","mode":"RW"}]`, want: "data is lost", needsYes: true},
		{edit: "env.A=${var.stage}", want: "not expanded"},
		{edit: `env={"A":{"secret":"s"}}`, want: "secret variables"},
		{edit: `dependencies=["/db"]`, want: "does not exist", needsServer: true},
	} {
		id := fmt.Sprint("/app", n)
		set := fmt.Sprintf("stadion set %s '%s'%s 2>&1", id, c.edit, wait)
		s.write("good.json", strings.ReplaceAll(fmt.Sprintf(checkedApp, id), "web.example", id[1:]+".example"))
		s.run("stadion deploy good.json --strict"+wait, 0)

		outputs := map[string]string{"set --yes": s.run(set+" --yes", 0)}
		finding := s.fetchWarnings("/v2/apps" + id + "/explain")
		outputs["why"] = s.run("stadion why "+id, 0)
		outputs["the app's page"] = s.fetchPage(server+"/ui/apps"+id, nil)

		// The variable refers to itself, so that it stays unexpanded in the file too.
		bad := strings.ReplaceAll(s.run("stadion show "+id+" --definition -o json", 0), "$${", "${")
		s.write("bad.json", bad)
		s.write("vars.yaml", "stage: ${var.stage}")
		const file = " bad.json --var-file vars.yaml 2>&1"
		outputs["validate of the stored app"] = s.run("stadion validate"+file, 0)

		// The stored mistake is not repeated, and prevents neither other changes nor its correction.
		s.run(fmt.Sprintf("stadion scale %s 1 --dry-run && stadion set %[1]s mem=64%s", id, wait), 0, "!warning")
		s.run("stadion deploy good.json --strict"+wait, 0)

		code := 0
		if c.needsYes {
			code = 2
		}
		outputs["set"] = s.run(set+" --dry-run", code)
		outputs["deploy"] = s.run("stadion deploy --dry-run"+file, code)
		outputs["rollback"] = s.run("stadion rollback "+id+" v2 --dry-run 2>&1", 0)
		outputs["validate"] = s.run("stadion validate --strict"+file, 2)
		outputs["the dry run"] = s.fetchWarnings("PUT '/v2/apps" + id + "?dryRun=true&embed=plan&embed=warnings' bad.json")
		outputs["the editor"] = s.fetchPage(server+"/ui/edit"+id, url.Values{"json": {bad}})
		if c.needsServer {
			s.run("stadion validate --offline --strict"+file, 0)
		} else {
			outputs["validate --offline"] = s.run("stadion validate --offline"+file, 0)
		}

		if !strings.Contains(finding, c.want) || strings.Contains(finding, "\n") {
			t.Fatalf("%s: /explain reports %q, want one finding with %q", c.edit, finding, c.want)
		}
		for source, output := range outputs {
			if count := strings.Count(output, finding); count != 1 {
				t.Errorf("%s reports %q %d times, want once", source, finding, count)
			}
		}
	}
}

func TestMistakeInAccessMustBeConfirmed(t *testing.T) {
	s, server := startServerWithGateway(t)
	good := fmt.Sprintf(checkedApp, "/web")
	bad := strings.Replace(good, `"labels":{`, `"labels":{"HAPROXY_0_AUHT":"a",`, 1)
	s.write("good.json", good)
	s.write("bad.json", bad)
	s.run("stadion deploy good.json"+wait, 0)

	s.run("stadion deploy bad.json --force", 2, "Nothing was changed", "--yes")
	s.write("shop.json", strings.Replace(bad, `"/web"`, `"/shop/web"`, 1))
	s.run("stadion deploy shop.json --prune /shop --yes --force", 2, "Nothing was changed", "without --prune")
	s.run("stadion set /web labels.HAPROXY_0_AUHT=a --force", 2, "Nothing was changed", "--yes")
	s.terminal("stadion deploy bad.json --force").await("Type /web:").press("y\n").expectExit(1, "Nothing was changed")
	form := url.Values{"json": {bad}, "deploy": {""}}
	if page := s.fetchPage(server+"/ui/edit/web", form); !strings.Contains(page, `name="anyway" value="labels.HAPROXY_0_AUHT"`) {
		t.Errorf("the editor does not offer to deploy anyway:\n%s", page)
	}
	s.run("stadion why /web", 0, "!AUHT")

	form.Set("anyway", "labels.HAPROXY_0_AUHT")
	s.fetchPage(server+"/ui/edit/web", form)
	s.run("stadion why /web", 0, "AUHT")
	s.run("stadion cluster api PUT /v2/apps/other bad.json", 0)
	s.run("stadion deploy shop.json --yes"+wait, 0, "AUHT")
	s.terminal("stadion set /shop/web labels.HAPROXY_0_AUHT=b --wait=false").await("Type /shop/web:").press("/shop/web\n").expectExit(0)
}

func TestMisspellingAndLossOfDataMustBeConfirmed(t *testing.T) {
	s, server := startServerWithGateway(t)
	const volumes = `[{"containerPath":"/data","hostPath":"data","mode":"RW"}]`
	for n, c := range []struct{ definition, page, field, reason string }{
		{`{"id":"NAME","cmd":"sleep 1000","instances":0,"container":{"type":"MESOS","volume":[]}}`, "new", "container.volume", "misspelled"},
		{`{"id":"NAME","instances":0,"container":{"docker":{"image":"a"},"volumes":` + volumes + `}}`, "new", "container.volumes.0.hostPath", "lose the data"},
		{`{"id":"NAME","run":{"cpus":0.1,"mem":32,"docker":{"image":"a"},"volumes":` + volumes + `}}`, "new-job", "run.volumes", "lose the data"},
	} {
		name := fmt.Sprint("db", n)
		s.write("db.json", strings.Replace(c.definition, "NAME", name, 1))
		s.run("stadion deploy db.json --force", 2, c.reason, "Nothing was changed", "--yes")
		s.terminal("stadion deploy db.json").await("Deploy anyway").press("y\n").expectExit(1, "Nothing was changed")

		form := url.Values{"json": {strings.Replace(c.definition, "NAME", name, 1)}, "deploy": {""}, "save": {""}}
		if page := s.fetchPage(server+"/ui/"+c.page, form); !strings.Contains(page, `name="anyway" value="`+c.field+`"`) {
			t.Errorf("the editor does not offer to accept %s:\n%s", c.field, page)
		}
		s.run("stadion list; stadion job list", 0, "!"+name)

		// A pipeline that repeats an accepted file changes nothing, so it needs no confirmation.
		s.run("stadion deploy db.json --yes --wait=false && stadion deploy db.json --wait=false", 0)
	}

	s.write("group.json", `{"id":"/team","aps":[{"id":"a","cmd":"sleep 1000"}],"groups":[]}`)
	s.run("stadion deploy group.json", 2, "misspelled", "Nothing was changed")

	s.write("owner.json", `{"id":"owner","cmd":"sleep 1000","instances":0,"maintainer":"shop"}`)
	s.run("stadion deploy owner.json --wait=false", 0, `unknown field "maintainer" is ignored`)
}

func TestFindingIsPrintedOnceForAppsAndJobs(t *testing.T) {
	s, server := startServerWithGateway(t)
	const variable = `,"secrets":{"s":{"source":"key"}},"env":{"A":{"secret":"s"}}`
	const job = `{"id":"job","run":{"cmd":"true","cpus":0.1,"mem":32` + variable + `}}`
	s.write("all.json", app("/a", variable)+app("/b", variable)+job)

	s.run("stadion validate all.json --strict", 2, `/a: secret variables .*also for /b, /job`, "Found 1 warning")
	s.run("stadion validate all.json --strict --offline", 0, `^note: .*also for /b, /job`)
	if page := s.fetchPage(server+"/ui/new-job", url.Values{"json": {job}}); !strings.Contains(page, "/job: secret variables") {
		t.Errorf("the editor of jobs lacks the finding:\n%s", page)
	}

	s.run("stadion deploy all.json"+wait, 0, `/job: secret variables .*also for /a, /b`, `!(?s)warning.*warning`)
	s.run("stadion deploy all.json"+wait, 0, "!warning")
	s.run("stadion why /job", 0, "secret variables")
}

func TestReleaseReportsTheSecretsOfDeletedApps(t *testing.T) {
	s, _ := startServerWithGateway(t)
	for _, name := range []string{"old", "new"} {
		s.write(name+".json", `{"id":"/g","apps":[{"id":"`+name+`","cmd":"run","instances":0}]}`)
	}

	s.run("printf value | stadion secret set g/old/key && stadion deploy old.json"+wait, 0)
	s.run("stadion deploy new.json --strict --dry-run", 0, "these secrets remain: g/old/key")
}
