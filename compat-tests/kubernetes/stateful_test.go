package kubernetes

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// fillVolume creates files of every kind in the current directory, unless they exist.
const fillVolume = `[ -e large ] || { head -c 16777216 /dev/urandom >large; ln large hard; ln -s /nowhere link
	mkdir -m 750 empty; long=$(printf %0120d 0); mkdir $long; echo x >"$long/it's here"; }`

// describeVolume prints the properties of all files in the current directory, except for the log of starts.
const describeVolume = `find . ! -name starts -exec stat -c '%n %F %a %u:%g' {} + | sort; readlink link; sha256sum large hard`

// page runs the commands for stateful apps in kubernetes-data.md against a server.
type page struct {
	*testing.T
	server *harness.Server
	text   string
}

func openPage(t *testing.T, s *harness.Server) page {
	t.Helper()
	text, err := os.ReadFile("../../cmd/stadion/docs/kubernetes-data.md")
	if err != nil {
		t.Fatal(err)
	}
	return page{t, s, string(text)}
}

// try runs a command of the page with additional flags. The replacements are pairs of a placeholder and its value.
func (p page) try(command string, flags []string, replacements ...string) (string, error) {
	p.Helper()
	if !strings.Contains(p.text, command+"\n") {
		p.Fatalf("the page does not contain the command %q", command)
	}
	args := strings.Fields(strings.NewReplacer(replacements...).Replace(command))[1:]
	cmd := exec.Command(harness.Binary(p), append(args, flags...)...)
	cmd.Env = append(os.Environ(), "STADION_URL="+p.server.URL)
	out, err := cmd.CombinedOutput()
	p.Logf("$ %s\n%s", command, out)
	return string(out), err
}

// run is like try, but fails the test if the command fails.
func (p page) run(command string, flags ...string) string {
	p.Helper()
	out, err := p.try(command, flags)
	if err != nil {
		p.Fatalf("%s failed: %v", command, err)
	}
	return out
}

// start scales an app up to n instances.
func (p page) start(app string, n int) {
	p.Helper()
	if _, err := p.try("stadion scale "+app+" 1", []string{"--steady", "1s"}, " 1", fmt.Sprintf(" %d", n)); err != nil {
		p.Fatalf("starting %s failed: %v", app, err)
	}
}

// awaitStarts waits until a directory's log of starts has the given lines.
func awaitStarts(t *testing.T, dir, want string) {
	t.Helper()
	harness.Await(t, moveLimit, fmt.Sprintf("%s/starts holds %q", dir, want), func() (bool, string) {
		text, err := os.ReadFile(filepath.Join(dir, "starts"))
		return strings.Join(strings.Fields(string(text)), " ") == want, fmt.Sprint(string(text), err)
	})
}

// findCopy returns the directory among those that the pattern dir matches that has the same large file as the original.
func findCopy(t *testing.T, dir, original string) string {
	t.Helper()
	copies, _ := filepath.Glob(dir)
	for _, candidate := range copies {
		if exec.Command("cmp", "-s", candidate+"/large", original+"/large").Run() == nil {
			return candidate
		}
	}
	t.Fatalf("none of %v is a copy of %s", copies, original)
	return ""
}

// logStart is a command that appends the name of the engine to the log of starts in the current directory.
const logStart = `if [ -n "$KUBERNETES_SERVICE_HOST" ]; then echo kubernetes; else echo mesos; fi >>starts`

