package dependencies

import (
	"flag"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

var isLong = flag.Bool("dependencies.long", false, "run the tests, which take several minutes")

func TestMain(m *testing.M) { harness.Main(m) }

const (
	outage          = 15 * time.Second // longer than a ZooKeeper session and an etcd lease
	recoveryTimeout = 4 * time.Minute
	pollInterval    = 500 * time.Millisecond
)

// work requests something that Stadion cannot do without the dependency. The name is unique. The result polls for success.
type work func(name string) (isDone func() (bool, string))

// dependency starts a service and Stadion. Stadion must reach the service at the address that via returns for it.
type dependency func(t *testing.T, via func(target string) string) work

var dependencies = map[string]dependency{
	"ZooKeeper":         startZooKeeper,
	"Mesos":             startMesos,
	"etcd":              startEtcd,
	"Kubernetes":        startKubernetes,
	"Vault":             startVault,
	"mail":              startMail,
	"identity provider": startIdentityProvider,
}

func TestRecoversByItself(t *testing.T) {
	if !*isLong {
		t.Skip("takes several minutes; run make test-long LONG=dependencies")
	}
	for name, start := range dependencies {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var link *harness.Link
			request := start(t, func(target string) string {
				link = harness.NewLink(t, harness.NewPorts(t), target)
				link.Cut()
				return link.Addr()
			})
			for _, fault := range []string{"late", "restarted"} {
				link.Cut()
				isDone := request(fault)
				for end := time.Now().Add(outage); time.Now().Before(end); time.Sleep(pollInterval) {
					done, _ := isDone()
					if done {
						t.Fatalf("%s: the work succeeded without the dependency, so it proves nothing", fault)
					}
				}
				link.Restore()
				awaitWork(t, fault, isDone)
			}
			for _, fault := range []string{"truncated", "stalled"} {
				hit := link.Truncate(fault == "stalled")
				awaitWork(t, fault, request(fault))
				select {
				case <-hit:
				default:
					t.Fatalf("%s: no response was cut off", fault)
				}
				// The work above can succeed although its last response was lost.
				awaitWork(t, "after-"+fault, request("after-"+fault))
			}
		})
	}
}

func awaitWork(t *testing.T, name string, isDone func() (bool, string)) {
	t.Helper()
	start := time.Now()
	harness.Await(t, recoveryTimeout, name+": the work succeeds", func() (bool, string) {
		time.Sleep(pollInterval)
		return isDone()
	})
	t.Logf("%s: done after %s", name, time.Since(start).Round(time.Second))
}
