package migration

import (
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// TestRecoveryFromBackupBeforeMove checks that each member returns to the volume that it had after a move. A recovery into the same
// etcd has the record of that volume, whereas one into an empty etcd learns of it only from the agent.
func TestRecoveryFromBackupBeforeMove(t *testing.T) {
	for _, prefix := range []string{"/same", "/empty"} {
		t.Run(prefix[1:], func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			harness.KillLeftovers(t, dir)
			ports := harness.NewPorts(t)
			_, master := harness.Minimesos(t, dir, "--agents", "3")
			etcd := harness.StartEtcd(t, ports)
			start := func(prefix string) (*harness.Process, *harness.API) {
				p := harness.Start(t, "server", "--master", master, "--etcd_endpoints", etcd.Endpoint, "--etcd_prefix", prefix,
					"--hostname", "127.0.0.1", "--http_address", "127.0.0.1", "--http_port", fmt.Sprint(ports.Next(t)),
					"--mesos_role", "prod", "--mesos_authentication_principal", principal)
				return p, harness.NewAPI(t, p.Ready())
			}
			server, api := start("/same")
			stadion := func(line string) string { return command(t, append(strings.Fields(line), "--server", api.URL)...) }

			db := database("/db", 2, ".*")
			db["env"] = object{"NAME": "m${STADION_MEMBER}"}
			db["constraints"] = [][]string{{"hostname", "UNIQUE"}}
			stadion("agent drain 127.0.0.3 --yes")
			api.Must(http.MethodPost, "/v2/apps", db, 201)
			original := databaseContents(t, api, dir, 2)
			stadion("agent drain 127.0.0.3 --end")
			file := filepath.Join(t.TempDir(), "state.tar.gz")
			command(t, "backup", "--etcd_endpoints", etcd.Endpoint, "--etcd_prefix", "/same", file)

			workDirs, _ := filepath.Glob(filepath.Join(dir, "agents", "*"))
			stadion("scale /db 0 --yes")
			stadion("agent drain 127.0.0.1 --yes --wait=false")
			stadion("volume move /db --to 127.0.0.3 --yes --agent-shell env --work-dir " + strings.Join(workDirs, ","))
			stadion("scale /db 2 --wait=false")
			moved := databaseContents(t, api, dir, 2)
			if maps.Equal(moved, original) || !slices.Equal(slices.Sorted(maps.Values(moved)), slices.Sorted(maps.Values(original))) {
				t.Fatalf("the move has turned the files %v into %v", original, moved)
			}

			server.Stop()
			command(t, "recover", "--yes", "--etcd_endpoints", etcd.Endpoint, "--etcd_prefix", prefix, file)
			_, api = start(prefix)

			// A member whose record has survived may inherit its task instead.
			harness.Await(t, limit, "both members run", func() (bool, string) {
				var unknown struct{ Tasks []struct{ ID string } }
				api.Get("/v2/unknowntasks", &unknown)
				for _, task := range unknown.Tasks {
					_, _ = api.Try(http.MethodDelete, "/v2/unknowntasks/"+task.ID, nil) // The task may have just left the list.
				}

				body := string(api.Must(http.MethodGet, "/v2/apps/db/tasks", nil).Body)
				return len(unknown.Tasks) == 0 && strings.Count(body, "TASK_RUNNING") == 2 && strings.Contains(body, "127.0.0.3"), body
			})
			if after := databaseContents(t, api, dir, 2); !maps.Equal(after, moved) {
				t.Errorf("the members have the files %v, want %v", after, moved)
			}
		})
	}
}
