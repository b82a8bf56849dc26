package e2e

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

// dev is a data directory on which stadion dev is started repeatedly.
type dev struct {
	t    *testing.T
	dir  string
	args []string
}

func newDev(t *testing.T) *dev {
	t.Helper()
	d := &dev{t: t, dir: t.TempDir()}
	harness.KillLeftovers(t, d.dir)
	ports := harness.NewPorts(t)
	d.args = []string{"dev", "--data_dir", filepath.Join(d.dir, "data"), "--http_address", "127.0.0.1", "--http_port",
		strconv.Itoa(ports.Next(t)),
		"--resources", ports.Resources()}
	return d
}

func (d *dev) start() *harness.Server {
	d.t.Helper()
	p := harness.Start(d.t, d.args...)
	return &harness.Server{Process: p, API: harness.NewAPI(d.t, p.Ready()), Dir: d.dir}
}

// TestDevRestart checks that a graceful shutdown stops the tasks but keeps the state, and that the next start
// relaunches the tasks.
func TestDevRestart(t *testing.T) {
	t.Parallel()
	d := newDev(t)
	srv := d.start()
	// This app ignores SIGTERM. The shutdown must not wait for it indefinitely.
	srv.Must("POST", "/v2/apps", map[string]any{"id": "/deaf", "cmd": `trap "" TERM; while :; do sleep 1; done`,
		"cpus": 0.1, "mem": 16})
	srv.Must("POST", "/v2/apps", map[string]any{"id": "/web", "cmd": "exec sleep 1000", "cpus": 0.1, "mem": 16,
		"instances": 2, "backoffSeconds": 300}) // a shutdown must not count as a failure
	srv.AwaitDeployments(t, deployLimit)
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
		began := time.Now()
		if err := syscall.Kill(srv.Pid(), sig); err != nil {
			t.Fatal(err)
		}
		if code := srv.AwaitExit(harness.StopTimeout); code != 0 {
			t.Errorf("exit code %d after %s, want 0", code, sig)
		}
		took := time.Since(began)
		if left, err := harness.Processes(d.dir); err != nil || len(left) > 0 {
			t.Errorf("left after the end: %v %v", left, err)
		}
		began = time.Now()
		srv = d.start()
		t.Logf("%s: exited after %s, ready again after %s", sig, took.Round(time.Millisecond),
			time.Since(began).Round(time.Millisecond))
		harness.Await(t, deployLimit, "all run again", func() (bool, string) {
			var list struct {
				Apps []struct {
					ID                      string
					Instances, TasksRunning int
				}
			}
			srv.Get("/v2/apps", &list)
			// check the processes, not only the stored state
			ok := len(list.Apps) == 2 && len(harness.TaskPids(t, d.dir)) == 3
			for _, a := range list.Apps {
				ok = ok && a.Instances == a.TasksRunning
			}
			return ok, fmt.Sprintf("%+v", list)
		})
	}
	srv.Must("DELETE", "/v2/groups?force=true", nil)
	harness.AwaitNoProcesses(t, d.dir, reachLimit)
}

// TestDevGracePeriod checks that tasks get their full grace period during a shutdown, unless a second signal arrives.
func TestDevGracePeriod(t *testing.T) {
	t.Parallel()
	d := newDev(t)
	srv := d.start()
	script := "cd " + d.dir + `; trap "sleep 7; touch late" TERM; touch up; while :; do sleep 1; done`
	srv.Must("POST", "/v2/apps", map[string]any{"id": "/slow", "cpus": 0.1, "mem": 16, "cmd": script,
		"taskKillGracePeriodSeconds": 3600})
	for _, file := range []string{"up", "late"} {
		harness.Await(t, deployLimit, "the file "+file, func() (bool, string) {
			_, err := os.Stat(filepath.Join(d.dir, file))
			return err == nil, fmt.Sprint(err)
		})
		if err := syscall.Kill(srv.Pid(), syscall.SIGINT); err != nil {
			t.Fatal(err)
		}
	}
	if code := srv.AwaitExit(harness.StopTimeout); code != 0 {
		t.Errorf("exit code %d, want 0", code)
	}
	harness.AwaitNoProcesses(t, d.dir, reachLimit)
}

