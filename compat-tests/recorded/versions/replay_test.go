package versions

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

// timeout limits each wait for the server.
const timeout = 2 * time.Minute

type recording struct {
	Sent   map[string]map[string]any // the last definition that was sent to each path
	Reads  map[string]exchange       // by path; the prefix "text:" stands for "Accept: text/plain"
	Writes []exchange
	Events map[string]json.RawMessage // by type
}

type exchange struct {
	What, Method, Path string
	Request, Body      json.RawMessage
	Status             int
}

func load(t *testing.T, version string) (r recording) {
	t.Helper()
	file, err := os.Open("testdata/" + version + ".json.gz")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	unzipped, err := gzip.NewReader(file)
	if err == nil {
		err = json.NewDecoder(unzipped).Decode(&r)
	}
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// cluster is a server with the configuration of the recorded Marathons.
type cluster struct {
	*harness.Server
	t *testing.T
}

func startCluster(t *testing.T, version string) cluster {
	flags := []string{"--initial_compat_version", version, "--simulated", "--agents", "3",
		"--attributes", "rack:r%d", "--mesos_role", "prod", "--enable_features", "secrets,external_volumes,vips",
		"--min_revive_offers_interval", "200", "--decline_offer_duration", "2000"}
	return cluster{harness.Dev(t, flags...), t}
}

// deploy sends a change and waits until no deployment is running.
func (c cluster) deploy(method, path string, body any) {
	c.t.Helper()
	c.Must(method, path, body)
	c.AwaitDeployments(c.t, timeout)
}

// createRecordedState repeats the requests that led to the recorded state.
func (c cluster) createRecordedState(sent map[string]map[string]any) {
	with := func(definition map[string]any, key string, value any) map[string]any {
		changed := maps.Clone(definition)
		changed[key] = value
		return changed
	}
	c.deploy(http.MethodPost, "/v2/apps", sent["/v2/apps/plain"])
	c.deploy(http.MethodPost, "/v2/groups", sent["/v2/groups/team"])
	c.deploy(http.MethodPost, "/v2/apps", sent["/v2/apps/overlay"])
	c.deploy(http.MethodPost, "/v2/apps", with(sent["/v2/apps/db"], "instances", 2))
	c.deploy(http.MethodPost, "/v2/pods", with(sent["/v2/pods/pod"], "labels", map[string]string{}))
	c.deploy(http.MethodPut, "/v2/apps/db", map[string]int{"instances": 1})
	c.deploy(http.MethodPut, "/v2/pods/pod", sent["/v2/pods/pod"])
}

// ignoredFacts matches the facts that the replay does not compare.
var ignoredFacts = regexp.MustCompile(strings.Join([]string{
	// Whether a task started before or after the last scaling depends on the timing of the recording.
	`\.startedAfterLastScaling\b`,
	// The recorded deployment_failed is about a rejected change; see the difference old-plans-are-reconstructed.
	`^\.plan\.target\.apps\[\]\.instances = `,
	// The recorded 1.11 was built from its repository and has no name or release number.
	`^\.name = string (unknown|marathon)$`, `^\.version = string 1\.11\.`,
}, "|"))

func TestRecordedVersions(t *testing.T) {
	for _, version := range []string{"1.4", "1.5", "1.6", "1.7", "1.8", "1.9", "1.10", "1.11"} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			recorded, c := load(t, version), startCluster(t, version)
			events := c.collectEvents()
			c.createRecordedState(recorded.Sent)
			c.replayWrite(recorded.Writes[0]) // creates an app that fits nowhere
			c.awaitOffersForQueue()
			for _, path := range slices.Sorted(maps.Keys(recorded.Reads)) {
				c.replayRead(path, recorded)
			}
			for _, write := range recorded.Writes[1:] {
				if write.What == "delete pod" {
					c.failHealthCheck(events)
				}
				c.replayWrite(write)
			}
			c.AwaitDeployments(c.t, timeout)
			events.compare(t, recorded.Events)
		})
	}
}

// awaitOffersForQueue waits until the waiting app has declined an offer of every agent.
func (c cluster) awaitOffersForQueue() {
	harness.Await(c.t, timeout, "offers of all agents", func() (bool, string) {
		body := string(c.Must(http.MethodGet, "/v2/queue?embed=lastUnusedOffers", nil).Body)
		return strings.Count(body, `"offer":`) == 3, body
	})
}

func (c cluster) replayRead(key string, recorded recording) {
	want := recorded.Reads[key]
	if path, isText := strings.CutPrefix(key, "text:"); isText {
		c.replayText(path, want)
		return
	}
	if key == "/v2/eventSubscriptions" && want.Status == http.StatusInternalServerError {
		want.Status = http.StatusNotFound // The recorded Marathons lacked the web UI that renders a 404.
	}
	got := c.Do(http.MethodGet, c.translateVersion(key, recorded), nil)
	if key == "/v2/eventSubscriptions" && want.Status == http.StatusNotFound {
		want.Body, got.Body = nil, nil
	}
	c.compare("GET "+key, want, got)
}

