package kubernetes

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

// callerScript requests each HOST:PORT argument continuously and appends the results to the file in its first argument.
// It caches addresses for less than the TTL. Failures before the first success of a name are logged as "waiting".
const callerScript = `
import http.client, socket, sys, threading, time

def call(target):
    host, port = target.split(":")
    failure, expires = "waiting", 0
    while True:
        try:
            if time.monotonic() > expires:
                address = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)[0][4][0]
                expires = time.monotonic() + 3
            connection = http.client.HTTPConnection(address, int(port), timeout=20)
            connection.request("GET", "/")
            result, failure = "ok " + connection.getresponse().read().decode().split()[0], "FAILED"
            connection.close()
        except Exception as error:
            result = "%s %s %r" % (failure, time.strftime("%X"), error)
        with open(sys.argv[1], "a") as log:
            log.write("%s %s\n" % (target, result))
        time.sleep(0.05)

for target in sys.argv[2:]:
    threading.Thread(target=call, args=(target,)).start()
`

const (
	mesosTarget   = "web-shop.marathon.mesos:8088"
	vipTarget     = "shop.marathon.l4lb.thisdcos.directory:80"
	serviceTarget = "web-shop:80"
)

// caller is an app that calls /shop/web by name.
type caller struct {
	engine  string
	targets []string
	log     string // path of the file with the results
}

// deployCaller starts a caller on an engine. On Kubernetes, the caller is in the pod network.
func deployCaller(t *testing.T, s *harness.Server, dir, engine string, targets ...string) caller {
	t.Helper()
	c := caller{engine: engine, targets: targets, log: writeFile(t, dir, engine+".log", "")}
	script := writeFile(t, dir, engine+".py", callerScript)
	app := object{"id": "/caller/" + engine, "cpus": 0.01, "mem": 64, "labels": object{"STADION_ENGINE": engine},
		"cmd": fmt.Sprintf("exec /usr/bin/python3 %s %s %s", script, c.log, strings.Join(targets, " "))}
	if engine == "kubernetes" {
		app["networks"] = []object{{"mode": "container/bridge"}}
		app["container"] = object{"type": "MESOS", "portMappings": []object{},
			"volumes": []object{{"hostPath": dir, "containerPath": dir, "mode": "RW"}}}
	}
	s.Must("POST", "/v2/apps", app, 201)
	return c
}

func (c caller) readLog(t *testing.T) string {
	t.Helper()
	log, err := os.ReadFile(c.log)
	if err != nil {
		t.Fatal(err)
	}
	return string(log)
}

// awaitResponsesFrom waits until each target has returned several new responses from the instance on a host.
func (c caller) awaitResponsesFrom(t *testing.T, host string) {
	t.Helper()
	start := len(c.readLog(t))
	for _, target := range c.targets {
		harness.Await(t, 2*time.Minute, fmt.Sprintf("the caller on %s reaches %s at %s", c.engine, target, host),
			func() (bool, string) {
				log := c.readLog(t)[start:]
				return strings.Count(log, target+" ok "+host+"\n") >= 10, log[max(len(log)-500, 0):]
			})
	}
}

// awaitService waits until kube-proxy forwards port 80 of a Service. A caller that connects earlier leaves a conntrack entry without
// address translation, which may break a later connection from the same source port.
func awaitService(t *testing.T, name string) {
	t.Helper()
	harness.Await(t, 2*time.Minute, "the Service "+name+" accepts connections", func() (bool, string) {
		addresses := strings.Fields(kubectl(t, "get", "services", "--all-namespaces", "--field-selector=metadata.name="+name,
			"--output=jsonpath={.items[*].spec.clusterIP}"))
		for _, address := range addresses {
			connection, err := net.DialTimeout("tcp", net.JoinHostPort(address, "80"), time.Second)
			if err == nil {
				connection.Close()
				return true, ""
			}
		}
		return false, fmt.Sprint("no connection to ", addresses)
	})
}

// T-60 to T-66: an app moves to Kubernetes and back while a Mesos task and a pod call its .mesos name and its VIP. The
// app exits immediately on SIGTERM. No request fails.
func TestNamesFollowMove_Slow(t *testing.T) {
	s := startBothSides(t)
	if out, err := exec.Command("nsenter", enterMesosNetwork, "ip", "route", "get", "10.88.0.2").CombinedOutput(); err == nil {
		t.Fatalf("route from Mesos to a pod IP = %s, want none", out)
	}
	dir := t.TempDir()
	harness.WriteWebService(t, filepath.Join(dir, "web.py"))
	app := webService(dir)
	app["id"], app["instances"], app["cmd"] = "/shop/web", 1, "exec python3 "+filepath.Join(dir, "web.py")+" $PORT0 $HOST"
	app["requirePorts"], app["portDefinitions"] = true, []object{{"port": 8088, "labels": object{"VIP_0": "/shop:80"}}}
	s.Must("POST", "/v2/apps", app, 201)
	awaitService(t, "web-shop")
	callers := []caller{deployCaller(t, s, dir, "kubernetes", mesosTarget, vipTarget, serviceTarget),
		deployCaller(t, s, dir, "mesos", mesosTarget, vipTarget)}
	for _, c := range callers {
		c.awaitResponsesFrom(t, mesosAddress)
	}
	lookup := kubectl(t, "run", "lookup", "--rm", "-i", "--restart=Never", "--image=busybox", "--image-pull-policy=Never",
		"--pod-running-timeout=3m", "--", "sh", "-c", "read start; nslookup web-shop.marathon.mesos")
	if !strings.Contains(lookup, mesosAddress) {
		t.Errorf("nslookup in a pod printed %q, want the address %s", lookup, mesosAddress)
	}
	for _, to := range []struct{ engine, host string }{{"kubernetes", nodeAddress}, {"mesos", mesosAddress}} {
		// The app needs --anyway because it mounts host paths.
		move := harness.Start(t, "move", "/shop/web", "--anyway", "--to", to.engine, "--server", s.URL)
		if code := move.AwaitExit(moveLimit); code != 0 {
			t.Fatalf("move to %s exited with %d, want 0: %s", to.engine, code, move.Stderr())
		}
		for _, c := range callers {
			c.awaitResponsesFrom(t, to.host)
		}
	}
	for _, c := range callers {
		log := c.readLog(t)
		t.Logf("the caller on %s received %d responses", c.engine, strings.Count(log, " ok "))
		for line := range strings.Lines(log) {
			if strings.Contains(line, "FAILED") {
				t.Errorf("%d requests from %s failed, want 0; the first: %s", strings.Count(log, "FAILED"), c.engine, line)
				break
			}
		}
	}
}