// TestDevRestartOfMany checks a restart that terminates more tasks than would trigger safe mode on another cluster.
func TestDevRestartOfMany(t *testing.T) {
	t.Parallel()
	d := newDev(t)
	srv := d.start()
	const many = 22
	srv.Must("POST", "/v2/apps", map[string]any{"id": "/web", "cmd": "exec sleep 1000", "cpus": 0.01, "mem": 8,
		"instances": many})
	srv.AwaitProcesses(d.t, deployLimit, d.dir, "/web", many)
	if err := syscall.Kill(srv.Pid(), syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	srv.AwaitExit(harness.StopTimeout)
	srv = d.start()
	srv.AwaitProcesses(d.t, deployLimit, d.dir, "/web", many)
}

// TestDevSimulatedRestart checks a restart with simulated tasks, which are lost whenever the process exits. The next
// start recognizes its agents and their volumes and relaunches the tasks.
func TestDevSimulatedRestart(t *testing.T) {
	t.Parallel()
	d := newDev(t)
	d.args = append(d.args, "--simulated", "--mesos_role", "dev")
	srv := d.start()
	srv.Must("POST", "/v2/apps", map[string]any{"id": "/web", "cmd": "true", "cpus": 0.1, "mem": 16, "instances": 2})
	data := map[string]any{"containerPath": "data", "mode": "RW", "persistent": map[string]any{"size": 10}}
	srv.Must("POST", "/v2/apps", map[string]any{"id": "/db", "cmd": "true", "cpus": 0.1, "mem": 16,
		"container": map[string]any{"type": "MESOS", "volumes": []any{data}}})
	settled := func() (volumes string) {
		for id, n := range map[string]int{"/web": 2, "/db": 1} {
			harness.Await(t, deployLimit, id+" runs", func() (bool, string) {
				var list struct{ Tasks []struct{ ID, State string } }
				srv.Get("/v2/apps"+id+"/tasks", &list)
				var why struct{ Text string }
				srv.Get("/v2/apps"+id+"/explain", &why)
				done := len(list.Tasks) == n && strings.HasPrefix(why.Text, "nothing is pending")
				return done, fmt.Sprintf("%+v %s", list.Tasks, why.Text)
			})
		}
		var list struct { // omits the fields that change when the task is launched again
			Volumes []struct {
				ID, PersistenceID, RunSpecID, InstanceID, AgentID, Host, ContainerPath, State, Since string
				Size                                                                                 float64
			}
		}
		if srv.Get("/v2/volumes", &list); len(list.Volumes) != 1 {
			t.Fatalf("GET /v2/volumes = %+v, want one volume", list)
		}
		return fmt.Sprintf("%+v", list.Volumes)
	}
	before := settled()
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		if err := syscall.Kill(srv.Pid(), sig); err != nil {
			t.Fatal(err)
		}
		srv.AwaitExit(harness.StopTimeout)
		other := filepath.Join(d.dir, "other"+sig.String())
		if err := os.WriteFile(other, make([]byte, 4<<20), 0o600); err != nil { // reduce the free disk space
			t.Fatal(err)
		}
		srv = d.start()
		if after := settled(); after != before {
			t.Errorf("after %s the volumes are %s, before %s", sig, after, before)
		}
	}
}

// TestDevCrash checks that the tasks keep running when the whole stadion dev process is killed, and that the next start
// recovers them.
func TestDevCrash(t *testing.T) {
	t.Parallel()
	d := newDev(t)
	srv := d.start()
	srv.Must("POST", "/v2/apps", map[string]any{"id": "/web", "cmd": "exec sleep 1000", "cpus": 0.1, "mem": 16,
		"instances": 3})
	before := srv.AwaitProcesses(d.t, deployLimit, d.dir, "/web", 3)
	for range 3 {
		srv.Kill()
		srv = d.start()
		after := srv.AwaitProcesses(d.t, deployLimit, d.dir, "/web", 3)
		if fmt.Sprint(after) != fmt.Sprint(before) {
			t.Errorf("tasks and processes are %v, they were %v", after, before)
		}
	}
	srv.Must("PUT", "/v2/apps/web", map[string]any{"instances": 1})
	srv.AwaitProcesses(d.t, deployLimit, d.dir, "/web", 1)
	srv.Must("DELETE", "/v2/apps/web", nil)
	harness.AwaitNoProcesses(t, d.dir, reachLimit)
}

