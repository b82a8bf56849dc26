package migration

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

type object = map[string]any

// keeps is the command of a test database. It writes the ID of its first task to its volume and then sleeps.
const keeps = `test -s data/word || echo "$MESOS_TASK_ID" > data/word; exec sleep 1000`

// database returns an app with a persistent volume mounted at data. hosts is a pattern for the host names of its
// agents.
func database(id string, instances int, hosts string) object {
	volume := object{"containerPath": "data", "mode": "RW", "persistent": object{"size": 16}}
	return object{"id": id, "cmd": keeps, "cpus": 0.05, "mem": 16, "instances": instances, "portDefinitions": []any{},
		"constraints": [][]string{{"hostname", "LIKE", hosts}},
		"container":   object{"type": "MESOS", "volumes": []any{volume}}}
}

// databasePod is like database, but returns a pod.
func databasePod(instances int, hosts string) object {
	constraint := object{"fieldName": "hostname", "operator": "LIKE", "value": hosts}
	container := object{"name": "db", "resources": object{"cpus": 0.05, "mem": 16},
		"exec":         object{"command": object{"shell": keeps}},
		"volumeMounts": []any{object{"name": "data", "mountPath": "data"}}}
	return object{"id": "/pod", "scaling": object{"kind": "fixed", "instances": instances},
		"containers": []any{container},
		"volumes":    []any{object{"name": "data", "persistent": object{"size": 16}}},
		"scheduling": object{"placement": object{"constraints": []any{constraint}}}}
}

// databaseContents waits for n running databases and returns the content of their files, by persistence ID.
func databaseContents(t *testing.T, api *harness.API, dir string, n int) (out map[string]string) {
	t.Helper()
	type volumes []struct{ PersistenceID string }
	harness.Await(t, limit, fmt.Sprint(n, " databases run and have their files"), func() (bool, string) {
		running := map[string]volumes{}
		var apps struct {
			Tasks []struct {
				ID, State    string
				LocalVolumes volumes
			}
		}
		api.Get("/v2/tasks", &apps)
		for _, task := range apps.Tasks {
			if task.State == "TASK_RUNNING" && len(task.LocalVolumes) > 0 {
				running[task.ID] = task.LocalVolumes
			}
		}
		var pods []struct {
			Instances []struct {
				LocalVolumes volumes
				Containers   []struct{ ContainerID, Status string }
			}
		}
		api.Get("/v2/pods/::status", &pods)
		for _, pod := range pods {
			for _, i := range pod.Instances {
				if len(i.Containers) == 1 && i.Containers[0].Status == "TASK_RUNNING" {
					running[i.Containers[0].ContainerID] = i.LocalVolumes
				}
			}
		}
		out = map[string]string{}
		for id, volumes := range running {
			if len(volumes) != 1 {
				t.Fatalf("%s has volumes %v", id, volumes)
			}
			for _, pid := range harness.TaskPids(t, dir)[id] { // any of these processes may exit at any time
				if word, err := os.ReadFile(fmt.Sprintf("/proc/%d/cwd/data/word", pid)); err == nil && len(word) > 0 {
					out[volumes[0].PersistenceID] = string(word)
				}
			}
		}
		return len(out) == n && len(running) == n, fmt.Sprintf("files %v; %+v %+v", out, apps, pods)
	})
	return out
}

// command runs the binary to completion and returns its output.
func command(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.Command(harness.Binary(t), args...).CombinedOutput()
	if err != nil {
		t.Fatalf("stadion %s: %v\n%s", args[0], err, out)
	}
	return string(out)
}

// TestDatabases uses a Stadion server in place of Marathon, with databases that are running, suspended, scaled down and
// unreachable. After the migration and scaling up again, every database must find its file (UP3).
func TestDatabases(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	harness.KillLeftovers(t, dir)
	ports := harness.NewPorts(t)
	side := fmt.Sprint(ports.Next(t))
	_, master := harness.Minimesos(t, dir, "--agents", "3", "--faults_port", side)
	faults := harness.NewAPI(t, "http://127.0.0.1:"+side)
	etcd := harness.StartEtcd(t, ports)
	flags := []string{"server", "--master", master, "--etcd_endpoints", etcd.Endpoint, "--hostname", "127.0.0.1",
		"--http_address", "127.0.0.1",
		"--mesos_role", "prod", "--mesos_authentication_principal", principal, "--mesos_leader_ui_url",
		"http://" + master}
	start := func(more ...string) (*harness.Process, *harness.API) {
		p := harness.Start(t, append(append(flags, "--http_port", fmt.Sprint(ports.Next(t))), more...)...)
		return p, harness.NewAPI(t, p.Ready())
	}
	marathon, old := start("--etcd_prefix", "/old")

	const near, far = `127\.0\.0\.[12]`, `127\.0\.0\.3`
	for _, app := range []object{database("/runs", 1, near), database("/suspended", 2, near),
		database("/scaled", 3, near),
		database("/unreachable", 1, far)} {
		old.Must(http.MethodPost, "/v2/apps", app, 201)
	}
	old.Must(http.MethodPost, "/v2/pods", databasePod(2, near), 201)
	old.AwaitDeployments(t, limit)
	before := databaseContents(t, old, dir, 9)
	old.Must(http.MethodPut, "/v2/apps/suspended", object{"instances": 0}, 200)
	old.Must(http.MethodPut, "/v2/apps/scaled", object{"instances": 1}, 200)
	old.Must(http.MethodPut, "/v2/pods/pod", databasePod(0, near), 200)
	old.AwaitDeployments(t, limit)
	for _, fault := range []string{"lose_agent", "expire_agent"} {
		faults.Must(http.MethodPost, "/"+fault+"?host=127.0.0.3", nil, 200)
	}
	harness.Await(t, limit, "a database is unreachable", func() (bool, string) {
		body := string(old.Must(http.MethodGet, "/v2/apps/unreachable/tasks", nil).Body)
		return strings.Contains(body, "TASK_UNREACHABLE"), body
	})

	file := filepath.Join(t.TempDir(), "state.tar.gz")
	if out := command(t, "import", "--from", old.URL, file+".untold"); !strings.Contains(out,
		"start the server with --mesos_authentication_principal "+principal) {
		t.Errorf("import without the principal printed %s, want a hint to set the principal", out)
	}
	out := command(t, "import", "--from", old.URL, "--mesos_authentication_principal", principal, file)
	if strings.Contains(out, "warning") || strings.Contains(out, "not taken over") {
		t.Errorf("import printed unexpected output: %s", out)
	}
	marathon.Stop()
	command(t, "recover", "--etcd_endpoints", etcd.Endpoint, file)
	_, api := start()
	faults.Must(http.MethodPost, "/return_agent?host=127.0.0.3", nil, 200)
	databaseContents(t, api, dir, 3)
	api.Must(http.MethodPut, "/v2/apps/suspended", object{"instances": 2}, 200)
	api.Must(http.MethodPut, "/v2/apps/scaled", object{"instances": 3}, 200)
	api.Must(http.MethodPut, "/v2/pods/pod", databasePod(2, near), 200)
	if after := databaseContents(t, api, dir, 9); !maps.Equal(after, before) {
		t.Errorf("the files were %v and are %v", before, after)
	}
}

