package cli

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"

	"stadion/cmd/stadion/cli/contexts"
	"stadion/cmd/stadion/cli/terminal"
	"stadion/cmd/stadion/cli/waiting"
	"stadion/core"
	"stadion/marathonapi/checks/schema"
	"stadion/marathonapi/client"
	"stadion/marathonapi/definitions/editable"
	"stadion/marathonapi/types"
)

// startFakeServer starts a server that responds to GET /v2/status with status and passes other requests to handler. It
// becomes the default server of the test's commands.
func startFakeServer(t *testing.T, status string, handler http.HandlerFunc) {
	isolateConfig(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v2/status" {
			fmt.Fprint(w, status)
		} else {
			handler(w, r)
		}
	}))
	t.Cleanup(server.Close)
	t.Setenv("STADION_URL", server.URL)
}

// expectOutput runs a command line and checks its exit code and that its output contains want.
func expectOutput(t *testing.T, stdin, line string, wantCode int, want string) {
	t.Helper()
	if text, code := run(t, stdin, strings.Fields(line)...); code != wantCode || !strings.Contains(text, want) {
		t.Errorf("stadion %s = exit code %d with %q, want %d with %q", line, code, text, wantCode, want)
	}
}

func TestInvalidValueIsNotCalledInvalidJSON(t *testing.T) {
	details := []core.Detail{{Path: "/mem", Errors: []string{"too low"}}}
	rejection := &core.Error{Kind: core.Invalid, Message: "Invalid JSON", Details: details}
	if got, want := fromAPIError(rejection).Err.Error(), "Invalid value\n  /mem: too low"; got != want {
		t.Errorf("message = %q, want %q", got, want)
	}
}

// Marathon's path "/" refers to a whole definition or request, and looks like the root group to a user.
func TestRejectionOfAWholeDefinitionNamesNoField(t *testing.T) {
	app := func(id string) document {
		return document{definition: editable.From(gjson.Parse(`{"id": "/` + id + `"}`)), file: id + ".json", schemaKind: schema.App}
	}
	for _, c := range []struct {
		docs       []document
		path, want string
	}{
		{nil, "/", "it is wrong"},
		{nil, "/db/", "/db: it is wrong"},
		{[]document{app("db")}, "/", "db.json: app /db: it is wrong"},
		{[]document{app("db")}, "/cpus", "/cpus: it is wrong"},
		{[]document{app("db"), app("web")}, "/", "it is wrong"},
		{[]document{app("db"), app("web")}, "/app(1)/", "web.json: app /web: it is wrong"},
		{[]document{app("db"), app("web")}, "/app(1)/cpus", "web.json: app /web /cpus: it is wrong"},
	} {
		rejection := core.Violations{{Path: c.path, Errors: []string{"it is wrong"}}}.Err("Object is not valid")
		if got := toError(nameDocuments(rejection, c.docs)).Err.Error(); got != "Object is not valid\n  "+c.want {
			t.Errorf("the message for %s in %d files = %q, want the line %q", c.path, len(c.docs), got, c.want)
		}
	}
}

func TestClusterFailsWithoutEtcd(t *testing.T) {
	startFakeServer(t, `{"stale": true}`, http.NotFound)
	expectOutput(t, "", "cluster", exitFailed, "unknown while etcd is not responding")
	expectOutput(t, "", "cluster -o json", exitFailed, `"stale": true`)
}

func TestUntrustedCertificateSuggestsCAFile(t *testing.T) {
	isolateConfig(t)
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	expectOutput(t, "", "login "+server.URL, exitNoServer, "--ca-file FILE")
	expectOutput(t, "", "list --server "+server.URL, exitNoServer, "--ca-file FILE")
	expectOutput(t, "", "login "+strings.Replace(server.URL, "127.0.0.1", "localhost", 1), exitNoServer,
		"one of the names in the certificate")
}

func TestPollPrintsFixOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var output strings.Builder
		c := &invocation{ctx: t.Context(), command: &cobra.Command{}, log: &terminal.Stream{Writer: &output}}
		ready := 0
		err := c.poll(0, "", func() (*waiting.Progress, error) {
			if ready++; ready > 3 {
				return nil, nil
			}
			fix := &core.Advice{Verb: core.AdviceRollback, Label: "Roll back", Target: "/web"}
			return &waiting.Progress{Text: fmt.Sprint(ready, " ready"), Fix: fix}, nil
		})
		if want := "1 ready\nRoll back: stadion rollback /web\n2 ready\n3 ready\n"; err != nil || output.String() != want {
			t.Errorf("poll() = %v with output %q, want nil with %q", err, output.String(), want)
		}
	})
}

func TestAbdicateWaitsForNewLeader(t *testing.T) {
	var reads atomic.Int32
	startFakeServer(t, `{"leader": "a:1"}`, func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			return
		}
		switch reads.Add(1) {
		case 1, 2: // After a takeover, this route names the leader like the Marathon on its machine.
			fmt.Fprint(w, `{"leader": "a:8080"}`)
		case 3:
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			fmt.Fprint(w, `{"leader": "b:1"}`)
		}
	})
	expectOutput(t, "", "cluster abdicate --yes", 0, "The leader is now b:1.")
}

