package overload

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/server/v3/embed"
	"golang.org/x/sys/unix"

	"stadion/compat-tests/harness"
)

var duration = flag.Duration("overload.duration", 15*time.Second, "how long large requests and previews are sent")

const (
	memoryLimit  = 1 << 30
	etcdQuota    = 256 << 20
	passwordHash = "$2b$04$tUwVEABxzq3/irysFhfLG.fAVx/LJwRJiloWpjQvYK3lvRKVk9Jda" // of "pw"
	permissions  = "admin * /\nalice * /team-a\nalice * /jobs/team-a\nbob * /team-b\n"
	// replacementLimit is far above the usual second, so that a busy machine does not fail the test.
	replacementLimit = time.Minute
)

// teams is a leader with limited memory and a small etcd, which two teams share.
type teams struct {
	*testing.T
	server *harness.Process
	url    string
	dir    string // contains the sandboxes

	mu       sync.Mutex
	statuses map[string]map[int]int // status counts by kind of request; 0 is a closed connection
}

func newTeams(t *testing.T) *teams {
	c, ports := &teams{T: t, dir: t.TempDir(), statuses: map[string]map[int]int{}}, harness.NewPorts(t)
	harness.KillLeftovers(t, c.dir)
	etcd := harness.StartEtcd(t, ports, func(cfg *embed.Config) { cfg.QuotaBackendBytes = etcdQuota })
	_, master := harness.Minimesos(t, c.dir)
	write := func(text string) string {
		name := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	c.server = harness.Start(t, "server", "--master", master, "--etcd_endpoints", etcd.Endpoint, "--hostname", "127.0.0.1",
		"--http_address", "127.0.0.1", "--http_port", strconv.Itoa(ports.Next(t)), "--etcd_lease_ttl", "60s",
		"--http_credentials_file", write(fmt.Sprintf("admin:%[1]s\nalice:%[1]s\nbob:%[1]s\n", passwordHash)),
		"--http_permissions_file", write(permissions), "--audit_log_file", os.DevNull)
	c.url = c.server.Ready()
	limit := &unix.Rlimit{Cur: memoryLimit, Max: memoryLimit}
	if err := unix.Prlimit(c.server.Pid(), unix.RLIMIT_DATA, limit, nil); err != nil {
		t.Fatal(err)
	}
	return c
}

// send makes a request, "METHOD path", and copies the response to out. It returns 0 if there is no response.
func (c *teams) send(ctx context.Context, user, request string, out io.Writer, body ...string) int {
	method, path, _ := strings.Cut(request, " ")
	var parts []io.Reader
	for _, part := range body {
		parts = append(parts, strings.NewReader(part))
	}
	r, err := http.NewRequestWithContext(ctx, method, c.url+path, io.MultiReader(parts...))
	if err != nil {
		c.Error(err)
		return 0
	}
	for _, part := range body {
		r.ContentLength += int64(len(part))
	}
	if r.ContentLength == 0 {
		r.Body = http.NoBody
	}
	r.SetBasicAuth(user, "pw")
	r.Header.Set("Content-Type", "application/json")
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0
	}
	defer res.Body.Close()
	_, _ = io.Copy(out, res.Body) // A truncated body does not matter, because only the status is checked.
	return res.StatusCode
}

// must makes a request that has to succeed, and returns the response.
func (c *teams) must(user, request string, body ...string) []byte {
	c.Helper()
	var out bytes.Buffer
	if status := c.send(c.Context(), user, request, &out, body...); status/100 != 2 {
		log := c.server.Stderr()
		c.Fatalf("%s of %s: %d %.500s\n%.1500s", request, user, status, &out, log[max(strings.Index(log, "fatal"), 0):])
	}
	return out.Bytes()
}

// incompressible returns a random string of n bytes.
func incompressible(n int) string {
	raw := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(n), byte(n >> 8)}).Read(raw)
	return base64.StdEncoding.EncodeToString(raw)[:n]
}

