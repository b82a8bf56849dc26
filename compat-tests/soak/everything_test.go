package soak

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oauth2-proxy/mockoidc"
	"golang.org/x/oauth2"

	"stadion/compat-tests/harness"
	"stadion/marathonapi/types"
)

var everything = flag.Bool("soak.everything", false, "run TestEverything, which needs .ci/kubernetes")

const (
	realAgents   = 6 // the first agent is dedicated to jobs
	jobs         = 50
	jobPeriod    = 30 * time.Second
	boundWorkers = 3
	nodeOutage   = 15 * time.Second
	idleCommand  = "trap exit TERM; sleep 100000 & wait"
)

var engines = []string{"mesos", "kubernetes"}

type object = map[string]any

// installation is a world with all optional features and both engines.
type installation struct {
	*world
	dir      string
	secrets  *harness.SecretStore
	provider *mockoidc.MockOIDC
	// The numbers of requests that the webhooks have received.
	alerts, capacitySignals atomic.Int64
}

// TestEverything runs the workload of TestChurn_Slow with real tasks on both engines and with all features enabled, while
// leaders are killed and agents are lost. No acknowledged change or untouched task may be lost, nothing may run twice, no
// request through the gateway may fail, and memory must not grow.
func TestEverything(t *testing.T) {
	if !*everything {
		t.Skip("takes minutes and needs a cluster: make test-long LONG=soak-everything")
	}
	in := newInstallation(t)
	history := harness.FollowMaster(t, in.Master, "steady_")
	// Fill each app's version history first, so that it does not look like a leak. The label restarts nothing.
	for version := range maxVersions {
		in.deployAll(func(n int) object {
			a, labels := app(n), object{"STADION_ALERT": []string{"none", "webhook:ops"}[version%2]}
			if n%20 == 0 {
				labels["STADION_ENGINE"], a["cmd"], a["mem"] = "kubernetes", idleCommand, 32
			}
			a["instances"], a["labels"] = 1, labels
			return a
		})
	}
	in.deployFeatures()
	in.createJobs()
	gateway := in.startGateway()
	steadyTasks := in.taskIDs("/steady/")

	in.run(in.killLeader, in.loseNode, in.recordChanges, in.killTargets, in.useSessions,
		func(ctx context.Context) { in.sendTraffic(ctx, gateway) })

	in.verifyJobs()
	in.awaitDesiredState(history)
	history.Verify(t)
	if now := in.taskIDs("/steady/"); !slices.Equal(now, steadyTasks) {
		t.Errorf("tasks of the untouched apps = %v, want %v", now, steadyTasks)
	}
	t.Logf("%d launches on Mesos, %d alert messages, %d capacity signals", history.Launches(), in.alerts.Load(),
		in.capacitySignals.Load())
	if *duration >= judgedFrom && (in.alerts.Load() == 0 || in.capacitySignals.Load() == 0) {
		t.Error("a webhook received no request, want alerts for the crashing app and capacity signals")
	}
}

func newInstallation(t *testing.T) *installation {
	in := &installation{dir: t.TempDir(), secrets: harness.NewSecretStore(t)}
	write := func(name, content string) string {
		path := filepath.Join(in.dir, name)
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	webhook := func(requests *atomic.Int64) string {
		s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
		t.Cleanup(s.Close)
		return s.URL
	}
	var err error
	if in.provider, err = mockoidc.Run(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = in.provider.Shutdown() })
	flags := append(in.secrets.Flags(), "--secrets_in_process_arguments", "--secrets_on_open_mesos",
		"--default_engine", "mesos", "--kubeconfig", os.Getenv("KUBECONFIG"), "--kubernetes_namespace", "soak",
		"--kubernetes_default_image", "busybox", "--kill_delay", "2s",
		"--http_credentials", adminLogin,
		"--http_permissions_file", write("permissions", "admin * /\n@sso:engineering view /\n"),
		"--audit_log_file", os.DevNull,
		"--oidc_issuer", in.provider.Issuer(), "--oidc_client_id", in.provider.ClientID,
		"--oidc_client_secret_file", write("client-secret", in.provider.ClientSecret),
		"--alerts_file", write("alerts.yaml", "webhooks: {ops: {url: "+webhook(&in.alerts)+"}}\n"),
		"--capacity_file", write("capacity.yaml",
			"attribute: type\nrules:\n  standard: {minIdle: 1, maxIdle: 2, minSize: 1, maxSize: 20, coolDownSeconds: 60}\n"+
				"webhookUrl: "+webhook(&in.capacitySignals)+"\n"),
		"--short_work_agents", "pool:p1", "--job_history_count", "3")
	in.world = newWorld(t, realAgents, []string{"--attributes", "pool:p%d;type:standard",
		"--resources", "cpus:64;mem:65536;disk:100000;ports:[10000-20000]"}, flags)
	return in
}

