package interop

import (
	"fmt"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/marathonapi/gateway/nameserver"
	"stadion/marathonapi/routing"
)

type dnsCase struct {
	Ask, Rcode string
	Answer     []string
	SOA        bool
	In         netip.Prefix // the network of the only answer
}

// startNameserver returns a function that runs dig against a new server, and returns dig's output and the answers.
func startNameserver(t *testing.T, inCluster bool, table *routing.Table) func(args string) (string, []string) {
	t.Helper()
	dig := findProgram(t, "dig")
	server, err := nameserver.New(nameserver.Config{Addr: "127.0.0.1:0", TTL: 5 * time.Second, InCluster: inCluster})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Close)
	server.Update(table)
	return func(args string) (string, []string) {
		t.Helper()
		command := fmt.Sprintf("-r @127.0.0.1 -p %d +timeout=30 %s", server.Addrs()[0].Port(), args)
		output, err := exec.Command(dig, strings.Fields(command)...).CombinedOutput()
		if err != nil || strings.Contains(string(output), "malformed") {
			t.Fatalf("dig %s failed: %v\n%s", command, err, output)
		}
		_, section, _ := strings.Cut(string(output), ";; ANSWER SECTION:\n")
		section, _, _ = strings.Cut(section, "\n\n")
		var answers []string
		for line := range strings.Lines(section) {
			if fields := strings.Fields(line); fields[3] == "SRV" {
				answers = append(answers, strings.TrimSuffix(fields[7], ".")+":"+fields[6])
			} else {
				answers = append(answers, fields[4])
			}
		}
		slices.Sort(answers)
		return string(output), answers
	}
}

// T-13, T-34, T-35, T-60 to T-62, T-65.
func TestDigCases(t *testing.T) {
	for _, c := range readCases(t) {
		if len(c.Expect.DNS) == 0 {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			dig := startNameserver(t, c.flag("in_cluster") == "true", c.buildTable(t))
			for _, want := range c.Expect.DNS {
				output, answers := dig(want.Ask)
				isCorrect := slices.Equal(answers, slices.Sorted(slices.Values(want.Answer)))
				if want.In.IsValid() {
					isCorrect = len(answers) == 1 && want.In.Contains(netip.MustParseAddr(answers[0]))
				}
				if !isCorrect || !strings.Contains(output, "status: "+want.Rcode) ||
					want.SOA && !strings.Contains(output, "\tSOA\t") {
					t.Errorf("dig %s:\n%s\nwant %+v", want.Ask, output, want)
				}
			}
		})
	}
}

// T-36.
func TestDigRetriesOverTCP(t *testing.T) {
	app := &routing.App{ID: "/web"}
	for i := range 1000 {
		app.Tasks = append(app.Tasks, routing.Task{ID: fmt.Sprint(i), AgentID: fmt.Sprint("S", i),
			Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 0, byte(i / 256), byte(i)})},
			Ports: []routing.TaskPort{{TCP: true, Port: 31000}}})
	}
	dig := startNameserver(t, false, &routing.Table{Apps: []*routing.App{app}})
	for _, question := range []string{"A web.marathon.mesos", "SRV _web._tcp.marathon.mesos"} {
		output, answers := dig("+ignore +noedns " + question)
		if !strings.Contains(output, " tc") || len(answers) < 5 {
			t.Errorf("dig %s over UDP:\n%s\nwant a subset with the flag tc", question, output)
		}
		if _, answers := dig(question); len(slices.Compact(answers)) != 1000 {
			t.Errorf("dig %s returned %d answers, want 1000 distinct ones", question, len(answers))
		}
	}
}