// startDefaultDev starts stadion dev with default flags, except for the directory and the ports, and with umask 077.
func startDefaultDev(t *testing.T, flags ...string) *harness.Server {
	t.Helper()
	dir := t.TempDir()
	harness.KillLeftovers(t, dir)
	ports := harness.NewPorts(t)
	args := []string{"dev", "--data_dir", filepath.Join(dir, "data"), "--http_port", strconv.Itoa(ports.Next(t)),
		"--resources", ports.Resources()}
	args = append([]string{"-c", `umask 077; exec "$0" "$@"`, harness.Binary(t)}, append(args, flags...)...)
	p := harness.StartBinary(t, "/bin/sh", nil, args...)
	return &harness.Server{Process: p, API: harness.NewAPI(t, p.Ready()), Dir: dir}
}

// TestDevListens checks that stadion dev listens only on loopback by default. If it is exposed to other machines
// without a password, it prints a warning.
func TestDevListens(t *testing.T) {
	t.Parallel()
	const warning = "without a password"
	srv := startDefaultDev(t, "--agents", "3")
	at := harness.ListenAddresses(t, srv.Pid())
	if len(at) < 7 { // API, master, three agents, and etcd's client and peer ports
		t.Errorf("listens on %v alone", at)
	}
	for _, a := range at {
		if !a.Addr().IsLoopback() {
			t.Errorf("listens on %s", a)
		}
	}
	if text := srv.Stderr(); strings.Contains(text, warning) {
		t.Errorf("the log has an unexpected warning:\n%s", text)
	}
	// These servers are exposed, so they have no agents that could run a task.
	awaitLines(t, startDefaultDev(t, "--agents", "0", "--http_address", "0.0.0.0"), warning)
	if text := startDefaultDev(t, "--agents", "0", "--http_address", "0.0.0.0", "--http_credentials",
		"me:secret").Stderr(); strings.Contains(text, warning) {
		t.Errorf("warned though it has a password:\n%s", text)
	}
}

// TestDevVolume checks that persistent volumes work without any flags.
func TestDevVolume(t *testing.T) {
	t.Parallel()
	srv := startDefaultDev(t)
	srv.Must("POST", "/v2/apps", map[string]any{"id": "/team/db", "role": "team",
		"cmd": "echo kept >> data/log; exec sleep 1000", "cpus": 0.1, "mem": 16,
		"container": map[string]any{"type": "MESOS",
			"volumes": []any{map[string]any{"containerPath": "data", "mode": "RW",
				"persistent": map[string]any{"size": 16}}}}})
	awaitTask(t, srv, "/team/db", "data/log", "kept\n")
}

// TestDevKeepsVolumesWhenAgentsChange restarts stadion dev with other agents. Two databases must find their data each time,
// although one of them is on the third agent.
func TestDevKeepsVolumesWhenAgentsChange(t *testing.T) {
	t.Parallel()
	d := newDev(t)
	common := d.args[:slices.Index(d.args, "--resources")]
	usual := strings.Join(d.args[len(common):], " ")
	start := func(flags string) *harness.Server {
		d.args = slices.Concat(common, strings.Fields(flags))
		return d.start()
	}

	hosts := map[string]string{"/team/first": "127.0.0.1", "/team/third": "127.0.0.3"}
	awaitStarts := func(srv *harness.Server, starts int) {
		harness.Await(t, deployLimit, "both databases run", func() (bool, string) {
			pids := harness.TaskPids(t, d.dir)
			return len(pids) == len(hosts), fmt.Sprint(pids)
		})
		for id := range hosts {
			awaitTask(t, srv, id, "data/log", strings.Repeat("started\n", starts))
		}
	}

	srv := start(usual + " --agents 3")
	for id, host := range hosts {
		srv.Must("POST", "/v2/apps", map[string]any{"id": id, "role": "team", "cpus": 0.1, "mem": 16,
			"cmd":         "echo started >> data/log; exec sleep 1000",
			"constraints": [][]string{{"hostname", "CLUSTER", host}},
			"container": map[string]any{"type": "MESOS", "volumes": []any{
				map[string]any{"containerPath": "data", "mode": "RW", "persistent": map[string]any{"size": 16}}}}})
	}
	awaitStarts(srv, 1)

	for n, flags := range []string{usual, "--agents 2 --resources cpus:0.05;disk:1", "--agent_hostname other", usual + " --agents 3"} {
		srv.Stop()
		srv = start(flags)
		awaitStarts(srv, n+2)
	}
}

