package handlers

import (
	"encoding/json"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/marathonapi/dryrun"
)

// changeRoutes returns the mutating routes, with paths that exist in the state filled(1, 3) plus the deployment d.
func changeRoutes() map[string]Route {
	task := string(runningInstance(testApp("/group-0/app-0", 0), 1).Tasks[0].ID)
	fill := strings.NewReplacer("{id+}", "group-0/app-0", "{task}", task, "{id}", "d", "{instance}", "i", "{path+}",
		"x")
	out := map[string]Route{}
	for _, r := range Routes() {
		if r.Method != http.MethodGet {
			out[r.Method+" "+fill.Replace(r.Pattern)] = r
		}
	}
	return out
}

func stateWithDeployment() (*Server, *staticLoop) {
	st := populatedState(1, 3)
	st.PutDeployment(&core.Deployment{ID: "d", Steps: []core.Step{{Actions: []core.Action{{Spec: "/group-0/app-0"}}}}})
	return staticServer(st)
}

// A dry run changes nothing on any route. The route either supports it or rejects the request.
func TestNoChangeIgnoresDryRun(t *testing.T) {
	s, l := stateWithDeployment()
	for path, route := range changeRoutes() {
		l.commands = nil
		method, path, _ := strings.Cut(path, " ")
		w := send(s, method, path+"?dryRun=true", "")
		if len(l.commands) != 0 {
			t.Errorf("%s %s?dryRun=true sent the commands %v to the loop, want none", method, path, l.commands)
		}
		if has := slices.Contains(route.Query, "dryRun"); !has &&
			(w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), "does not support dry runs")) {
			t.Errorf("%s %s?dryRun=true: %d %s", method, path, w.Code, w.Body)
		}
	}
}

// A safety parameter that is misspelled or is neither true nor false causes a rejection instead of being ignored.
func TestInvalidSafetyParametersAreRejected(t *testing.T) {
	refused := regexp.MustCompile(`Nothing was changed\.`)
	s, l := stateWithDeployment()
	for path, route := range changeRoutes() {
		method, path, _ := strings.Cut(path, " ")
		queries := []string{"dryRun=1", "dryRun", "dryRun=", "dryRun=yes", "dryRun=true%20", "dryrun=true",
			"dry-run=true", "dry_run=true", "DryRun=false", "dry=true", "dry-run-only=true",
			"dryRun=false&dryRun=true", "dryRun=true&dryRun=false", "force=true?dryRun=true", "x=1;dryRun=true",
			"x=1?dry_run=true"}
		for _, known := range route.Query {
			if known == "force" {
				continue
			}
			queries = append(queries, strings.ToUpper(known)+"=true", known[:1]+"_"+known[1:]+"=x",
				known[:1]+"-"+known[1:],
				known+"s=x", known+"name=x", "only_"+known+"=x", known[:len(known)-1]+"=true", known[:1]+known[2:]+"=x",
				known[1:2]+known[:1]+known[2:]+"=true")
			if !boolParams[known] && known != "embed" { // embed only selects parts of the response
				queries = append(queries, known+"=", known)
			}
			if boolParams[known] {
				queries = append(queries, known+"=1", known+"=yes", known+"=true;x", known+"=true&"+known+"=false")
			}
		}

		for _, q := range queries {
			l.commands = nil
			w := send(s, method, path+"?"+q, "")
			if w.Code != http.StatusBadRequest || !refused.MatchString(w.Body.String()) || len(l.commands) != 0 {
				t.Errorf("%s %s?%s = %d %s, commands %v; want 400 and no commands", method, path, q, w.Code, w.Body, l.commands)
			}
		}
	}
}

// The error for an unknown parameter suggests the intended name.
func TestUnknownNameIsCorrected(t *testing.T) {
	for query, want := range map[string]string{"/v2/apps/group-0/app-0/tasks?hostname=other": "Did you mean host?",
		"/v2/groups?dry=true": "Did you mean dryRun?"} {
		s, l := stateWithDeployment()
		if w := send(s, "DELETE", query, ""); w.Code != 400 || !strings.Contains(w.Body.String(), want) ||
			len(l.commands) != 0 {
			t.Errorf("%s: %d %s, want 400 and %q", query, w.Code, w.Body, want)
		}
	}
}