func TestClusterNameReplacesURLList(t *testing.T) {
	isolateConfig(t)
	cfg, _ := contexts.ReadConfig()
	cfg.Contexts["staging"] = contexts.Endpoint{Server: "http://a,http://b"}
	if err := cfg.Write(); err != nil {
		t.Fatal(err)
	}
	for urls, want := range map[string]string{"http://a,http://b": "staging", "http://c,http://d": "http://c"} {
		if got := (&invocation{endpoint: contexts.Endpoint{Server: urls}}).clusterName(); got != want {
			t.Errorf("clusterName() for %s = %q, want %q", urls, got, want)
		}
	}
}

func TestRunWithoutAttemptsShowsNoCount(t *testing.T) {
	rows := (&invocation{}).runTable(types.Run{}, types.Run{Attempts: 2}).Rows
	if got := fmt.Sprint(rows[0][4], " ", rows[1][4]); got != "- 2" {
		t.Errorf("attempts in runTable() = %q, want %q", got, "- 2")
	}
}

// U-33: Marathon would execute a dry run, so it must receive nothing but the request for the status.
func TestMarathonIsRejected(t *testing.T) {
	isolateConfig(t)
	marathon := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v2/status" {
			t.Errorf("Marathon received %s %s", r.Method, r.URL)
		}
		http.NotFound(w, r)
	}))
	defer marathon.Close()
	for _, line := range []string{"deploy - --dry-run", "deploy - --diff", "validate -", "scale /web 0", "list"} {
		expectOutput(t, `{"id": "/web", "cmd": "run"}`, line+" --server "+marathon.URL, exitNoServer, "requires Stadion")
	}
}

func TestDefinitionsThatCannotRunFailTheCheck(t *testing.T) {
	isolateConfig(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"name": "prod", "changes": [{"id": "/a", "unsupported": "no image"}, {"id": "/b", "unsupported": "no GPU"}]}`)
	}))
	defer server.Close()

	const apps = `[{"id": "/a", "cmd": "run"}, {"id": "/b", "cmd": "run"}]`
	for _, line := range []string{"deploy - --dry-run", "validate -"} {
		for _, want := range []string{"/a cannot run: no image", "/b cannot run: no GPU", "2 definitions cannot run in prod: /a, /b."} {
			expectOutput(t, apps, line+" --server "+server.URL, exitUsage, want)
		}
	}
}

// One mistake in a template can make every app of a large group invalid.
func TestLongListOfInvalidFieldsIsShortened(t *testing.T) {
	details := slices.Repeat([]core.Detail{{Path: "/cpus", Errors: []string{"is too small"}}}, 500)
	message := fromAPIError(&core.Error{Kind: core.Invalid, Message: "Object is not valid", Details: details}).Err.Error()

	if lines := strings.Split(message, "\n"); len(lines) != 32 || lines[31] != "  and 470 more" {
		t.Errorf("the message has %d lines and ends with %q, want 30 fields and a count", len(lines), lines[len(lines)-1])
	}
}

func TestRemedyIsFoundInAnOmittedField(t *testing.T) {
	details := slices.Repeat([]core.Detail{{Path: "/cpus", Errors: []string{"is too small"}}}, maxListedViolations)
	details = append(details, core.Detail{Path: "/secrets", Errors: []string{"Feature secrets is not enabled."}})

	message := fromAPIError(&core.Error{Kind: core.Invalid, Message: "Object is not valid", Details: details}).Err.Error()
	if !strings.Contains(message, "no provider of secrets") {
		t.Errorf("the message does not explain the missing provider:\n%s", message)
	}
}

func TestConflictWithADeploymentHasItsExitCode(t *testing.T) {
	for message, want := range map[string]string{core.LockedMessage: "--force", "A rename is running.": "A rename is running."} {
		body := fmt.Sprintf(`{"message": %q, "deployments": [{"id": "d"}]}`, message)
		e := toError((&client.Response{Status: http.StatusConflict, Body: []byte(body)}).Err())
		if text := e.Error() + e.label; e.Code != exitConflict || !strings.Contains(text, want) {
			t.Errorf("%q gives the exit code %d with %q, want %d with %q", message, e.Code, text, exitConflict, want)
		}
	}
}

// Many commands convert an error in order to add a hint.
func TestRejectedTokenIsNotCalledAPassword(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }))
	defer server.Close()

	for want, options := range map[string]client.Options{
		"The token is invalid":             {Token: client.StaticToken("revoked")},
		"password is missing or incorrect": {User: "ann", Password: "wrong"},
	} {
		api, err := client.New([]string{server.URL}, options)
		if err != nil {
			t.Fatal(err)
		}
		if e := toError(api.Get(t.Context(), "/v2/apps", nil)); e.Code != exitNotAllowed || !strings.Contains(e.Error(), want) {
			t.Errorf("the error is %q with the exit code %d, want %q", e, e.Code, want)
		}
	}
}

func TestMoveChecksItsTargetFirst(t *testing.T) {
	startFakeServer(t, `{}`, http.NotFound)
	expectOutput(t, "", "move /db --to agent1", exitUsage, "--to must be mesos or kubernetes")
}
