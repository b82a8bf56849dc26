package behavior

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

const differencesPage = "../../../cmd/stadion/docs/reference-differences.md"

var filter = flag.String("behavior.case", "", "Replay only the cases whose name or title contains this string")

func TestMain(m *testing.M) { harness.Main(m) }

// TestReplay runs run.py once for each set of server flags that Marathon was recorded with.
func TestReplay(t *testing.T) {
	if why := harness.CheckProgram(t, "python3"); why != "" {
		t.Fatal(why)
	}
	etcd := harness.StartEtcd(t, harness.NewPorts(t))
	for _, profile := range []string{"plain", "flags"} {
		t.Run(profile, func(t *testing.T) {
			out, err := exec.CommandContext(t.Context(), "python3", "-B", "run.py", harness.Binary(t),
				"--etcd", etcd.Endpoint, "--profile", profile, "-k", *filter).CombinedOutput()
			t.Logf("%s", out)
			if err != nil {
				t.Errorf("replay: %v", err)
			} else if len(out) == 0 && *filter == "" {
				t.Error("no case was replayed")
			}
		})
	}
}

func TestAcceptedDifferencesAreDocumented(t *testing.T) {
	page, err := os.ReadFile(differencesPage)
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile("accepted.json")
	if err != nil {
		t.Fatal(err)
	}
	var rules []struct{ Name string }
	if err := json.Unmarshal(text, &rules); err != nil {
		t.Fatal(err)
	}
	for _, rule := range rules {
		if !strings.Contains(string(page), "\n| `"+rule.Name+"` |") {
			t.Errorf("accepted.json names the difference %q, which is not listed in %s", rule.Name, differencesPage)
		}
	}
}
