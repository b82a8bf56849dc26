package kubernetes

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// On a machine that reaches only the API server, stadion dev runs an app with a volume, the printed commands reach that app,
// and the printed cleanup removes it.
func TestTrialFromLaptop_Slow(t *testing.T) {
	s := dev(t)
	createVolumes(t, 1)
	const rule = " OUTPUT -p tcp -m conntrack --ctorigdstport 8078 -j DROP"
	run(t, "", "iptables", strings.Fields("-w -I"+rule)...)
	t.Cleanup(func() { run(t, "", "iptables", strings.Fields("-w -D"+rule)...) })

	definition := writeJSON(t, t.TempDir(), "app.json", object{"id": "/trial", "cpus": 0.01, "mem": 32, "cmd": serveCommand,
		"networks":     []object{{"mode": "container/bridge"}},
		"healthChecks": []object{{"protocol": "HTTP", "path": "/", "intervalSeconds": 2}},
		"container": object{"type": "DOCKER", "docker": object{"image": "busybox"},
			"volumes":      []object{{"containerPath": "data", "mode": "RW", "persistent": object{"size": 10}}},
			"portMappings": []object{{"containerPort": 8080, "hostPort": 8078}}}})
	out := run(t, "", harness.Binary(t), "deploy", definition, "--server", s.URL)
	commands := regexp.MustCompile(`(?m)^kubectl .*`).FindAllString(out, -1)
	if len(commands) != 2 || strings.Contains(out, ":8078") || strings.Contains(out, ".localhost") {
		t.Fatalf("stadion deploy printed %s, want two kubectl commands and no address", out)
	}

	forward := harness.StartBinary(t, "sh", nil, "-c", "exec "+commands[0]+" >&2")
	harness.Await(t, moveLimit, "the forwarded port serves the app", func() (bool, string) {
		address := regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(forward.Stderr())
		return address != "" && strings.Contains(fetchText(address, "/"), "hi"), forward.Stderr()
	})
	if got := run(t, "", "sh", "-c", commands[1]); got != "hi" {
		t.Errorf("%s = %q, want hi", commands[1], got)
	}

	s.Stop()
	cleanup := regexp.MustCompile(`kubectl \S+ \S+ -n (\S+) delete pods.*`).FindAllStringSubmatch(s.Stderr(), -1)
	if len(cleanup) != 2 || !strings.Contains(s.Stderr(), `Pod Security level "privileged"`) {
		t.Fatalf("stadion dev printed %s, want the security level, and the cleanup at its start and its end", s.Stderr())
	}
	run(t, "", "sh", "-ec", cleanup[0][0])
	harness.Await(t, moveLimit, "the namespace is empty", func() (bool, string) {
		left, err := exec.Command("kubectl", "get", "all,pvc,pdb,podtemplates,leases", "-o", "name", "-n", cleanup[0][1]).Output()
		return err == nil && len(left) == 0, fmt.Sprint(string(left), err)
	})
}
