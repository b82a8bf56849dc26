package server

import (
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/cmd/stadion/installation"
	"stadion/core"
	"stadion/core/pkitest"
	"stadion/leader/election"
	"stadion/leader/secrets"
	"stadion/marathonapi/types"
)

func healthyObservations() observations {
	o := observations{hostname: "a", leader: "a:8443"}
	for n, host := range []string{"a", "b", "c"} {
		settings := digestSettings(map[string]any{"hostname": host, "ssl_cert_file": host + ".pem", "mesos_role": "shop"})
		o.servers = append(o.servers, observedServer{address: host + ":8443", report: &serverReport{Settings: settings}})
		o.members = append(o.members, election.Member{ID: uint64(n + 1), Name: host, Status: &clientv3.StatusResponse{Leader: 1}})
	}
	return o
}

func TestDiagnosisNamesEachProblem(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(*observations)
		want []string // a part of each problem
	}{
		"healthy":      {func(*observations) {}, nil},
		"older server": {func(o *observations) { o.servers[1].report = nil }, nil},
		"newer flag":   {func(o *observations) { o.servers[1].report.Settings["new"] = "1" }, nil},
		"slow response": {func(o *observations) {
			o.servers[2].offset = 2500 * time.Millisecond
			o.servers[2].latency = 2 * time.Second
		}, nil},
		"two servers": {func(o *observations) {
			o.servers = o.servers[:2]
			o.members = o.members[:2]
		}, []string{"has two servers"}},
		"before the takeover": {func(o *observations) {
			o.awaitsTakeover = true
			o.servers = nil
		}, nil},
		"after a revert": {func(o *observations) {
			o.awaitsTakeover = true
			o.leader = ""
			for n := range o.servers {
				o.servers[n].err = errors.New("connection refused")
			}
		}, nil},
		"dead member": {func(o *observations) { o.members[2].Status = nil }, []string{"stadion setup replace c"}},
		"dead member of an external etcd": {func(o *observations) {
			o.hostname = "other"
			o.members[2].Status = nil
		}, []string{"replace it with etcdctl"}},
		"failing DNS": {func(o *observations) {
			o.endpointErrs = map[string]error{"": &net.DNSError{Name: "c", Err: "server misbehaving"}}
			o.leader = ""
			for n := 1; n < 3; n++ {
				o.members[n].Status = nil
				o.servers[n].err = errors.New("timeout")
			}
		}, []string{"a cannot open connections to b, c: lookup c: server misbehaving. Check DNS"}},
		"name of a lost machine": {func(o *observations) {
			o.endpointErrs = map[string]error{"": &net.DNSError{Name: "c", Err: "no such host", IsNotFound: true}}
			o.members[2].Status = nil
		}, []string{`replace c" on another. The error is: lookup c: no such host.`}},
		"machine with a late clock": {func(o *observations) {
			o.now = time.Now()
			o.servers[1].offset = -time.Hour
			o.machines = []installation.Record{{Host: "b", ReportedAt: o.now.Add(-time.Hour)}}
		}, []string{"The clock of b:8443"}},
		"isolated member": {func(o *observations) { o.members[2].Status.Leader = 0 }, []string{"c cannot reach the other members"}},
		"learner":         {func(o *observations) { o.members[2].IsLearner = true }, []string{"c has not finished joining"}},
		"no quorum": {func(o *observations) {
			o.members[0].Status.Leader = 0
			o.members[1].Status = nil
			o.members[2].Status = nil
		}, []string{"how to recover", "b is not responding", "c is not responding"}},
		"single server": {func(o *observations) {
			o.servers = o.servers[:1]
			o.members = o.members[:1]
		}, nil},
		"single remaining server": {func(o *observations) {
			o.servers = o.servers[:1]
			o.members = o.members[:1]
			o.redundancyKey = "key"
		}, []string{"Only one server is left"}},
		"standby without Mesos": {func(o *observations) {
			o.servers[0].report.Reach = &reachability{Engines: map[string]bool{"mesos": true}}
			o.servers[1].report.Reach = &reachability{Engines: map[string]bool{"mesos": false}}
		}, []string{"b:8443: This server cannot reach mesos"}},
		"clone": {func(o *observations) {
			o.now = time.Now()
			o.machines = []installation.Record{{Host: "b", ReportedAt: o.now, ClonedAt: o.now}}
		}, []string{"Two machines report as b"}},
		"stopped server": {func(o *observations) { o.servers = o.servers[:2] }, []string{"No server is running on c"}},
		"dead leader": {func(o *observations) { o.servers[0].err = errors.New("refused") },
			[]string{"a:8443 is not responding", "No server is the leader"}},
		"local clock": {func(o *observations) {
			o.servers[1].offset = time.Minute
			o.servers[2].offset = time.Minute
		}, []string{"The clock of a:8443 is 60 s behind"}},
		"version":     {func(o *observations) { o.servers[1].report.Version = "2" }, []string{"The version of b:8443"}},
		"users":       {func(o *observations) { o.servers[0].report.Users = "x" }, []string{"passwords of a:8443 differ"}},
		"permissions": {func(o *observations) { o.servers[2].report.Permissions = "x" }, []string{"permissions of c:8443 differ"}},
		"settings": {func(o *observations) { o.servers[0].report.Settings["mesos_role"] = "x" },
			[]string{"settings of a:8443 differ from those of b:8443 in --mesos_role,"}},
		"removed machine": {func(o *observations) {
			o.servers[2].err = errors.New("refused")
			o.members = o.members[:2]
		}, []string{"has two servers"}},
		"machine service": {func(o *observations) {
			o.now = time.Now()
			o.machines = []installation.Record{{Host: "a"}, {Host: "b", ReportedAt: o.now, Problems: []string{"cannot renew"}}}
		}, []string{"a has not reported", "Machine b: Cannot renew."}},
		"own problem": {func(o *observations) {
			o.servers[1].report.Problems = map[core.AlertName]string{types.AlertBackupFailing: "Old."}
		},
			[]string{"Server b:8443: Old."}},
		"sealed": {func(o *observations) { o.vaultErr = secrets.ErrSealed }, []string{"vault operator unseal"}},
	} {
		o := healthyObservations()
		c.edit(&o)
		got := o.diagnose().Problems
		alerted := 0
		for _, kind := range types.ProblemKinds {
			alerted += len(types.MessagesOf(o.diagnose().Found, kind.Kind))
		}
		if alerted != len(got) {
			t.Errorf("%s: %d of %d problems have an alert", name, alerted, len(got))
		}
		isExpected := len(got) == len(c.want)
		for n := 0; isExpected && n < len(got); n++ {
			isExpected = strings.Contains(got[n], c.want[n])
		}
		if !isExpected {
			t.Errorf("%s: problems = %q, want %q", name, got, c.want)
		}
	}
}

