package kubernetes

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

// ledgerCommand appends its pod's name to a file five times per second. If two pods share a claim, their names alternate.
const ledgerCommand = `trap exit TERM; while true; do echo "$MARATHON_APP_ID $MESOS_TASK_ID" >> data/ledger; sleep 0.2; done`

// The messages with which the handover of a stateful app announces its steps.
const (
	stepTraffic = "Moving the traffic"
	stepStop    = "Stopping Stadion's pods"
	stepStart   = "Starting the exported pods"
	stepDelete  = "Deleting it from Stadion"
)

// faultRig is the shop's installation without Mesos.
type faultRig struct {
	*shop
	flags   []string // the flags of the servers
	volumes string   // the directory that holds all persistent volumes
}

func startFaultRig(t *testing.T, volumeCount int) *faultRig {
	needLong(t)
	r := &faultRig{shop: startShop(t, false)}
	r.volumes = createVolumes(t, volumeCount)
	r.flags = []string{"--kubeconfig", r.prepareCluster(), "--kubernetes_namespace", shopNamespace,
		"--kubernetes_default_image", "busybox", "--kubernetes_volume_retention", "0"}
	r.restartServers(r.flags...)
	return r
}

// stadion runs the command line and returns its output.
func (r *faultRig) stadion(args ...string) (string, error) {
	out, err := exec.Command(harness.Binary(r), append(args, "--server", shopServers)...).CombinedOutput()
	return string(out), err
}

// expectOutput runs the command line, and checks whether it succeeds and that its output contains a string.
func (r *faultRig) expectOutput(shouldSucceed bool, want string, args ...string) {
	r.Helper()
	out, err := r.stadion(args...)
	r.Logf("$ stadion %s\n%s", strings.Join(args, " "), out)
	if (err == nil) != shouldSucceed || !strings.Contains(out, want) {
		r.Errorf("stadion %s returned %v, want success: %t and the output %q", args, err, shouldSucceed, want)
	}
}

// deployAll deploys apps and pods, and returns the path of their file.
func (r *faultRig) deployAll(name string, definitions ...object) string {
	r.Helper()
	file := writeJSON(r.T, r.dir, name, definitions)
	r.expectOutput(true, "", "deploy", file, "--wait", "--steady", "1s")
	return file
}

func (r *faultRig) handoverArgs(id string) []string {
	return []string{"export", "kubernetes", id, "--hand_over", "--output_dir", r.dir + "/manifests", "--kubeconfig",
		os.Getenv("KUBECONFIG")}
}

// list returns the output of kubectl get in the shop's namespace.
func (r *faultRig) list(args ...string) string {
	return kubectl(r.T, append([]string{"-n", shopNamespace, "get", "--ignore-not-found"}, args...)...)
}

func ledgerApp(id string, instances int) object {
	return object{"id": id, "role": strings.Split(id, "/")[1], "cmd": ledgerCommand, "cpus": 0.01, "mem": 16, "instances": instances,
		"networks": []object{{"mode": "container/bridge"}},
		"container": object{"type": "MESOS", "portMappings": []object{{"containerPort": 80}},
			"volumes": []object{{"containerPath": "data", "mode": "RW", "persistent": object{"size": 10}}}}}
}

// readLedgers returns the pods that have written to each volume of an app, with one entry per line.
func (r *faultRig) readLedgers(id string) (ledgers [][]string) {
	files, _ := filepath.Glob(r.volumes + "/*/data/ledger")
	for _, file := range files {
		text, _ := os.ReadFile(file)
		if strings.HasPrefix(string(text), id+" ") {
			lines := strings.Split(string(text), "\n")
			ledgers = append(ledgers, lines[:len(lines)-1]) // The last line may be incomplete.
		}
	}
	return ledgers
}

