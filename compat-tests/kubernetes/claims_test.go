package kubernetes

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// claimedDatabase is a server with the app /db, which appends a line to the file "starts" in its volume.
type claimedDatabase struct {
	*testing.T
	server    *harness.Server
	namespace string
	volumes   string // directory of the persistent volumes
}

func startDatabase(t *testing.T) *claimedDatabase {
	db := &claimedDatabase{T: t, server: dev(t), volumes: createVolumes(t, 2)}
	var settings struct {
		Namespace string `json:"kubernetes_namespace"`
	}
	db.server.Get("/config", &settings)
	db.namespace = settings.Namespace

	db.create()
	db.awaitStarts("1")
	return db
}

func (db *claimedDatabase) create() {
	db.server.Must("POST", "/v2/apps", object{"id": "/db", "cpus": 0.01, "mem": 16, "taskKillGracePeriodSeconds": 1,
		"cmd": "echo >> data/starts; exec sleep 1000", "container": object{"type": "MESOS", "volumes": []any{
			object{"containerPath": "data", "mode": "RW", "persistent": object{"size": 10}}}}}, 201)
}

// expect runs a command, and checks whether it succeeds and what it prints.
func (db *claimedDatabase) expect(command string, succeeds bool, want string) {
	db.Helper()
	out, err := exec.Command(harness.Binary(db), append(strings.Fields(command), "--server", db.server.URL)...).CombinedOutput()
	if (err == nil) != succeeds || !strings.Contains(string(out), want) {
		db.Fatalf("stadion %s returned %v and printed %q, want success = %t and %q", command, err, out, succeeds, want)
	}
}

// awaitStarts waits until no deployment runs, and the volumes with data have recorded the given numbers of starts, in any order.
func (db *claimedDatabase) awaitStarts(want ...string) {
	db.Helper()
	harness.Await(db, moveLimit, fmt.Sprint("the volumes have recorded the starts ", want), func() (bool, string) {
		var counts []string
		files, _ := filepath.Glob(db.volumes + "/*/data/starts")
		for _, file := range files {
			text, _ := os.ReadFile(file)
			counts = append(counts, fmt.Sprint(len(text)))
		}
		slices.Sort(counts)
		return slices.Equal(counts, want) && string(db.server.Must("GET", "/v2/deployments", nil).Body) == "[]", fmt.Sprint(counts)
	})
}

// awaitBody waits until the response to a GET request contains a string.
func (db *claimedDatabase) awaitBody(path, want string) {
	db.Helper()
	harness.Await(db, moveLimit, path+" contains "+want, func() (bool, string) {
		body := string(db.server.Must("GET", path, nil).Body)
		return strings.Contains(body, want), body
	})
}

func (db *claimedDatabase) claims(field string) string {
	return strings.TrimSpace(kubectl(db.T, "-n", db.namespace, "get", "pvc", "-o", "jsonpath={.items[*]"+field+"}"))
}

// K-27: the claim of a deleted database is listed, a rollback uses it, a new app does not, and a second request deletes it.
func TestDeletedDatabaseReturns_Slow(t *testing.T) {
	db := startDatabase(t)
	db.expect("delete /db --yes", true, "after 7 days")
	db.expect("volume list", true, "orphaned until")
	db.expect("rollback /db --yes --steady 1s", true, "Returns to the kept volumes of /db")
	db.awaitStarts("2")

	var list struct{ Volumes []struct{ ID, Claim string } }
	db.server.Get("/v2/volumes", &list)
	db.expect("delete /db --yes", true, "")
	db.create()
	db.awaitStarts("1", "2")

	db.expect("volume delete --yes "+list.Volumes[0].ID, true, "marked for deletion")
	harness.Await(t, moveLimit, "only the new claim remains", func() (bool, string) {
		names := db.claims(".metadata.name")
		return names != "" && !strings.Contains(names, list.Volumes[0].Claim), names
	})
}

// A one-off command mounts the claim of a suspended app, and the resumed app waits until the command's pod has terminated.
func TestCommandOnClaim_Slow(t *testing.T) {
	db := startDatabase(t)
	db.expect("scale /db 0 --yes", true, "")

	const script = "echo >>data/starts; until [ -e data/release ]; do sleep 0.1; done"
	command := exec.CommandContext(t.Context(), harness.Binary(t), "run", "--server", db.server.URL,
		"--from", "/db", "--volumes", "--", script)
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	db.awaitStarts("2")

	db.expect("scale /db 1 --wait=false", true, "")
	db.awaitBody("/v2/apps/db/explain", "one-off command is using its volumes")

	files, _ := filepath.Glob(db.volumes + "/*/data/starts")
	run(t, filepath.Dir(files[0]), "sh", "-ec", `test "$(wc -l <starts)" = 2; touch release`)
	if err := command.Wait(); err != nil {
		t.Fatalf("the command returned %v", err)
	}
	db.awaitStarts("3")
}

// K-54: a terminating claim blocks all requests that would stop its pod, and the app returns to a claim that replaces it.
func TestDatabaseSurvivesDeletedClaim_Slow(t *testing.T) {
	db := startDatabase(t)
	claim, volume := db.claims(".metadata.name"), db.claims(".spec.volumeName")
	kubectl(t, "-n", db.namespace, "delete", "pvc", claim, "--wait=false")
	db.awaitBody("/v2/volumes", `"claimState":"terminating"`)

	for _, command := range []string{"restart /db --yes", "scale /db 0 --yes", "task kill /db --yes"} {
		db.expect(command, false, claim)
	}
	db.expect("task kill /db --force --dry-run", true, "Permanently destroys the data in the terminating PersistentVolumeClaim "+claim)
	db.expect("restart /db --force", false, "requires --yes")
	db.expect("restart /db --force --yes --wait=false", true, claim)
	db.awaitBody("/v2/apps/db/explain", claim+" is missing")

	kubectl(t, "patch", "pv", volume, "--type=merge", "-p", `{"spec":{"claimRef":null}}`)
	kubectl(t, "-n", db.namespace, "create", "-f", writeFile(t, t.TempDir(), "claim.yaml", fmt.Sprintf(
		`{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: %s}, spec: {accessModes: [ReadWriteOnce],
		resources: {requests: {storage: 10Mi}}, volumeName: %s}}`, claim, volume)))
	db.awaitStarts("2")
}