func TestCertificateIsReportedBeforeItExpires(t *testing.T) {
	const day = 24 * time.Hour
	ca := pkitest.New(t)
	for _, c := range []struct {
		lifetime, age time.Duration
		want          string
	}{
		{365 * day, 330 * day, ""},
		{365 * day, 340 * day, " expires at "},
		{365 * day, 366 * day, " expired at "},
		{365 * day, -day, " is not valid before "},
		{7 * day, 4 * day, ""},
		{7 * day, 6 * day, " expires at "},
	} {
		got := checkExpiry(ca.Issue("server", c.lifetime), time.Now().Add(c.age))
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("checkExpiry() after %s of %s = %q, want %q", c.age, c.lifetime, got, c.want)
		}
	}
}

func TestTimeoutsDoNotSuggestRecovery(t *testing.T) {
	for name, edit := range map[string]func(*observations){
		"no member responds":            func(o *observations) { o.members[0].Status = nil },
		"the local member has a leader": func(o *observations) { o.members[0].Status.Leader = 2 },
		"another server's host is up":   func(o *observations) { o.servers[1].isHostUp = true },
		"another member's host is up":   func(o *observations) { o.upHosts = []string{"c"} },
	} {
		o := healthyObservations()
		o.members[0].Status.Leader = 0
		o.members[1].Status = nil
		o.members[2].Status = nil
		edit(&o)
		got := strings.Join(o.diagnose().Problems, " ")
		if !strings.Contains(got, "quorum") || strings.Contains(got, "recover") {
			t.Errorf("%s: problems = %s, want the quorum without a recovery", name, got)
		}
	}
}

func TestEveryKindOfProblemHasAShippedRule(t *testing.T) {
	rules, err := os.ReadFile("../packaging/chart/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range types.ProblemKinds {
		if !strings.Contains(string(rules), strings.NewReplacer(".", "_", "-", "_").Replace(kind.Gauge)) {
			t.Errorf("alerts.yaml has no rule for %s", kind.Kind)
		}
	}
}

func TestLearnerDoesNotHideALostQuorum(t *testing.T) {
	o := observations{members: []election.Member{
		{Name: "a", Status: &clientv3.StatusResponse{}},
		{Name: "b"},
		{Name: "c", IsLearner: true, Status: &clientv3.StatusResponse{Leader: 2}},
	}}
	if got, want := o.quorumProblem(), "etcd has no quorum"; !strings.Contains(got, want) {
		t.Errorf("quorumProblem() = %q, want it to contain %q", got, want)
	}
}

func TestAdviceInAPodNamesNoCommandForMachines(t *testing.T) {
	for name, edit := range map[string]func(*observations){
		"two members":    func(o *observations) { o.members = o.members[:2] },
		"learner":        func(o *observations) { o.members[1].IsLearner = true },
		"silent member":  func(o *observations) { o.members[1].Status = nil },
		"no quorum":      func(o *observations) { o.members[1].Status, o.members[2].Status = nil, nil },
		"missing server": func(o *observations) { o.servers = o.servers[:2] },
		"one server":     func(o *observations) { o.servers, o.members, o.redundancyKey = o.servers[:1], o.members[:1], "key" },
	} {
		o := healthyObservations()
		o.isInPod = true
		edit(&o)

		got := fmt.Sprint(o.diagnose())
		if !strings.Contains(got, "kubectl") || regexp.MustCompile(`sudo|systemctl|stadion setup`).MatchString(got) {
			t.Errorf("%s: diagnose() = %s, want advice with kubectl only", name, got)
		}
	}
}