// TestRestoredState checks that restoring a backup that predates a database does not destroy its volume. The volume is
// listed as orphaned, is reused if the database is recreated, and is deleted only on request.
func TestRestoredState(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	harness.KillLeftovers(t, dir)
	ports := harness.NewPorts(t)
	_, master := harness.Minimesos(t, dir)
	etcd := harness.StartEtcd(t, ports)
	start := func() (*harness.Process, *harness.API) {
		p := harness.Start(t, "server", "--master", master, "--etcd_endpoints", etcd.Endpoint, "--hostname",
			"127.0.0.1", "--http_address", "127.0.0.1",
			"--http_port", fmt.Sprint(ports.Next(t)), "--mesos_role", "prod", "--mesos_authentication_principal",
			principal)
		return p, harness.NewAPI(t, p.Ready())
	}
	server, api := start()
	api.Must(http.MethodPost, "/v2/apps", database("/old", 1, ".*"), 201)
	api.AwaitDeployments(t, limit)
	file := filepath.Join(t.TempDir(), "state.tar.gz")
	command(t, "backup", "--etcd_endpoints", etcd.Endpoint, file)
	api.Must(http.MethodPost, "/v2/apps", database("/young", 2, ".*"), 201)
	api.AwaitDeployments(t, limit)
	before := databaseContents(t, api, dir, 3)
	server.Stop()
	if out := command(t, "recover", "--yes", "--etcd_endpoints", etcd.Endpoint, file); !strings.Contains(out,
		"2 volumes") {
		t.Errorf("restore printed unexpected output: %s", out)
	}
	_, api = start()

	var unknown struct{ Tasks []struct{ ID string } }
	err := json.Unmarshal(api.Must(http.MethodGet, "/v2/unknowntasks", nil).Body, &unknown)
	if err != nil || len(unknown.Tasks) != 2 {
		t.Fatalf("unknown tasks = %v, %v; want the two tasks of /young", unknown.Tasks, err)
	}
	for _, task := range unknown.Tasks {
		api.Must(http.MethodDelete, "/v2/unknowntasks/"+task.ID, nil, 200)
	}
	databaseContents(t, api, dir, 1)
	kept := orphans(t, api, 2)
	gone := kept[0]
	api.Must(http.MethodDelete, "/v2/volumes/"+gone.ID, nil, 200)
	if left := orphans(t, api, 1); left[0] != kept[1] {
		t.Errorf("%+v were kept, %+v was freed, %+v is kept", kept, gone, left)
	}
	harness.Await(t, limit, "the master knows the freed volume no more", func() (bool, string) {
		body := string(harness.NewAPI(t, "http://"+master).Must(http.MethodGet, "/slaves", nil).Body)
		if !strings.Contains(body, kept[1].PersistenceID) {
			t.Fatalf("%s is destroyed: %s", kept[1].PersistenceID, body)
		}
		return !strings.Contains(body, gone.PersistenceID), body
	})
	api.Must(http.MethodPost, "/v2/apps", database("/young", 1, ".*"), 201)
	delete(before, gone.PersistenceID)
	if after := databaseContents(t, api, dir, 2); !maps.Equal(after, before) {
		t.Errorf("the files were %v and are %v", before, after)
	}
	orphans(t, api, 0)
}

type volume struct{ ID, PersistenceID, State string }

// orphans waits until there are n orphaned volumes and returns them.
func orphans(t *testing.T, api *harness.API, n int) (out []volume) {
	t.Helper()
	harness.Await(t, limit, fmt.Sprint(n, " orphaned volumes"), func() (bool, string) {
		var list struct{ Volumes []volume }
		api.Get("/v2/volumes", &list)
		out = nil
		for _, v := range list.Volumes {
			if v.State == "orphaned" {
				out = append(out, v)
			}
		}
		return len(out) == n, fmt.Sprintf("%+v", list)
	})
	return out
}