// deployFeatures deploys the apps that use the optional features, on each engine.
func (in *installation) deployFeatures() {
	in.secrets.Put("steady/password")
	var list []object
	for _, engine := range engines {
		add := func(name string, instances int, labels, fields object) {
			a := object{"id": name + "-" + engine, "cmd": idleCommand, "cpus": 0.1, "mem": 64, "instances": instances,
				"labels":              object{"STADION_ENGINE": engine},
				"unreachableStrategy": object{"inactiveAfterSeconds": 3600, "expungeAfterSeconds": 7200}}
			maps.Copy(a["labels"].(object), labels)
			maps.Copy(a, fields)
			list = append(list, a)
		}
		add("/steady/secret", 2, nil, object{"env": object{"PASSWORD": object{"secret": "password"}},
			"secrets": object{"password": object{"source": "steady/password"}}})
		add("/steady/web", 2, object{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": engine + ".example"}, object{
			"cmd": `exec python3 -c "$PROGRAM" $PORT0 web`, "env": object{"PROGRAM": harness.WebService}, "ports": []int{0},
			"constraints":  [][]string{{"hostname", "GROUP_BY"}},
			"healthChecks": []object{{"protocol": "HTTP", "intervalSeconds": 5, "maxConsecutiveFailures": 0}}})
		add("/pool/server", 1, nil, object{"ports": []int{0}})
		add("/pool/worker", boundWorkers, object{"STADION_BOUND_TO": "/pool/server-" + engine}, nil)
		add("/scaled/idle", 3, object{"STADION_AUTOSCALE": "1-3 mem=80%"}, nil)
	}
	list = append(list, object{"id": "/crashing", "cmd": "sleep 10; exit 1", "cpus": 0.01, "mem": 32, "backoffFactor": 1,
		"labels": object{"STADION_ALERT": "webhook:ops"}})
	in.apis[0].Must(http.MethodPut, "/v2/apps", list)
	in.awaitIdle()
}

// createJobs creates jobs whose runs append their scheduled times to one file per job.
func (in *installation) createJobs() {
	start := time.Now().UTC().Truncate(time.Second)
	for n := range jobs {
		first := start.Add(time.Duration(n) * jobPeriod / jobs).Format(time.RFC3339)
		in.apis[0].Must(http.MethodPost, "/scheduler/iso8601", object{"name": fmt.Sprint("job", n), "concurrent": true,
			"retries": 0, "cpus": 0.01, "mem": 32, "disk": 1, "schedule": fmt.Sprintf("R/%s/PT%.0fS", first, jobPeriod.Seconds()),
			"command": "echo $CHRONOS_JOB_RUN_TIME >> " + in.dir + "/$CHRONOS_JOB_NAME"})
	}
}

// verifyJobs pauses the jobs and checks that each scheduled time has run once.
func (in *installation) verifyJobs() {
	total := 0
	for n := range jobs {
		path := fmt.Sprint("/v2/jobs/chronos/job", n)
		in.apis[0].Must(http.MethodPost, path+"/pause", nil)
		var job types.JobDetail
		harness.Await(in, limit, "the job has no active runs", func() (bool, string) {
			job = types.JobDetail{}
			in.apis[0].Get(path, &job)
			return job.Active == 0, fmt.Sprintf("%+v", job.JobSummary)
		})
		text, err := os.ReadFile(filepath.Join(in.dir, job.Name))
		if err != nil {
			in.Fatal(err)
		}
		times := slices.Sorted(strings.FieldsSeq(string(text)))
		for k := 1; k < len(times); k++ {
			previous, _ := strconv.ParseInt(times[k-1], 10, 64)
			if at, _ := strconv.ParseInt(times[k], 10, 64); at-previous != jobPeriod.Milliseconds() {
				in.Errorf("%s ran for %d and then for %d, want one run in each period (%d skipped: %+v)", job.Name, previous, at,
					job.Skipped, job.LastSkip)
			}
		}
		if total += len(times); len(times) != job.Successes || len(times) < int(*duration/jobPeriod)-1 {
			in.Errorf("%s ran %d times and has %d successes, want one of each per period", job.Name, len(times), job.Successes)
		}
	}
	in.Logf("%d runs of %d jobs", total, jobs)
}