const unplaceable = `"cpus":1000,"mem":32,"disk":0,"cmd":"true"`

// largeRequest returns the nth request of one kind, as "METHOD path" and the parts of its body.
type largeRequest func(n int) (request string, body []string)

func largeRequests() map[string]largeRequest {
	text, item := incompressible(4_000_000), strconv.Itoa
	zeros := strings.Repeat("0,", 1750) + "0"

	// Only the list of a forEach may be this large, and each of its items is limited too.
	var items []string
	for chunk := range slices.Chunk([]byte(text), 50_000) {
		items = append(items, string(chunk))
	}
	texts := strings.Join(items, `","`)
	return map[string]largeRequest{
		"runs with large parameters": func(int) (string, []string) {
			return "POST /v1/workflows/team-a.runs/runs", []string{`{"parameters":{"p":["`, texts, `"]}}`}
		},
		"runs with many values": func(int) (string, []string) {
			return "POST /v1/workflows/team-a.runs/runs", []string{`{"parameters":{"p":[`, strings.Repeat("["+zeros+"],", 200), `0]}}`}
		},
		"backfill": func(int) (string, []string) { return "POST /v1/workflows/team-a.backfill/runs", nil },
		"workflow updates": func(n int) (string, []string) {
			return "PUT /v1/workflows/team-a.edited", []string{`{"id":"team-a.edited","parameters":{"p":["`, item(n), texts,
				`"]},"steps":[{"id":"s","forEach":"p","run":{` + unplaceable + `}}]}`}
		},
		"workflow lists": func(int) (string, []string) { return "GET /v1/workflows", nil },
		"app lists":      func(int) (string, []string) { return "GET /v2/apps", nil },
		"app versions": func(n int) (string, []string) {
			return "PUT /v2/apps/team-a/app?force=true", []string{`{"instances":0,"cmd":"`, item(n), text[:500_000], `"}`}
		},
		"instances": func(n int) (string, []string) {
			return "PUT /v2/apps/team-a/many?force=true", []string{`{"instances":` + item(200_000>>(n%6)) + "," +
				unplaceable + "}"}
		},
		"groups": func(n int) (string, []string) {
			body := []string{`{"apps":[`}
			for k := range 64 >> (n % 4) { // The server's memory decides which size it accepts.
				body = append(body, `{"id":"a`+item(k)+`","instances":0,"cmd":"`+item(n), text[:500_000], `"},`)
			}
			return "PUT /v2/groups/team-a/group?force=true", append(body, `{"id":"last","instances":0,"cmd":"true"}]}`)
		},
	}
}

// flood repeats one kind of request as alice until ctx is done.
func (c *teams) flood(ctx context.Context, kind string, next largeRequest) {
	tick := time.NewTicker(5 * pace) // Otherwise the cheapest kind would take most of the CPU time.
	defer tick.Stop()
	for n := rand.IntN(1000); ; n++ {
		<-tick.C
		request, body := next(n)
		status := c.send(ctx, "alice", request, io.Discard, body...)
		if ctx.Err() != nil {
			return
		}
		c.mu.Lock()
		if c.statuses[kind] == nil {
			c.statuses[kind] = map[int]int{}
		}
		c.statuses[kind][status]++
		c.mu.Unlock()
	}
}

// createWorkflows creates the workflows that the large requests use.
func (c *teams) createWorkflows() {
	parameters := `"n":[` + strings.Repeat("0,", 999) + `0]`
	for n := range 99 {
		parameters += fmt.Sprintf(`,"p%d":"%s"`, n, incompressible(4000))
	}
	for id, fields := range map[string]string{"runs": `"p":[0]`, "edited": `"p":[0]`, "backfill": parameters} {
		forEach := cmp.Or(map[string]string{"backfill": `"forEach":"n",`}[id], `"forEach":"p",`)
		c.must("alice", "POST /v1/workflows", `{"id":"team-a.`+id+`","parallelism":1000,"parameters":{`+fields+
			`},"steps":[{"id":"s",`+forEach+`"run":{`+unplaceable+`}}]}`)
	}
}

