package harness

import (
	"fmt"
	"maps"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/marathonapi/client"
)

const (
	poolWorkers = 10
	poolTimeout = 3 * time.Minute

	// poolServerScript logs the line that each client sends, and exits with an error on the line "crash".
	poolServerScript = `
import os, socket
host, port = os.environ["HOST"], int(os.environ["PORT0"])
listener = socket.create_server((host, port))
print("listening on %s:%d" % (host, port), flush=True)
while True:
    try:
        line = listener.accept()[0].makefile().readline()
    except OSError:  # a health check may reset its connection
        continue
    if line == "crash\n":
        os._exit(1)
    print(line, end="", flush=True)
`
	// poolWorkerScript connects once and never notices that its server is gone, so only the scheduler can move it.
	poolWorkerScript = `
import os, signal, socket, sys
signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
env = os.environ
server = socket.create_connection((env["STADION_BOUND_HOST"], int(env["STADION_BOUND_PORT0"])))
server.sendall(("%s is bound to %s\n" % (env["MESOS_TASK_ID"], env["STADION_BOUND_TASK_ID"])).encode())
signal.pause()
`
)

// WorkerPool is the app /pool/server together with ten real workers in the app /pool/worker, which is bound to it.
type WorkerPool struct {
	t       *testing.T
	api     *API
	server  client.TaskRef   // the server task at the last call of AwaitWorkers
	workers []client.TaskRef // the worker tasks at that time
}

// StartWorkerPool deploys the workers and then their server, and waits until they are connected. The fields in extra are
// added to both definitions, and must make python3 available.
func StartWorkerPool(t *testing.T, api *API, extra map[string]any) *WorkerPool {
	t.Helper()
	type object = map[string]any
	newApp := func(id, script string, fields object) object {
		app := object{"id": id, "cmd": `exec python3 -S -c "$SCRIPT"`, "cpus": 0.01, "mem": 32,
			"env": object{"SCRIPT": script, "PATH": "/usr/bin:/bin"}}
		maps.Copy(app, fields)
		maps.Copy(app, extra)
		return app
	}
	api.Must(http.MethodPost, "/v2/apps", newApp("/pool/worker", poolWorkerScript,
		object{"instances": poolWorkers, "portDefinitions": []any{}, "labels": object{"STADION_BOUND_TO": "/pool/server"}}))
	Await(t, poolTimeout, "the workers wait for their target", func() (bool, string) {
		body := string(api.Must(http.MethodGet, "/v2/apps/pool/worker/explain", nil).Body)
		return strings.Contains(body, `"waitingFor":"target"`), body
	})
	api.Must(http.MethodPost, "/v2/apps", newApp("/pool/server", poolServerScript, object{"healthChecks": []object{
		{"protocol": "TCP", "intervalSeconds": 1, "timeoutSeconds": 20, "maxConsecutiveFailures": 0}}}))
	p := &WorkerPool{t: t, api: api}
	p.AwaitWorkers()
	return p
}

// CheckCrashAndUpgrade checks that the workers follow their server when it crashes and when it is upgraded.
func (p *WorkerPool) CheckCrashAndUpgrade() {
	p.t.Helper()
	address := regexp.MustCompile(`listening on (\S+)`).FindStringSubmatch(p.readServerLog(p.server))
	if address == nil {
		p.t.Fatal("the log of the server does not contain its address")
	}
	conn, err := net.DialTimeout("tcp", address[1], poolTimeout)
	if err != nil {
		p.t.Fatal(err)
	}
	defer conn.Close()
	if _, err := fmt.Fprintln(conn, "crash"); err != nil {
		p.t.Fatal(err)
	}
	p.AwaitWorkers()

	upgrade := map[string]any{"mem": 48}
	plan := string(p.api.Must(http.MethodPatch, "/v2/apps/pool/server?force=true&dryRun=true&embed=plan", upgrade).Body)
	if !strings.Contains(plan, `"boundStop":10`) || !strings.Contains(plan, "Also stops 10 bound instances") {
		p.t.Errorf("dry run of the upgrade = %s, want 10 bound instances to stop", plan)
	}
	p.api.Must(http.MethodPatch, "/v2/apps/pool/server?force=true", upgrade)
	p.AwaitWorkers()
	if app := p.api.Must(http.MethodGet, "/v2/apps/pool/worker", nil).Body; strings.Contains(string(app), "lastTaskFailure") {
		p.t.Errorf("GET /v2/apps/pool/worker = %s, want no lastTaskFailure", app)
	}
}

// AwaitWorkers waits until all workers of the previous call have terminated, and ten new ones have connected to the only
// server task.
func (p *WorkerPool) AwaitWorkers() {
	p.t.Helper()
	Await(p.t, poolTimeout, "ten new workers are connected to the server", func() (bool, string) {
		server := p.api.RunningTasks(p.t, "/pool/server", 1)[0]
		workers := p.api.RunningTasks(p.t, "/pool/worker", poolWorkers)
		log := p.readServerLog(server)
		if slices.ContainsFunc(workers, func(w client.TaskRef) bool {
			return slices.Contains(p.workers, w) || !strings.Contains(log, w.ID+" is bound to "+server.ID+"\n")
		}) {
			return false, fmt.Sprintf("workers %v, log of %s: %s", workers, server.ID, log)
		}
		p.server, p.workers = server, workers
		return true, ""
	})
}

// readServerLog returns the standard output of a server task, or the error if it cannot be read.
func (p *WorkerPool) readServerLog(task client.TaskRef) string {
	log, err := p.api.Try(http.MethodGet, "/v2/tasks/"+task.ID+"/logs", nil)
	if err != nil {
		return err.Error()
	}
	return string(log.Body)
}