// startGateway starts a gateway that logs in with an API token, and returns its URL once it routes to both engines.
func (in *installation) startGateway() string {
	var created struct{ Token string }
	response := in.apis[0].Must(http.MethodPost, "/v2/tokens", object{"name": "gateway", "permissions": []string{"view /"}})
	if err := json.Unmarshal(response.Body, &created); err != nil {
		in.Fatal(err)
	}
	tokenFile := filepath.Join(in.dir, "token")
	if err := os.WriteFile(tokenFile, []byte(created.Token), 0o600); err != nil {
		in.Fatal(err)
	}
	address := fmt.Sprint("127.0.0.1:", harness.NewPorts(in).Next(in))
	harness.Start(in, "gateway", "--marathon", in.Nodes[0].URL+","+in.Nodes[1].URL,
		"--auth_token_file", tokenFile, "--group=external", "--http", address, "--admin=", "--state_dir=", "--https=", "--appid=",
		"--dns=", "--dns_http=", "--service_ports=false")
	for _, engine := range engines {
		harness.Await(in, limit, "the gateway routes to "+engine, func() (bool, string) {
			err := request("http://"+address, "Host", engine+".example")
			return err == nil, fmt.Sprint(err)
		})
	}
	return "http://" + address
}

// request sends a GET request with one header, and returns an error unless the status is 200.
func request(url, header, value string) error {
	r, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	r.Header.Set(header, value)
	r.Host = r.Header.Get("Host")
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %.200s", response.Status, body)
	}
	return err
}

func (in *installation) sendTraffic(ctx context.Context, gateway string) {
	var failures []string
	sent := in.every(ctx, 25*time.Millisecond, func(n int) {
		engine := engines[n%len(engines)]
		if err := request(gateway, "Host", engine+".example"); err != nil {
			failures = append(failures, fmt.Sprint(time.Now().Format(time.TimeOnly), " ", engine, " ", err))
		}
	})
	in.Logf("%d requests through the gateway", sent)
	if len(failures) > 0 {
		in.Errorf("%d requests failed, want 0:\n%s", len(failures), strings.Join(failures[:min(len(failures), 20)], "\n"))
	}
}

// useSessions reads the views of the optional features as a user of the identity provider.
func (in *installation) useSessions(ctx context.Context) {
	paths := []string{"/v2/alerts", "/v2/autoscalers", "/v2/usage/steady/web-mesos?embed=history", "/v2/status/apps?embed=usage"}
	succeeded := map[string]bool{}
	var lastErr error
	in.every(ctx, time.Second, func(n int) {
		token, err := in.logIn(ctx)
		if path := paths[n%len(paths)]; err == nil {
			err = request(in.Nodes[0].URL+path, "Authorization", "Bearer "+token)
			succeeded[path] = succeeded[path] || err == nil
		}
		if err != nil {
			lastErr = err
		}
	})
	for _, path := range paths {
		if !succeeded[path] {
			in.Errorf("GET %s with a session never succeeded; the last error was: %v", path, lastErr)
		}
	}
}

// logIn runs the loopback login of the command line and returns the session.
func (in *installation) logIn(ctx context.Context) (string, error) {
	post := func(path string, body, result any) error {
		encoded, _ := json.Marshal(body) // Plain values cannot fail.
		response, err := http.Post(in.Nodes[0].URL+path, "application/json", bytes.NewReader(encoded))
		if err != nil {
			return err
		}
		defer response.Body.Close()
		return json.NewDecoder(response.Body).Decode(result)
	}
	verifier := oauth2.GenerateVerifier()
	var login types.LoopbackLogin
	start := types.LoopbackRequest{Port: 1, State: "state", CodeChallenge: oauth2.S256ChallengeFromVerifier(verifier)}
	err := post(types.LoopbackLoginPath, start, &login)
	if err != nil || login.AuthorizationURL == "" {
		return "", err
	}
	redirect := httptest.NewRecorder()
	in.provider.Authorize(redirect, httptest.NewRequestWithContext(ctx, http.MethodGet, login.AuthorizationURL, nil))
	callback, err := url.Parse(redirect.Header().Get("Location"))
	if err != nil {
		return "", err
	}
	var result types.LoginResult
	err = post(types.SessionPath, types.SessionRequest{Code: callback.Query().Get("code"), CodeVerifier: verifier, Port: 1}, &result)
	return result.Token, err
}