// runningTask waits for a running task of bob's app that is not the given one.
func (c *teams) runningTask(except string) (id string) {
	c.Helper()
	harness.Await(c, replacementLimit, "the task of /team-b/web is replaced", func() (bool, string) {
		var list struct{ Tasks []task }
		if err := json.Unmarshal(c.must("bob", "GET /v2/apps/team-b/web/tasks"), &list); err != nil {
			c.Fatal(err)
		}
		for _, t := range list.Tasks {
			if t.State == "TASK_RUNNING" && t.ID != except {
				id = t.ID
			}
		}
		return id != "", fmt.Sprint(list)
	})
	return id
}

// TestLargestRequests_Slow checks that a restricted user who keeps sending the largest accepted requests can neither crash
// the leader, nor fill etcd, nor keep another team from deploying or its failed tasks from being replaced.
func TestLargestRequests_Slow(t *testing.T) {
	c := newTeams(t)
	c.must("bob", "POST /v2/apps", `{"id":"/team-b/web","cmd":"exec sleep 1000","cpus":0.1,"mem":32,"backoffSeconds":0}`)
	current := c.runningTask("")
	c.createWorkflows()

	ctx, stop := context.WithTimeout(t.Context(), *duration)
	var floods sync.WaitGroup
	defer floods.Wait()
	defer stop()
	for kind, next := range largeRequests() {
		for range 3 {
			floods.Go(func() { c.flood(ctx, kind, next) })
		}
	}
	floods.Go(func() { c.deleteRepeatedly(ctx) })
	var took []time.Duration
	for n := 0; ctx.Err() == nil; n++ {
		began := time.Now()
		harness.KillTask(t, c.dir, current)
		current = c.runningTask(current)
		took = append(took, time.Since(began))
		c.must("bob", "PUT /v2/apps/team-b/other?force=true", fmt.Sprintf(`{"instances":0,"cmd":"echo %d"}`, n))
	}
	floods.Wait()

	usage := &clients{w: &world{T: t, server: c.server}}
	t.Logf("replacements: %s; peak RSS %d MiB, data segment %d MiB; %s", formatPercentiles(took), usage.memory("VmHWM"),
		usage.memory("VmData"), c.must("admin", "GET /v2/health"))
	c.checkStatuses()
	for _, id := range []string{"runs", "backfill"} {
		c.must("alice", "DELETE /v1/workflows/team-a."+id+"?stopCurrentJobRuns=true")
	}
}

// deleteRepeatedly periodically frees alice's share, so that her requests keep being accepted.
func (c *teams) deleteRepeatedly(ctx context.Context) {
	tick := time.NewTicker(5 * time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		c.send(ctx, "alice", "DELETE /v2/groups/team-a?force=true", io.Discard)
		for _, id := range []string{"runs", "backfill"} {
			var runs []struct{ ID string }
			var out bytes.Buffer
			c.send(ctx, "alice", "GET /v1/workflows/team-a."+id+"/runs?state=RUNNING", &out)
			_ = json.Unmarshal(out.Bytes(), &runs) // After a failure there is nothing to stop.
			for _, r := range runs {
				c.send(ctx, "alice", "POST /v1/workflows/team-a."+id+"/runs/"+r.ID+"/actions/stop", io.Discard)
			}
		}
	}
}

// checkStatuses fails if a large request got an unexpected status, or if the requests never reached a limit.
func (c *teams) checkStatuses() {
	limited := 0
	for kind, counts := range c.statuses {
		c.Logf("%s: %v", kind, counts)
		limited += counts[http.StatusInsufficientStorage] + counts[http.StatusServiceUnavailable]
		for status := range counts {
			if !slices.Contains([]int{0, 200, 201, 413, 503, 507}, status) {
				c.Errorf("%s: unexpected status %d", kind, status)
			}
		}
	}
	if limited == 0 {
		c.Error("no request was rejected, so the limits were not tested")
	}
}
