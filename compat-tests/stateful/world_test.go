package stateful

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

// leaseTTL is long, because no test waits for the lease to expire, and it must not expire on a busy machine.
const leaseTTL = "60s"

const limit = 2 * time.Minute

func TestMain(m *testing.M) { harness.Main(m) }

type object = map[string]any

// world is a cluster and a server that can both be killed while their tasks keep running.
type world struct {
	*testing.T
	*harness.API
	*harness.Cluster
	serverStarts int
	executorDisk int // MiB that an instance reserves in addition to its volume
}

func newWorld(t *testing.T) *world {
	t.Helper()
	c := harness.StartCluster(t, harness.ClusterOptions{
		ServerFlags: []string{"--etcd_lease_ttl", leaseTTL, "--mesos_role", "dev", "--mesos_authentication_principal", "p"},
	})
	c.Nodes[0].Process().Ready()
	return &world{T: t, API: c.Nodes[0].API, Cluster: c, serverStarts: 1}
}

func (w *world) startServer() {
	w.Helper()
	w.Nodes[0].Start().Ready()
	w.serverStarts++
}

// script copies a script to a place where tasks can read it and returns the path.
func (w *world) script(name string) string {
	w.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		w.Fatal(err)
	}
	at := filepath.Join(w.Dir, name)
	if err := os.WriteFile(at, text, 0o600); err != nil {
		w.Fatal(err)
	}
	return at
}

// volume returns an app container with one persistent volume mounted at data.
func volume() object {
	return object{"type": "MESOS", "volumes": []any{object{"containerPath": "data", "mode": "RW",
		"persistent": object{"size": 16}}}}
}

// sandbox returns the working directory of a running task.
func (w *world) sandbox(id string) string {
	w.Helper()
	return harness.Sandbox(w, w.Dir, id, limit)
}

// reserved returns the reserved disk space in MiB, including volumes, and the volume IDs, according to the master.
func (w *world) reserved() (disk float64, volumes []string) {
	w.Helper()
	res, err := harness.NewAPI(w, "http://"+w.Master).Try("GET", "/slaves", nil)
	if err != nil || res.Status != http.StatusOK {
		w.Fatalf("GET /slaves: %d %v", res.Status, err)
	}
	var out struct {
		Slaves []struct {
			ReservedResourcesFull map[string][]struct {
				Name   string
				Scalar struct{ Value float64 }
				Disk   *struct{ Persistence struct{ ID string } }
			} `json:"reserved_resources_full"`
		}
	}
	if err := json.Unmarshal(res.Body, &out); err != nil {
		w.Fatal(err)
	}
	for _, s := range out.Slaves {
		for _, list := range s.ReservedResourcesFull {
			for _, r := range list {
				disk += map[bool]float64{true: r.Scalar.Value}[r.Name == "disk"]
				if r.Disk != nil {
					volumes = append(volumes, r.Disk.Persistence.ID)
				}
			}
		}
	}
	return disk, volumes
}

// awaitVolumes waits until the master lists n volumes and the matching amount of reserved disk space.
func (w *world) awaitVolumes(n int) []string {
	w.Helper()
	var out []string
	harness.Await(w, limit, fmt.Sprintf("%d volumes at the master", n), func() (bool, string) {
		disk, volumes := w.reserved()
		out = volumes
		return len(volumes) == n && disk == float64((16+w.executorDisk)*n),
			fmt.Sprint(disk, " MiB reserved, volumes ", volumes)
	})
	return out
}
