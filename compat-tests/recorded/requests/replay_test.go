package requests

import (
	"compress/gzip"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"stadion/compat-tests/harness"
)

var only = flag.String("requests.only", "", "regular expression that selects the cases to replay by name")

func TestMain(m *testing.M) { harness.Main(m) }

// profile is a server configuration that Marathon was recorded with.
type profile struct {
	name          string
	agents        int
	authorization string // sent with every request
	flags         []string
	servers       int // number of servers that share the cases
}

const features = "secrets,external_volumes,gpu_resources,task_killing,vips"

var profiles = []profile{
	{name: "default", servers: 2},
	{name: "features", servers: 2, flags: []string{"--enable_features", features, "--mesos_role", "prod",
		"--default_network_name", "dcos", "--new_group_enforce_role", "top",
		"--accepted_resource_roles_default_behavior", "unreserved"}},
	{name: "agents", servers: 2, agents: 3, flags: []string{"--enable_features", features, "--mesos_role", "prod",
		"--min_revive_offers_interval", "50"}},
	{name: "guarded", servers: 1, authorization: "Basic YW5uOnB3MQ==", flags: []string{"--http_credentials", "ann:pw1",
		"--access_control_allow_origin", "http://a.example", "--local_port_min", "10000", "--local_port_max", "10004",
		"--max_apps", "6", "--max_running_deployments", "2"}},
}

type recordedCase struct {
	Name  string
	Steps []step
}

type step struct {
	Do      string             // method and path
	Headers map[string]*string // nil removes a default header
	JSON    json.RawMessage
	Text    *string
	Charset string
	Shape   bool   // only the names and types in the response are recorded
	Excused string // why the recording expects a difference in this step
	Answer  response
}

// response holds "status", "headers", "body" and, if the request started a deployment, "plan".
type response map[string]any

func loadCases(t *testing.T, p profile) (cases []recordedCase) {
	file, err := os.Open("testdata/" + p.name + ".jsonl.gz")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	text, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	recording, err := io.ReadAll(text)
	if err != nil {
		t.Fatal(err)
	}

	// stadion dev rejects a public name in the Host header. The name is replaced in the request and in Marathon's response alike.
	renamed := strings.NewReplacer(`"m.example"`, `"m.test"`, "//m.example/", "//m.test/").Replace(string(recording))

	selected := regexp.MustCompile(*only)
	decoder := json.NewDecoder(strings.NewReader(renamed))
	decoder.UseNumber()
	for decoder.More() {
		var c recordedCase
		if err := decoder.Decode(&c); err != nil {
			t.Fatal(err)
		}
		if selected.MatchString(c.Name) {
			cases = append(cases, c)
		}
	}
	return cases
}

// TestRecordedRequests replays all cases. The servers mostly wait for etcd and for deployments, so they all run at
// the same time, whatever the number of CPUs.
func TestRecordedRequests(t *testing.T) {
	var running sync.WaitGroup
	total := 0
	for _, p := range profiles {
		cases := loadCases(t, p)
		total += len(cases)
		n := 0
		for share := range slices.Chunk(cases, len(cases)/p.servers+1) {
			n++
			name := fmt.Sprintf("%s-%d", p.name, n)
			running.Go(func() { t.Run(name, func(t *testing.T) { replay(t, p, share) }) })
		}
	}
	running.Wait()
	if total == 0 {
		t.Error("no case was selected")
	}
}

func replay(t *testing.T, p profile, cases []recordedCase) {
	s := startServer(t, p)
	for _, c := range cases {
		for i, got := range s.play(c) {
			want := c.Steps[i]
			for _, d := range compare(want.Answer, got) {
				if !isAccepted(finding{c, want, got, d}) {
					t.Errorf("%s, step %d (%s): %s %s\n Marathon: %.600s\n Stadion:  %.600s",
						c.Name, i, want.Do, d.kind, d.path, encode(d.want), encode(d.got))
				}
			}
			if isWrite(want.Do) && (want.Answer.status() < 300) != (got.status() < 300) {
				break // only one of the two has changed its state, so later steps would repeat the difference
			}
		}
	}
}

// TestAcceptedDifferencesAreDocumented checks that users can look up every difference that the replay accepts.
func TestAcceptedDifferencesAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../cmd/stadion/docs/reference-differences.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, rule := range acceptedDifferences {
		if !strings.Contains(string(page), "\n| `"+rule.name+"` |") {
			t.Errorf("reference-differences.md has no row for %s", rule.name)
		}
	}
}
