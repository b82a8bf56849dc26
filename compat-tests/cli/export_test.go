package cli

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"stadion/compat-tests/harness"
)

// randomEstate creates definitions from few names, so that they often share names and routes, and often call each other.
type randomEstate struct {
	*rand.Rand
	api *harness.API
	ids []string // of the apps and pods
}

func (e *randomEstate) pick(values ...string) string { return values[e.IntN(len(values))] }

func (e *randomEstate) group() string { return e.pick("a", "a-b", "b", "b/a", "c", "d", "e", "jobs-a") }

func (e *randomEstate) id() string {
	return "/" + e.group() + "/" + e.pick("b-c", "c", "c-b", "web", "web-a", "db")
}

func (e *randomEstate) address() string {
	segments := strings.Split(e.id()[1:], "/")
	slices.Reverse(segments)
	task := strings.Join(segments, e.pick("-", ".")) + e.pick(".marathon.mesos", ".marathon.autoip.dcos.thisdcos.directory")
	return e.pick(task, task, task, e.vip()+".marathon.l4lb.thisdcos.directory") + e.pick("", fmt.Sprint(":", 7000+e.IntN(100)))
}

func (e *randomEstate) vip() string { return fmt.Sprint("vip", e.IntN(6)) }

func (e *randomEstate) labels() map[string]string {
	host := fmt.Sprintf("h%d.z%d.example", e.IntN(4), e.IntN(3))
	labels := map[string]string{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": host, "HAPROXY_0_PATH": e.pick("/", "/x", "/x/y", "/z")}
	switch e.IntN(16) {
	case 0:
		labels["HAPROXY_0_REDIRECT_TO_HTTPS"] = "true"
	case 1:
		labels["HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL"] = "10.0.0.0/8"
	case 2:
		labels["HAPROXY_0_AUTH"] = "realm:user:$6$salt$hash"
	case 3:
		labels["HAPROXY_0_VHOST"] = "*" + host[2:]
	case 4:
		labels["HAPROXY_0_VHOST"], labels["HAPROXY_0_REDIRECT_TO_HTTPS"] = "*"+host[2:], "true"
	case 5:
		labels = map[string]string{"traefik.frontend.rule": "PathPrefix:/z"}
	case 6:
		labels = map[string]string{"traefik.frontend.rule": "Host:" + host, "traefik.frontend.whiteList.sourceRange": "10.0.0.0/8"}
	case 7, 8:
		labels["STADION_SERVICE"] = e.pick("web-a", "c-b", "db-c", "web-d")
	}
	return labels
}

// populate ignores the definitions that the server rejects, such as those with an ID that exists or with circular dependencies.
func (e *randomEstate) populate() {
	type object = map[string]any
	for range 50 {
		id, env := e.id(), object{"PEER": e.address()}
		port := object{"port": 0, "name": "http"}
		if e.IntN(4) == 0 {
			port["labels"] = object{"VIP_0": "/" + e.vip() + ":80"}
		}

		path, spec := "/v2/apps", object{"id": id, "cmd": "serve", "instances": 0, "env": env, "labels": e.labels(),
			"portDefinitions": []object{port}}
		switch kind := e.IntN(8); {
		case kind == 0:
			container := object{"name": "main", "resources": object{"cpus": 0.1, "mem": 32},
				"exec": object{"command": object{"shell": "serve"}}, "endpoints": []object{{"name": "http", "hostPort": 0}}}
			path, spec = "/v2/pods", object{"id": id, "scaling": object{"kind": "fixed", "instances": 0}, "environment": env,
				"labels": e.labels(), "containers": []object{container}}
		case kind <= 2 && len(e.ids) > 0:
			spec["dependencies"] = []string{e.pick(e.ids...)}
		}
		if e.api.Do("POST", path+"?force=true", spec).Status < 300 {
			e.ids = append(e.ids, id)
		}
	}
	e.api.Do("POST", "/v2/groups?force=true", object{"id": "/0", "dependencies": []string{e.pick(e.ids...)},
		"apps": []object{{"id": "first", "cmd": "serve", "instances": 0}}})

	for range 6 {
		name := strings.ReplaceAll(e.id()[1:], "/", ".")
		e.api.Do("POST", "/v1/jobs", object{"id": name, "run": object{"cmd": "call " + e.address(), "cpus": 0.1, "mem": 32, "disk": 0}})
		e.api.Do("POST", "/v1/scheduler/iso8601", object{"name": strings.ReplaceAll(e.id()[1:], "/", "."),
			"command": "call " + e.address(), "schedule": "R/2099-01-01T00:00:00Z/P1D"})
	}
}

// addCandidate leaves an app waiting for promotion. Only its stable version restricts the route of /a/open and calls that app.
func (e *randomEstate) addCandidate(t *testing.T) {
	type object = map[string]any
	labels := object{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "candidate.example"}
	e.api.Must("POST", "/v2/apps?force=true", object{"id": "/a/open", "cmd": "serve", "instances": 0, "labels": labels}, 201)
	e.api.Must("POST", "/v2/apps", object{"id": "/candidate", "cmd": "sleep 1000 # open-a.marathon.mesos:6000", "cpus": 0.01, "mem": 16,
		"labels": object{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "candidate.example", "HAPROXY_0_REDIRECT_TO_HTTPS": "true"}}, 201)
	harness.Await(t, time.Minute, "the deployments", func() (bool, string) {
		running := strings.TrimSpace(string(e.api.Must("GET", "/v2/deployments", nil).Body))
		return running == "[]", running
	})
	e.api.Must("PUT", "/v2/apps/candidate?canary=1", object{"cmd": "sleep 2000", "labels": object{}})
}

// The export of an app or group is the same whether the server selects the related definitions or returns all of them.
func TestExportNeedsOnlyRelatedDefinitions(t *testing.T) {
	t.Parallel()
	var outputs strings.Builder
	for seed := range uint64(3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { outputs.WriteString(compareExports(t, seed)) })
	}

	for _, want := range []string{"kind: Ingress", "may restrict access", "another app shares it", "too, or it stops resolving",
		"name: tcp-70", "name: tcp-6000", "REDIRECT_TO_HTTPS of /candidate", "kind: CronJob"} {
		if !strings.Contains(outputs.String(), want) {
			t.Errorf("no export contains %q, so the estates are too simple", want)
		}
	}
}