// expectOwner waits until an app has no running handover, and only Stadion or only Kubernetes runs it on its old volumes.
// It also checks that no two pods have ever written to one volume at the same time.
func (r *faultRig) expectOwner(t *testing.T, id string, instances int, isHandedOver bool) {
	t.Helper()
	name := strings.ReplaceAll(id[1:], "/", "-")
	harness.Await(t, moveLimit, "the handover of "+id+" has an outcome", func() (bool, string) {
		time.Sleep(time.Second) // A dozen tests poll at once, and each kubectl costs much CPU time.
		guards := r.list("services", "-l", "stadion.io/handover=guard", "-o", "name")
		return !strings.Contains(guards, "/"+name+"-guard"), guards
	})
	_, err := r.stadion("show", id)
	sets := r.list("statefulsets", "-l", "app.kubernetes.io/name="+name, "-o", "name")
	if (err != nil) != isHandedOver || (sets != "") != isHandedOver {
		t.Errorf("stadion show %s returned %v and the StatefulSets are %q, want it to be handed over: %t", id, err, sets, isHandedOver)
	}
	before := r.readLedgers(id)
	harness.Await(t, moveLimit, "the owner of "+id+" writes to all its volumes", func() (bool, string) {
		ledgers := r.readLedgers(id)
		if len(before) < instances {
			before = ledgers
		}
		isWriting := len(ledgers) == instances && len(before) == instances
		for n := 0; isWriting && n < instances; n++ {
			isStadion := strings.Contains(ledgers[n][len(ledgers[n])-1], ".instance-")
			isWriting = len(ledgers[n]) > len(before[n]) && isStadion != isHandedOver
		}
		return isWriting, fmt.Sprintf("%d volumes have a ledger", len(ledgers))
	})
	for _, ledger := range r.readLedgers(id) {
		writers := slices.Compact(ledger)
		if len(slices.Compact(slices.Sorted(slices.Values(writers)))) != len(writers) {
			t.Errorf("the writers of a volume alternate: %q", writers)
		}
	}
}

// startHandover starts a handover and returns when it has announced a step.
func (r *faultRig) startHandover(t *testing.T, id, step string) *harness.Process {
	t.Helper()
	command := harness.Start(t, append(r.handoverArgs(id), "--server", shopServers)...)
	harness.Await(t, moveLimit, id+" reaches the step "+step, func() (bool, string) {
		return strings.Contains(command.Stderr(), step), command.Stderr()
	})
	return command
}

func signalProcess(t *testing.T, p *harness.Process, signal syscall.Signal) {
	t.Helper()
	err := syscall.Kill(p.Pid(), signal)
	if err != nil && !p.HasExited() {
		t.Fatal(err)
	}
}

// The command is killed, interrupted or suspended at each step of a handover. The app stays with Stadion unless it has
// already been deleted there, and two pods never share a claim.
func TestLongHandoverSurvivesItsCommand(t *testing.T) {
	signals := []syscall.Signal{syscall.SIGKILL, syscall.SIGINT, syscall.SIGSTOP}
	steps := []string{stepTraffic, stepStop, stepStart, stepDelete}
	r := startFaultRig(t, len(signals)*len(steps))
	var apps []object
	for n := range len(signals) * len(steps) {
		apps = append(apps, ledgerApp(fmt.Sprint("/faults/db", n), 1))
	}
	r.deployAll("apps.json", apps...)
	var running sync.WaitGroup
	for n, app := range apps {
		id := app["id"].(string)
		signal := signals[n/len(steps)]
		step := steps[n%len(steps)]
		running.Go(func() {
			t.Run(fmt.Sprint(signal, " at ", step), func(t *testing.T) {
				command := r.startHandover(t, id, step)
				signalProcess(t, command, signal)
				r.expectOwner(t, id, 1, step == stepDelete)
				signalProcess(t, command, syscall.SIGCONT)
				code := command.AwaitExit(moveLimit)
				if signal != syscall.SIGKILL && (code == 0) != (step == stepDelete) {
					t.Errorf("the command exited with %d", code)
				}
				r.expectOwner(t, id, 1, step == stepDelete)
			})
		})
	}
	running.Wait()
}

// The leader is killed at each step of a handover. The exit code tells the outcome, and two pods never share a claim.
func TestLongHandoverSurvivesTheLeader(t *testing.T) {
	steps := []string{stepTraffic, stepStop, stepStart, stepDelete}
	r := startFaultRig(t, len(steps))
	for n, step := range steps {
		id := fmt.Sprint("/faults/db", n)
		r.deployAll("app.json", ledgerApp(id, 1))
		var status struct{ Leader string }
		harness.NewAPI(t, strings.Split(shopServers, ",")[0]).Get("/v2/leader", &status)
		leader := 0
		if strings.HasSuffix(status.Leader, ":8081") {
			leader = 1
		}
		command := r.startHandover(t, id, step)
		r.servers[leader].Kill()
		code := command.AwaitExit(moveLimit)
		t.Logf("after a failover at the step %q, the command exited with %d:\n%s", step, code, command.Stderr())
		r.expectOwner(t, id, 1, code == 0)
		r.servers[leader] = nil
		r.restartServers(r.flags...)
	}
}

