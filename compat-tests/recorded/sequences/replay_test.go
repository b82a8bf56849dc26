package sequences

import (
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

const differencesPage = "../../../cmd/stadion/docs/reference-differences.md"

func TestMain(m *testing.M) { harness.Main(m) }

func TestReplay(t *testing.T) { replay(t, "--min-better=24") }

func TestReplayWithRoutingLabels(t *testing.T) { replay(t, "--routed=impatient") }

func TestReplayWithRoutingLabelsAndLongPauses_Slow(t *testing.T) {
	replay(t, "--routed=patient", "--min-better=24")
}

// replay plays all sequences against a server of its own. Replays mostly wait, so they run in parallel.
func replay(t *testing.T, flags ...string) {
	t.Parallel()
	if why := harness.CheckProgram(t, "python3"); why != "" {
		t.Fatal(why)
	}

	etcd := harness.StartEtcd(t, harness.NewPorts(t))
	args := append([]string{"-B", "run.py", harness.Binary(t), "--etcd", etcd.Endpoint}, flags...)
	out, err := exec.CommandContext(t.Context(), "python3", args...).CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Errorf("replay: %v", err)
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
