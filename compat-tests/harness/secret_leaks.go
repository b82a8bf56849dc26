package harness

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"stadion/marathonapi/client"
)

// CheckSecretsDoNotLeak passes secrets from all providers to an app, a pod and a job, as variables and as files. It then
// searches for them everywhere except in the tasks. The server must have the flags of the store and should log
// at the level debug. CheckSecretsDoNotLeak returns the search function, so that the caller can search further places.
func CheckSecretsDoNotLeak(t *testing.T, s *Server, store *SecretStore) (search func(place string, data []byte)) {
	stream := s.OpenEvents("", nil)
	tasks := launchWithSecrets(t, s, store)
	s.Must("POST", "/v2/apps/shop/web/restart", nil)
	last, skipped := stream.Next(secretTimeout, "the restart kills the old task", func(e Event) bool {
		return e.Data["taskId"] == tasks[0].ID && e.Data["taskStatus"] == "TASK_KILLED"
	})
	tasks[0] = s.RunningTasks(t, "/shop/web", 1)[0]

	search = NewSecretSearch(t, store.all)
	for _, task := range tasks {
		s.Must("GET", "/v2/tasks/"+task.ID+"/files/secret", nil, http.StatusForbidden)
		for _, alias := range []string{"x/../secret", "./secret", "%73ecret", "secret/"} {
			search("the download of "+alias, s.Do("GET", "/v2/tasks/"+task.ID+"/files/"+alias, nil).Body)
		}
	}
	search("the event stream", fmt.Append(nil, skipped, last))
	searchServer(t, s, tasks, search)
	return search
}

// CheckServerDoesNotLeak searches a running stadion dev and any further output for one of the server's own credentials.
// The task provides IDs for the routes.
func CheckServerDoesNotLeak(t *testing.T, s *Server, credential string, task client.TaskRef, output []byte) {
	search := NewSecretSearch(t, []string{credential})
	search("the output", output)
	searchServer(t, s, []client.TaskRef{task}, search)
}

// NewSecretSearch returns a function that fails the test if the data contains one of the secrets in any encoding.
func NewSecretSearch(t *testing.T, secrets []string) func(place string, data []byte) {
	return func(place string, data []byte) {
		t.Helper()
		for _, value := range secrets {
			for _, form := range encodings(value) {
				if bytes.Contains(data, []byte(form)) {
					t.Errorf("%s contains the secret %s as %s, want no occurrence", place, value, form)
				}
			}
		}
	}
}

// searchServer searches the responses, logs, backup and etcd files of a stadion dev, and all command lines.
func searchServer(t *testing.T, s *Server, tasks []client.TaskRef, search func(string, []byte)) {
	searchRoutes(t, s, tasks, search)
	search("the server's log", []byte(s.Log()))
	backup, err := gzip.NewReader(bytes.NewReader(s.Must("POST", "/v2/backup", nil).Body))
	NoError(t, err)
	content, err := io.ReadAll(backup)
	NoError(t, err)
	search("the backup", content)
	SearchFiles(t, filepath.Join(s.Dir, "data", "etcd"), search)
	SearchFiles(t, filepath.Join(s.Dir, "data", "audit.log"), search)
	commandLines, err := filepath.Glob("/proc/[0-9]*/cmdline")
	NoError(t, err)
	for _, file := range commandLines {
		commandLine, _ := os.ReadFile(file) // the process may have exited
		// A real command executor receives the task's variables as arguments, hence --secrets_in_process_arguments.
		if !bytes.HasPrefix(commandLine, []byte("mesos-executor\x00")) {
			search(file, commandLine)
		}
	}
}