// K-45, K-46: an app with two instances moves to Kubernetes with its data and back, by the commands of the manual. A copy
// that fails first does no harm.
func TestMovePersistentVolumes_Slow(t *testing.T) {
	s := dev(t, "--default_engine", "mesos", "--orphaned_volume_retention", "1ms")
	p, claims := openPage(t, s), createVolumes(t, 2)
	db := object{"id": "/shop/db", "role": "shop", "cpus": 0.01, "mem": 32, "instances": 2, "user": "root",
		"cmd": "cd data; " + fillVolume + "; " + logStart + "; exec sleep 1000",
		"container": object{"type": "MESOS", "volumes": []any{
			object{"containerPath": "data", "mode": "RW", "persistent": object{"size": 100}}}}}
	s.Must("POST", "/v2/apps", db, 201)
	var originals []string
	harness.Await(t, moveLimit, "both instances have written their data", func() (bool, string) {
		originals, _ = filepath.Glob(s.Dir + "/data/mesos/agents/*/volumes/roles/shop/*/starts")
		return len(originals) == 2, fmt.Sprint(originals)
	})
	for n := range originals {
		originals[n] = filepath.Dir(originals[n])
		run(t, originals[n], "sh", "-ec", "chown -h 999:998 . link empty large; chmod 4750 large; chmod 700 .")
	}
	workDir, _, _ := strings.Cut(originals[0], "/volumes/roles/")
	onAgent := []string{"--agent-shell", "env", "--work-dir", workDir}
	const move, suspend = "stadion volume move /shop/db --to kubernetes --yes", "stadion scale /shop/db 0 --yes"

	const pointer = "volume move /shop/db"
	if out, _ := exec.Command(harness.Binary(t), "move", "/shop/db", "--to", "kubernetes", "--server", s.URL).
		CombinedOutput(); !strings.Contains(string(out), pointer) {
		t.Errorf("stadion move printed %q, want it to suggest %q", out, pointer)
	}
	p.run("stadion volume move /shop/db --to kubernetes --dry-run", onAgent...)
	if out, err := p.try(move, onAgent); err == nil || !strings.Contains(out, "scale /shop/db 0") {
		t.Fatalf("moving a running app returned %v, want a failure that suggests scaling it to 0", err)
	}
	p.run(suspend)
	brokenLink := filepath.Join(t.TempDir(), "broken-link")
	if err := os.WriteFile(brokenLink, []byte("#!/bin/sh\n\"$@\" | head -c 5000000\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	if out, err := p.try(move, []string{"--agent-shell", brokenLink, "--work-dir", workDir}); err == nil ||
		!strings.Contains(out, "still on Mesos") {
		t.Fatalf("moving over a broken connection returned %v, want a failure that leaves the app on Mesos", err)
	}
	p.start("/shop/db", 2)
	for _, dir := range originals {
		awaitStarts(t, dir, "mesos mesos")
	}

	p.run(suspend)
	p.run(move, onAgent...)
	s.Must("PUT", "/v2/apps/shop/db", db, 200) // the unchanged definition starts the app
	for _, dir := range originals {
		copied := findCopy(t, claims+"/*/data", dir)
		awaitStarts(t, copied, "mesos mesos kubernetes")
		if got, want := run(t, copied, "sh", "-c", describeVolume), run(t, dir, "sh", "-c", describeVolume); got != want {
			t.Errorf("the copy has\n%s\nwant\n%s", got, want)
		}
	}
	s.AwaitDeployments(t, moveLimit)

	p.run(suspend)
	if out := p.run("stadion volume rollback /shop/db --yes"); !strings.Contains(out, "loses all data") {
		t.Errorf("the rollback printed %q, want a warning about the newer data", out)
	}
	p.start("/shop/db", 2)
	for _, dir := range originals {
		awaitStarts(t, dir, "mesos mesos mesos")
		awaitStarts(t, findCopy(t, claims+"/*/data", dir), "mesos mesos kubernetes")
	}
	for line := range strings.Lines(p.run("stadion volume list /shop/db")) {
		if !strings.Contains(line, "retained") {
			continue
		}
		for _, want := range []string{"is kept until", "marked for deletion"} {
			out, err := p.try("stadion volume delete VOLUME --yes", nil, "VOLUME", strings.Fields(line)[0])
			if err != nil || !strings.Contains(out, want) {
				t.Errorf("deleting a retained volume returned %v, want it to print %q", err, want)
			}
		}
	}
	harness.Await(t, moveLimit, "only the volumes on Mesos remain", func() (bool, string) {
		body := string(s.Must("GET", "/v2/volumes", nil).Body)
		return strings.Count(body, `"state":"used"`) == 2 && !strings.Contains(body, "kubernetes"), body
	})
}

// K-45: a pod with two volumes and a host port moves to Kubernetes, and finds the data of each volume.
func TestMovePodVolumes_Slow(t *testing.T) {
	s := dev(t, "--default_engine", "mesos")
	p := openPage(t, s)
	createVolumes(t, 2)
	const command = "echo a >>a/f; echo b >>b/f; echo found $(cat a/f b/f).; exec sleep 1000"
	s.Must("POST", "/v2/pods", object{"id": "/shop/db", "role": "shop",
		"volumes": []object{{"name": "a", "persistent": object{"size": 10}}, {"name": "b", "persistent": object{"size": 10}}},
		"containers": []object{{"name": "db", "resources": object{"cpus": 0.01, "mem": 64}, "user": "root",
			"endpoints": []object{{"name": "sql", "hostPort": 0}}, "exec": object{"command": object{"shell": command}},
			"volumeMounts": []object{{"name": "a", "mountPath": "a"}, {"name": "b", "mountPath": "b"}}}}}, 201)
	awaitLog := func(want string) {
		harness.Await(t, moveLimit, "the pod has printed "+want, func() (bool, string) {
			out, _ := exec.Command(harness.Binary(t), "logs", "/shop/db", "--server", s.URL).CombinedOutput()
			return strings.Contains(string(out), want), string(out)
		})
	}
	awaitLog("found a b.")
	workDirs, _ := filepath.Glob(s.Dir + "/data/mesos/agents/*")
	onAgent := []string{"--agent-shell", "env", "--work-dir", strings.Join(workDirs, ",")}
	p.run("stadion volume move /shop/db --to kubernetes --dry-run", onAgent...)
	p.run("stadion scale /shop/db 0 --yes", "--force")
	p.run("stadion volume move /shop/db --to kubernetes --yes", onAgent...)
	p.start("/shop/db", 1)
	awaitLog("found a a b b.")
}

// K-46: a host directory is copied into a claim, and the app starts on it, by the commands of the manual.
func TestMoveHostDirectory_Slow(t *testing.T) {
	s := dev(t, "--default_engine", "mesos", "--enable_features", "external_volumes")
	p, claims, original, scratch := openPage(t, s), createVolumes(t, 1), t.TempDir(), t.TempDir()
	run(t, original, "sh", "-ec", fillVolume)
	files := object{"id": "/shop/files", "cpus": 0.01, "mem": 32, "user": "root",
		"cmd": "cd files; " + logStart + "; exec sleep 1000",
		"container": object{"type": "MESOS", "volumes": []any{
			object{"containerPath": "files", "mode": "RW", "hostPath": original}}}}
	s.Must("POST", "/v2/apps", files, 201)
	awaitStarts(t, original, "mesos")

	var settings struct {
		Namespace string `json:"kubernetes_namespace"`
	}
	s.Get("/config", &settings)
	_, claim, _ := strings.Cut(p.text, "title=\"claim.yaml\"\n")
	claim, _, _ = strings.Cut(claim, "```")
	if err := os.WriteFile(scratch+"/claim.yaml", []byte(claim), 0o600); err != nil {
		t.Fatal(err)
	}
	kubectl(t, "-n", settings.Namespace, "apply", "-f", scratch+"/claim.yaml")
	if _, err := p.try("stadion scale /shop/files 0 --yes", []string{"--force"}); err != nil {
		t.Fatalf("suspending the app failed: %v", err)
	}
	for _, attempt := range []struct {
		flag      string
		isAllowed bool
	}{{"--force=false", true}, {"--force=false", false}, {"--force", true}} {
		_, err := p.try("stadion volume copy /shop/files agent1.example.com:/srv/files shop.files",
			[]string{"--agent-shell", "env", attempt.flag}, "/srv/files", original)
		if (err == nil) != attempt.isAllowed {
			t.Fatalf("copying with %s returned %v, want success: %t", attempt.flag, err, attempt.isAllowed)
		}
	}

	files["instances"], files["upgradeStrategy"] = 0, object{"minimumHealthCapacity": 0, "maximumOverCapacity": 0}
	files["container"] = object{"type": "MESOS", "volumes": []any{object{"containerPath": "files", "mode": "RW",
		"external": object{"name": "shop.files", "provider": "dvdi", "options": object{"dvdi/driver": "kubernetes"}}}}}
	s.Must("PUT", "/v2/apps/shop/files", files, 200)
	p.run("stadion move /shop/files --to kubernetes --anyway")
	p.start("/shop/files", 1)
	awaitStarts(t, findCopy(t, claims+"/*", original), "mesos kubernetes")
}