// A group with an app of each kind is handed over. Canaries and failing pods prevent that, and afterwards neither a
// deployment, a rollback nor a restored backup starts anything twice or deletes a claim.
func TestLongHandoverOfAllKinds(t *testing.T) {
	r := startFaultRig(t, 4)
	const serve = "echo ok > index.html; trap exit TERM; httpd -f -p %d & wait"
	app := func(id, command string, labels object) object {
		return object{"id": id, "cmd": command, "cpus": 0.01, "mem": 16, "labels": labels}
	}
	daemon := app("/all/daemon", fmt.Sprintf(serve, 9100), object{"STADION_DAEMON": "true"})
	daemon["portDefinitions"] = []object{{"port": 9100}}
	daemon["requirePorts"] = true
	// The command has no access to the provider, so it must copy the secret that the running pods use.
	scaled := app("/all/scaled", `test "$TOKEN" = `+shopSecret+" || exit 4; "+idleCommand, object{"STADION_AUTOSCALE": "2-4 cpu=70%"})
	scaled["secrets"] = object{"token": object{"source": "token"}}
	scaled["env"] = object{"TOKEN": object{"secret": "token"}}
	scaled["instances"] = 2
	file := r.deployAll("apps.json", ledgerApp("/all/db", 2), daemon, scaled,
		app("/needs-stadion", `test -n "$MESOS_FRAMEWORK_ID" || exit 3; `+idleCommand, object{}))
	job := writeJSON(t, r.dir, "job.json", object{"id": "all.report", "schedules": []object{{"id": "daily", "cron": "0 3 * * *"}},
		"run": object{"cmd": "true", "cpus": 0.01, "mem": 32, "disk": 0}})
	r.expectOutput(true, "", "deploy", job)

	r.expectOutput(false, "has exited with code 3", r.handoverArgs("/needs-stadion")...)
	r.expectOutput(true, "", "show", "/needs-stadion")
	r.expectOutput(true, "ready to promote", "set", "/all/scaled", "env.COLOR=blue", "--canary", "1", "--wait", "--steady", "1s")
	r.expectOutput(false, "/all/scaled: the deployment", r.handoverArgs("/all")...)
	if left := r.list("deployments,statefulsets,daemonsets,cronjobs", "-o", "name"); left != "" {
		t.Errorf("the failed handovers have left %s", left)
	}
	r.expectOutput(true, "", "promote", "/all/scaled", "--wait", "--steady", "0s")
	r.expectOutput(true, "", "backup", r.dir+"/backup.tar.gz")

	r.expectOutput(true, "4 handed over", r.handoverArgs("/all")...)
	r.expectOwner(t, "/all/db", 2, true)
	workloads := func() string {
		return r.list("pods,pvc", "-l", "!stadion.io/framework", "-o", "jsonpath={.items[*].metadata.uid}{..deletionTimestamp}")
	}
	harness.Await(t, moveLimit, "Stadion has released the claims", func() (bool, string) {
		out := r.list("pvc", "-l", "stadion.io/framework", "-o", "name")
		return out == "", out
	})
	before := workloads()
	kubectl(t, "apply", "-k", r.dir+"/manifests")
	for _, node := range []string{nodeAddress, secondNodeAddress} {
		run(t, "", "busybox", "wget", "-O-", "http://"+node+":9100/")
	}
	if got := r.list("deployment/all-scaled", "hpa/all-scaled", "-o", "jsonpath={..spec.replicas} {..maxReplicas}"); got != "2 4" {
		t.Errorf("the autoscaled app has the count and the maximum %q, want 2 and 4", got)
	}

	const rejection = "was handed over to plain Kubernetes"
	r.expectOutput(false, rejection, "deploy", file)
	r.expectOutput(false, rejection, "deploy", job)
	r.expectOutput(false, rejection, "rollback", "/all/db", "--yes")
	r.expectOutput(true, "4 definitions that plain Kubernetes now runs", "restore", r.dir+"/backup.tar.gz", "--yes", "--wait=false")
	harness.Await(t, moveLimit, "Stadion explains why the restored app has no pod", func() (bool, string) {
		out, _ := r.stadion("why", "/all/scaled")
		return strings.Contains(out, rejection), out
	})
	if pods := r.list("pods", "-l", "stadion.io/framework,app.kubernetes.io/part-of=all", "-o", "name"); pods != "" {
		t.Errorf("after the restore, Stadion runs %s", pods)
	}
	r.expectOutput(true, "", "delete", "/all", "--yes", "--force", "--wait")
	r.expectOutput(true, "", "volume", "list")
	r.expectOwner(t, "/all/db", 2, true)
	if after := workloads(); after != before {
		t.Errorf("the exported pods and claims are %s, want them unchanged: %s", after, before)
	}
}

// writeJSON writes a value as a file, and returns its path.
func writeJSON(t *testing.T, dir, name string, value any) string {
	t.Helper()
	content, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return writeFile(t, dir, name, string(content))
}