// killLeader kills the current leader with SIGKILL.
func (in *installation) killLeader(int) {
	for n := range in.Nodes {
		if _, isLeader := (&sampler{w: in.world}).isLeader(n); isLeader {
			in.Nodes[n].Process().Kill()
			in.handed.Add(1)
			return
		}
	}
}

// loseNode repeatedly freezes the kubelet for long enough that its node becomes unreachable.
func (in *installation) loseNode(ctx context.Context) {
	in.every(ctx, *duration/3-nodeOutage, func(int) {
		harness.SignalKubernetes(in, "kubelet", syscall.SIGSTOP)
		time.Sleep(nodeOutage)
		harness.SignalKubernetes(in, "kubelet", syscall.SIGCONT)
	})
}

// killTargets repeatedly kills the tasks that the bound apps follow.
func (in *installation) killTargets(ctx context.Context) {
	in.every(ctx, 20*time.Second, func(n int) {
		_, _ = in.apis[0].Try(http.MethodDelete, "/v2/apps/pool/server-"+engines[n%len(engines)]+"/tasks", nil)
	})
}

// recordChanges counts up in the definition of an app, and checks that no read returns less than the last acknowledged
// number.
func (in *installation) recordChanges(ctx context.Context) {
	acknowledged := 0
	in.every(ctx, 500*time.Millisecond, func(n int) {
		api := in.apis[n%len(in.apis)]
		var read struct{ App struct{ Cmd string } }
		res, err := api.Try(http.MethodGet, "/v2/apps/ledger", nil)
		if err == nil && res.Status == http.StatusOK && json.Unmarshal(res.Body, &read) == nil {
			if stored, _ := strconv.Atoi(read.App.Cmd); stored < acknowledged {
				in.Errorf("the definition has the number %d, want at least the acknowledged %d", stored, acknowledged)
			}
		}
		res, err = api.Try(http.MethodPut, "/v2/apps/ledger?force=true", object{"cmd": strconv.Itoa(n), "instances": 0})
		if err == nil && res.Status/100 == 2 {
			acknowledged = n
		}
	})
}

func (in *installation) tasks() []types.Task {
	var list struct{ Tasks []types.Task }
	in.apis[0].Get("/v2/tasks", &list)
	return list.Tasks
}

// taskIDs returns the sorted IDs of the tasks of the apps whose IDs have the prefix.
func (in *installation) taskIDs(prefix string) (ids []string) {
	for _, task := range in.tasks() {
		if strings.HasPrefix(string(task.AppID), prefix) {
			ids = append(ids, string(task.ID))
		}
	}
	slices.Sort(ids)
	return ids
}

// awaitDesiredState waits until each app has its desired number of running tasks, and the engines run exactly these tasks.
func (in *installation) awaitDesiredState(history *harness.History) {
	in.apis[0].Must(http.MethodDelete, "/v2/apps/crashing?force=true", nil)
	harness.Await(in, limit, "the desired state is reached", func() (bool, string) {
		var list struct{ Apps []types.App }
		in.apis[0].Get("/v2/apps", &list)
		missing := map[string]int{}
		for _, a := range list.Apps {
			missing[string(a.ID)] += a.InstanceCount()
		}
		unknown := history.LiveTasks()
		pods, err := exec.Command("kubectl", "get", "pods", "-n", "soak", "-l", "stadion.io/framework", "-o",
			`jsonpath={.items[*].metadata.annotations.task\.stadion\.io/app}`).Output()
		if err != nil {
			return false, err.Error()
		}
		for id := range strings.FieldsSeq(string(pods)) {
			unknown[id] = true
		}
		for _, task := range in.tasks() {
			if task.State != "TASK_RUNNING" || !unknown[string(task.ID)] {
				return false, fmt.Sprintf("task %s is %s; its engine has it: %t", task.ID, task.State, unknown[string(task.ID)])
			}
			delete(unknown, string(task.ID))
			missing[string(task.AppID)]--
		}
		maps.DeleteFunc(missing, func(_ string, n int) bool { return n == 0 })
		return len(missing)+len(unknown) == 0, fmt.Sprintf("missing instances: %v; unknown tasks: %v", missing, unknown)
	})
}