// Parameters that existing Marathon clients send are still accepted.
func TestParametersOfMarathonsClients(t *testing.T) {
	s, l := stateWithDeployment()
	for _, q := range []string{"force=True", "force=False", "force=false", "force=", "force", "partialUpdate=false",
		"dryRun=false", "_=1589000000", "force=0", "force=1", "force=None", "forceUpdate=true",
		"embed=x&Embed=y", "scale=2", "unknown=1", "force=true&force=true", "r=1", "v=2", "on=1"} {
		l.commands = nil
		if w := send(s, "PUT", "/v2/apps/group-0/app-0?"+q, `{"id":"/group-0/app-0","cmd":"true"}`); w.Code != 200 ||
			len(l.commands) != 1 {
			t.Errorf("query %s: response = %d %s, want 200 and one command", q, w.Code, w.Body)
		}
	}

	if w := send(s, "GET", "/v2/apps?dryRun=1&EMBED=x&Force=2", ""); w.Code != 200 {
		t.Errorf("a read: %d %s", w.Code, w.Body)
	}
}

// A dry run reports which tasks a kill would stop and what a rollback would change.
func TestDryRunOfKillsAndReverts(t *testing.T) {
	task := string(runningInstance(testApp("/group-0/app-0", 0), 1).Tasks[0].ID)
	for _, c := range []struct {
		method, path, body, want string
		start, stop              int
	}{
		{"DELETE", "/v2/apps/group-0/app-0/tasks?dryRun=true", "", "kill", 3, 3},
		{"DELETE", "/v2/apps/group-0/app-0/tasks?wipe=true&dryRun=true", "", "kill", 3, 3},
		{"DELETE", "/v2/apps/group-0/app-0/tasks?scale=true&dryRun=true", "", "update", 0, 3},
		{"DELETE", "/v2/apps/group-0/app-0/tasks/" + task + "?dryRun=true", "", "kill", 1, 1},
		{"DELETE", "/v2/apps/group-0/app-0/tasks/" + task + "?scale=true&dryRun=true", "", "update", 0, 1},
		{"POST", "/v2/tasks/delete?dryRun=true", `{"ids":["` + task + `"]}`, "kill", 1, 1},
		{"POST", "/v2/tasks/delete?dryRun=true&scale=true", `{"ids":["` + task + `"]}`, "update", 0, 1},
	} {
		s, l := stateWithDeployment()
		w := send(s, c.method, c.path, c.body)
		checkOpenAPI(t, c.method, c.path, c.body, reply{w.Result(), w.Body.String()})
		var p dryrun.Response
		if err := json.Unmarshal(w.Body.Bytes(), &p); w.Code != 200 || err != nil || len(p.Changes) != 1 {
			t.Fatalf("%s %s: response = %d %s, %v; want 200 with one change", c.method, c.path, w.Code, w.Body, err)
		}
		if got := p.Changes[0]; got.Change != c.want || got.Start != c.start || got.Stop != c.stop ||
			len(got.Stopped) != c.stop {
			t.Errorf("%s %s: change = %+v, want the kind, starts and stopped instances of the case",
				c.method, c.path, got)
		}
		if len(l.commands) != 0 {
			t.Errorf("%s %s sent the commands %v to the loop, want none", c.method, c.path, l.commands)
		}
	}
}

// A dry run of a rollback describes the reverting change. Only stopping the deployment changes nothing else.
func TestDryRunOfARevert(t *testing.T) {
	r := newRig(t, Config{}, func(_ *machine.Config) {})
	id := r.must(201, "POST", "/v2/apps", `{"id":"/a","cmd":"sleep 1"}`).Header.Get(deploymentHeader)
	if res := r.must(200, "DELETE", "/v2/deployments/"+id+"?dryRun=true", ""); !strings.Contains(res.body,
		`"change":"remove"`) {
		t.Errorf("revert: %s", res.body)
	}
	if res := r.must(200, "DELETE", "/v2/deployments/"+id+"?dryRun=true&force=true",
		""); res.body != `{"steps":[],"changes":[],"lockedBy":[]}` {
		t.Errorf("stop: %s", res.body)
	}
	r.must(404, "DELETE", "/v2/deployments/x?dryRun=true", "")
	if res := r.must(200, "GET", "/v2/deployments", ""); !strings.Contains(res.body, id) {
		t.Errorf("after the trials: %s", res.body)
	}
	r.must(200, "DELETE", "/v2/deployments/"+id, "")
	r.must(404, "GET", "/v2/apps/a", "")
}