// compareExports creates an estate, exports parts of it in both ways, and returns all manifests.
func compareExports(t *testing.T, seed uint64) string {
	hash, err := bcrypt.GenerateFromPassword([]byte("s3cret"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, content := range map[string]string{
		"users":       fmt.Sprintf("ben:%s\nann:%[1]s\n", hash),
		"permissions": "ben * /\nann view /a\nann view /b\nann view /c\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	server := harness.Dev(t, "--http_credentials_file", filepath.Join(dir, "users"),
		"--http_permissions_file", filepath.Join(dir, "permissions"))
	login := func(server, user string) string { return strings.Replace(server, "//", "//"+user+":s3cret@", 1) }

	e := &randomEstate{Rand: rand.New(rand.NewPCG(seed, 0)), api: harness.NewAPI(t, login(server.URL, "ben"))}
	e.populate()
	e.addCandidate(t)

	target, err := url.Parse(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	var selections atomic.Int32
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(target)
		query := r.Out.URL.Query()
		if query.Has("relatedTo") {
			selections.Add(1)
		}
		query.Del("relatedTo")
		r.Out.URL.RawQuery = query.Encode()
	}}
	unfiltered := httptest.NewServer(proxy)
	defer unfiltered.Close()

	// A server of another version may not know every label that protects a route, so the command must not let it select.
	info := strings.Replace(string(e.api.Must("GET", "/v2/info", nil).Body), `"buildref":"`, `"buildref":"other-`, 1)
	routes := http.NewServeMux()
	routes.Handle("/", proxy)
	routes.HandleFunc("/v2/info", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, info)
	})
	otherVersion := httptest.NewServer(routes)
	defer otherVersion.Close()

	export := newShell(t, login(otherVersion.URL, "ben")).start("stadion export kubernetes --kubernetes_default_image busybox /a")
	<-export.exited
	if n := selections.Load(); n > 0 || !strings.Contains(export.stdout.String(), "kind: Deployment") {
		t.Fatalf("the export from another version has asked for %d selections, and printed %q", n, export.stdout.String())
	}

	var manifests strings.Builder
	for user, ids := range map[string][]string{
		"ben": append([]string{"/a", "/a-b", "/b", "/c", "/d", "/e", "/jobs-a", "/jobs/a", "/candidate", "/unknown"}, e.ids[:20]...),
		"ann": {"/a", "/b/a", "/d"},
	} {
		filtered, complete := newShell(t, login(server.URL, user)), newShell(t, login(unfiltered.URL, user))
		for _, id := range ids {
			line := "stadion export kubernetes --kubernetes_default_image busybox " + id + " 2>errors; echo exit $?; cat errors"
			got, want := filtered.start(line), complete.start(line)
			<-got.exited
			<-want.exited
			if got.stdout.String() != want.stdout.String() {
				t.Fatalf("%s exports %s as\n%s\nwant\n%s", user, id, got.stdout.String(), want.stdout.String())
			}
			manifests.WriteString(got.stdout.String())
		}
	}

	if selections.Load() == 0 {
		t.Error("no export has asked for the related definitions, so the comparison proves nothing")
	}

	selected := string(e.api.Must("GET", "/v2/groups?relatedTo=/unknown", nil).Body)
	if strings.Contains(selected, `"/a/open"`) {
		t.Errorf("the definitions that are related to an unknown ID include /a/open: %s", selected)
	}
	if jobs := strings.TrimSpace(string(e.api.Must("GET", "/v1/jobs?relatedTo=/unknown", nil).Body)); jobs != "[]" {
		t.Errorf("the jobs that are related to an unknown ID are %s, want none", jobs)
	}
	e.api.Must("GET", "/v2/groups?relatedTo=/in%20valid", nil, 400)
	return manifests.String()
}