// launchWithSecrets starts the app /shop/web, the pod /shop/pod and the job shop.report, and returns their tasks once
// they have shown that they received their secrets.
func launchWithSecrets(t *testing.T, s *Server, store *SecretStore) []client.TaskRef {
	type object = map[string]any
	db, key, report := store.Put("shop/db"), store.Put("shop/key"), store.Put("jobs/shop/report")
	stored := store.Set(s.API, "shop/stored")
	secrets := func(variable, file string) any { return SecretApp("", variable, file)["secrets"] }
	env := object{"SECRET": object{"secret": "variable"}}
	s.Must("POST", "/v2/apps", SecretApp("/shop/web", "shop/db", "stadion:shop/stored"))
	s.Must("POST", "/v2/pods", object{"id": "/shop/pod", "secrets": secrets("file:shop/key", "vault:/shop/db@value"),
		"environment": env, "volumes": []object{{"name": "v", "secret": "file"}},
		"containers": []object{{"name": "c", "resources": object{"cpus": 0.01, "mem": 32},
			"exec":         object{"command": object{"shell": SecretScript}},
			"volumeMounts": []object{{"name": "v", "mountPath": "secret"}}}}})
	s.Must("POST", "/v1/jobs", object{"id": "shop.report", "run": object{"cmd": SecretScript, "cpus": 0.01, "mem": 32, "disk": 0,
		"env": env, "secrets": secrets("jobs/shop/report", "file:jobs/shop@report"),
		"volumes": []object{{"containerPath": "secret", "secret": "file"}}}})
	s.Must("POST", "/v1/jobs/shop.report/runs", nil)
	findTask := func(path, pattern string) (task client.TaskRef) {
		Await(t, secretTimeout, path+" has a task", func() (bool, string) {
			body := s.Must("GET", path, nil).Body
			if match := regexp.MustCompile(pattern).FindSubmatch(body); match != nil {
				task.ID = string(match[1])
			}
			return task.ID != "", string(body)
		})
		return task
	}
	tasks := []client.TaskRef{s.RunningTasks(t, "/shop/web", 1)[0],
		findTask("/v2/pods/shop/pod::status", `"containerId":"([^"]+)"`),
		findTask("/v1/jobs/shop.report/runs", `"tasks":\[\{"id":"([^"]+)"`)}
	s.AwaitHashes(t, tasks[0], db, stored)
	s.AwaitHashes(t, tasks[1], key, db)
	s.AwaitHashes(t, tasks[2], report, report)
	return tasks
}

// encodings returns a value as plain text, in hex, and in base64 at each of the three possible offsets.
func encodings(value string) []string {
	forms := []string{value, hex.EncodeToString([]byte(value)), strings.ToUpper(hex.EncodeToString([]byte(value)))}
	for offset := range 3 {
		whole := (len(value) - offset) / 3 * 3
		forms = append(forms, base64.StdEncoding.EncodeToString([]byte(value[offset:offset+whole])))
	}
	return forms
}

var (
	routeVariable = regexp.MustCompile(`\{[^}]+\}`)
	pageLink      = regexp.MustCompile(`href="(/ui/[^"#?]*)"`)
)

// searchRoutes searches the responses of all GET routes, with the IDs of the given tasks and of their definitions as
// variables. It also searches the pages of the web UI that can be reached by links.
func searchRoutes(t *testing.T, s *Server, tasks []client.TaskRef, search func(string, []byte)) {
	var api struct{ Paths map[string]map[string]any }
	s.Get("/v2/openapi.json", &api)
	ids := []string{"shop", "shop/web", "shop/pod", "shop/stored", "shop.report", "jobs/shop/report"}
	for _, task := range tasks {
		ids = append(ids, task.ID)
	}
	paths := []string{"/ui/"}
	for pattern, methods := range api.Paths {
		for _, id := range ids {
			if methods["get"] != nil {
				paths = append(paths, routeVariable.ReplaceAllString(pattern, id))
			}
		}
	}
	const maxPaths = 2000
	seen, succeeded := make(map[string]bool), 0
	for i := 0; i < len(paths) && len(seen) < maxPaths; i++ {
		if seen[paths[i]] {
			continue
		}
		seen[paths[i]] = true
		status, body := getFiniteBody(t, s.URL+paths[i])
		if search("the response to GET "+paths[i], body); status == http.StatusOK {
			succeeded++
		}
		for _, link := range pageLink.FindAllSubmatch(body, -1) {
			paths = append(paths, string(link[1]))
		}
	}
	if t.Logf("searched %d responses, %d with status 200", len(seen), succeeded); succeeded < 50 {
		t.Errorf("responses with status 200 = %d, want at least 50", succeeded)
	}
}

// getFiniteBody returns the status and the body of a response. It returns no body for an event stream.
func getFiniteBody(t *testing.T, url string) (status int, body []byte) {
	response, err := (&http.Client{Timeout: secretTimeout}).Get(url)
	NoError(t, err)
	defer response.Body.Close()
	if !strings.HasPrefix(response.Header.Get("Content-Type"), "text/event-stream") {
		body, err = io.ReadAll(response.Body)
		NoError(t, err)
	}
	return response.StatusCode, body
}

// SearchFiles searches a file, or all files in a directory.
func SearchFiles(t *testing.T, root string, search func(string, []byte)) {
	NoError(t, filepath.WalkDir(root, func(file string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(file)
		search(file, bytes.TrimRight(content, "\x00")) // etcd preallocates its files
		return err
	}))
}