// translateVersion replaces a recorded version in a path with the version that has the same rank on this server.
func (c cluster) translateVersion(path string, recorded recording) string {
	version := timestampPattern.FindString(path)
	if version == "" {
		return path
	}
	list := strings.TrimSuffix(path, "/"+version)
	sorted := func(body []byte) []string {
		return slices.Sorted(slices.Values(timestampPattern.FindAllString(string(body), -1)))
	}
	theirs, ours := sorted(recorded.Reads[list].Body), sorted(c.Must(http.MethodGet, list, nil).Body)
	if len(ours) != len(theirs) {
		c.t.Fatalf("GET %s returns %d versions, want %d", list, len(ours), len(theirs))
	}
	return list + "/" + ours[slices.Index(theirs, version)]
}

var addressPattern = regexp.MustCompile(`127\.0\.0\.\d+(:\d{4,5})?`)

// replayText compares a plain text response line by line, in any order.
func (c cluster) replayText(path string, want exchange) {
	req, err := http.NewRequestWithContext(c.t.Context(), http.MethodGet, c.URL+path, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	req.Header.Set("Accept", "text/plain")
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		c.t.Fatal(err)
	}
	got := harness.ReadAll(res.Body, nil)
	var text string
	if want.Status == http.StatusNotAcceptable || json.Unmarshal(want.Body, &text) != nil {
		return // Marathon 1.10 and 1.11 reject this form; see the difference plain-text-task-lists.
	}
	lines := func(s string) (all []string) {
		for line := range strings.Lines(addressPattern.ReplaceAllString(s, "ADDRESS")) {
			all = append(all, strings.Join(strings.Fields(line), " "))
		}
		return slices.Sorted(slices.Values(all))
	}
	if res.StatusCode != want.Status || !slices.Equal(lines(got), lines(text)) {
		c.t.Errorf("GET %s as text: %d %q, want %d %q", path, res.StatusCode, lines(got), want.Status, lines(text))
	}
}

// replayWrite sends a recorded write with the deployment and task IDs of this server.
func (c cluster) replayWrite(want exchange) {
	path := want.Path
	switch want.What {
	case "rollback":
		var deployments []struct{ ID string }
		c.Get("/v2/deployments", &deployments)
		path = "/v2/deployments/" + deployments[0].ID
	case "kill":
		path = "/v2/apps/plain/tasks/" + c.RunningTasks(c.t, "/plain", 1)[0].ID
	}
	var body any
	if string(want.Request) != "null" {
		body = []byte(want.Request)
	}
	c.compare(want.What, want, c.Do(want.Method, path, body))
	if want.What == "rollback" || want.What == "scale" {
		c.AwaitDeployments(c.t, timeout)
	}
}

func (c cluster) compare(name string, want exchange, got harness.Response) {
	if got.Status != want.Status {
		c.t.Errorf("%s: status %d, want %d: %s", name, got.Status, want.Status, got.Body)
	} else if d := diff(factsOf(want.Body), factsOf(got.Body), ignoredFacts); d != "" {
		c.t.Errorf("%s:\n%s", name, d)
	}
}

// failHealthCheck creates an app whose task is killed for failing its health check.
func (c cluster) failHealthCheck(events *eventLog) {
	c.Must(http.MethodPost, "/v2/apps", `{"id": "/sick", "cmd": "exec sleep 100000", "cpus": 0.1, "mem": 32,
		"healthChecks": [{"protocol": "TCP", "portIndex": 0, "gracePeriodSeconds": 0, "intervalSeconds": 2,
		"timeoutSeconds": 1, "maxConsecutiveFailures": 1}]}`)
	harness.Await(c.t, timeout, "the kill of the unhealthy task", func() (bool, string) {
		return len(events.ofType("unhealthy_instance_kill_event")) > 0, ""
	})
}

// eventLog holds the events that a stream has received.
type eventLog struct {
	mu     sync.Mutex
	byType map[string][]json.RawMessage
}

func (c cluster) collectEvents() *eventLog {
	stream, err := c.Client().OpenStream(c.t.Context(), nil, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	log := &eventLog{byType: map[string][]json.RawMessage{}}
	go func() {
		defer stream.Close()
		for event, err := stream.Next(); err == nil; event, err = stream.Next() {
			log.mu.Lock()
			log.byType[event.Type] = append(log.byType[event.Type], event.Data)
			log.mu.Unlock()
		}
	}()
	return log
}

func (l *eventLog) ofType(eventType string) []json.RawMessage {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.byType[eventType]
}

// compare checks that the stream had an event like each recorded one. It waits for the event of the last deletion.
func (l *eventLog) compare(t *testing.T, recorded map[string]json.RawMessage) {
	harness.Await(t, timeout, "the last event", func() (bool, string) {
		return strings.Contains(fmt.Sprintf("%s", l.ofType("app_terminated_event")), "/team/bridge"), ""
	})
	for eventType, want := range recorded {
		closest := "no event of this type"
		for n, got := range l.ofType(eventType) {
			if d := diff(factsOf(want), factsOf(got), ignoredFacts); n == 0 || len(d) < len(closest) {
				closest = d
			}
		}
		if closest != "" {
			t.Errorf("no %s is like the recorded one; the closest:\n%s", eventType, closest)
		}
	}
}