// awaitTask waits until a task of the app is running and has written text to a file in its sandbox.
func awaitTask(t *testing.T, srv *harness.Server, id, file, text string) {
	t.Helper()
	harness.Await(t, deployLimit, id+" writes "+file, func() (bool, string) {
		var list struct{ Tasks []struct{ ID, State string } }
		srv.Get("/v2/apps"+id+"/tasks", &list)
		if len(list.Tasks) != 1 || list.Tasks[0].State != "TASK_RUNNING" {
			return false, string(srv.Must("GET", "/v2/apps"+id+"?embed=app.lastTaskFailure", nil).Body)
		}
		got, err := os.ReadFile(filepath.Join(harness.Sandbox(t, srv.Dir, list.Tasks[0].ID, deployLimit), file))
		return string(got) == text, fmt.Sprintf("%q %v", got, err)
	})
}

// TestDevOtherUser checks that a task of another user can access its sandbox, by relative and absolute paths, and its
// volume, although both are under directories that only root may enter.
func TestDevOtherUser(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root runs tasks as other users")
	}
	srv := startDefaultDev(t)
	srv.Must("POST", "/v2/apps", map[string]any{"id": "/team/guest", "role": "team", "user": "nobody", "cpus": 0.1,
		"mem": 16,
		"cmd": `(id -un; ls -d "$MESOS_SANDBOX/data") > data/log; cat data/log > "$MESOS_SANDBOX/seen"; exec sleep 1000`,
		"container": map[string]any{"type": "MESOS",
			"volumes": []any{map[string]any{"containerPath": "data", "mode": "RW",
				"persistent": map[string]any{"size": 16}}}},
		"healthChecks": []any{map[string]any{"protocol": "COMMAND",
			"command": map[string]any{"value": "test -s $MESOS_SANDBOX/seen"}, "delaySeconds": 0, "intervalSeconds": 1,
			"gracePeriodSeconds": 60}}})
	harness.Await(t, deployLimit, "a healthy task", func() (bool, string) {
		var got struct{ App struct{ TasksHealthy int } }
		body := srv.Must("GET", "/v2/apps/team/guest?embed=app.lastTaskFailure", nil)
		return json.Unmarshal(body.Body, &got) == nil && got.App.TasksHealthy == 1, string(body.Body)
	})
}

// TestDevBackup checks that backup and restore work while stadion dev keeps running, and that its audit entries are in
// a file instead of the log.
func TestDevBackup(t *testing.T) {
	t.Parallel()
	d := newDev(t)
	srv := d.start()
	srv.Must("POST", "/v2/apps", map[string]any{"id": "/web", "cmd": "exec sleep 1000", "cpus": 0.1, "mem": 16})
	srv.AwaitProcesses(d.t, deployLimit, d.dir, "/web", 1)
	file := filepath.Join(t.TempDir(), "backup.tar.gz")
	run := func(args ...string) {
		t.Helper()
		if code := harness.Start(t, append(args, "--server", srv.URL, file)...).AwaitExit(reachLimit); code != 0 {
			t.Fatalf("stadion %v = exit code %d, want 0", args, code)
		}
	}
	run("backup")
	srv.Must("DELETE", "/v2/apps/web", nil)
	harness.AwaitNoProcesses(t, d.dir, reachLimit)
	run("restore", "--yes", "--steady=0s")
	srv.AwaitProcesses(d.t, deployLimit, d.dir, "/web", 1)
	audit, err := os.ReadFile(filepath.Join(d.dir, "data", "audit.log"))
	if !strings.Contains(string(audit), "exec sleep 1000") || strings.Contains(srv.Stderr(), "exec sleep 1000") {
		t.Errorf("audit.log = %s, %v and log = %s; want the definition only in audit.log", audit, err, srv.Stderr())
	}
}

// TestDevSurvivesStall checks that stadion dev leads again, with the same tasks, after a stall that has outlasted its lease.
func TestDevSurvivesStall(t *testing.T) {
	t.Parallel()
	const leaseTTL = 3 * time.Second
	d := newDev(t)
	d.args = append(d.args, "--etcd_lease_ttl", leaseTTL.String())
	srv := d.start()
	srv.Must("POST", "/v2/apps", map[string]any{"id": "/web", "cmd": "exec sleep 1000", "cpus": 0.1, "mem": 16}, 201)
	before := srv.AwaitProcesses(d.t, deployLimit, d.dir, "/web", 1)

	if err := syscall.Kill(srv.Pid(), syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	time.Sleep(2 * leaseTTL)
	if err := syscall.Kill(srv.Pid(), syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}

	srv.Ready() // Each term prints the line.
	if after := srv.AwaitProcesses(d.t, deployLimit, d.dir, "/web", 1); fmt.Sprint(after) != fmt.Sprint(before) {
		t.Errorf("the tasks after the stall = %v, want %v", after, before)
	}
}

// TestDevFullDisk checks that stadion dev exits with the cause and a remedy if its disk is full, at startup or later.
// Once there is free space, it continues with all changes that it had accepted.
func TestDevFullDisk(t *testing.T) {
	t.Parallel()
	d := newDev(t)
	d.dir = harness.Disk(t, diskSize)
	d.args = append(d.args, "--data_dir", d.dir, "--agents", "0")
	says := func(what string, p *harness.Process) {
		t.Helper()
		code := p.AwaitExit(harness.ReadyTimeout)
		if text := p.Stderr(); code == 0 || !strings.Contains(text, "no space left") ||
			!strings.Contains(text, "free up space on the disk that holds "+d.dir) {
			t.Errorf("%s: exit code = %d, want a failure that suggests freeing disk space:\n%s", what, code, text)
		}
	}
	free := fillDisk(t, d.dir)
	says("full at the start", harness.Start(t, d.args...))
	free()
	srv := d.start()
	free = fillDisk(t, d.dir)
	accepted := 0
	harness.Await(t, deployLimit, "no room for another app", func() (bool, string) {
		noise := make([]byte, 75<<10) // random, because the store compresses its rows
		rand.Read(noise)
		answer, err := srv.Try("PUT", fmt.Sprint("/v2/apps/app", accepted),
			map[string]any{"cmd": "true", "instances": 0, "labels": map[string]any{"long": noise}})
		if err == nil && answer.Status == http.StatusCreated {
			accepted++
		}
		return srv.HasExited(), fmt.Sprint(accepted, " accepted")
	})
	says("full while it runs", srv.Process)
	free()
	srv = d.start()
	for n := range accepted {
		srv.Must("GET", fmt.Sprint("/v2/apps/app", n), nil)
	}
}

const diskSize = 160 << 20 // etcd preallocates 128 MiB

// fillDisk uses up all free space in dir until free is called.
func fillDisk(t *testing.T, dir string) (free func()) {
	t.Helper()
	f, err := os.Create(filepath.Join(dir, "fill"))
	if err != nil {
		t.Fatal(err)
	}
	for block := make([]byte, 1<<20); len(block) > 0; {
		if _, err = f.Write(block); err != nil {
			block = block[:len(block)/2] // fill the disk to the last byte
		}
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	return func() {
		if err := errors.Join(f.Close(), os.Remove(f.Name())); err != nil {
			t.Fatal(err)
		}
	}
}
