package kubernetes

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/core"
	"stadion/marathonapi/types"
)

// shopPatch is the patch file of the manual's page kubernetes-administration.md, with an image that this cluster has.
const shopPatch = `
/shop:
  spec:
    serviceAccountName: shop
    tolerations:
    - {key: dedicated, value: shop, effect: NoSchedule}
    volumes:
    - {name: certificates, emptyDir: {}}
    initContainers:
    - name: certificates
      image: busybox
      imagePullPolicy: IfNotPresent
      command: [sh, -c, "echo patched > /certificates/ca.pem"]
      volumeMounts: [{name: certificates, mountPath: /certificates}]
    containers:
    - name: "*"
      volumeMounts: [{name: certificates, mountPath: /certificates}]
`

// restrictedServer is a server whose namespace enforces the Pod Security level restricted.
type restrictedServer struct {
	*server
	dev                *harness.Server
	patchFile, gateway string
}

func startRestrictedServer(t *testing.T) *restrictedServer {
	t.Helper()
	if os.Getenv("KUBERNETES_TESTS") != "required" {
		t.Skip("needs a cluster: make test-e2e E2E=kubernetes")
	}
	namespace := fmt.Sprintf("restricted-%d", time.Now().UnixNano())
	kubectl(t, "create", "namespace", namespace)
	t.Cleanup(func() { kubectl(t, "delete", "namespace", namespace, "--wait=false") })
	kubectl(t, "label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted")
	kubectl(t, "create", "serviceaccount", "shop", "-n", namespace)
	const fetcherImage = "localhost/stadion-fetcher:1"
	importImage(t, fetcherImage, harness.Binary(t), "stadion", "0")
	s := &restrictedServer{patchFile: filepath.Join(t.TempDir(), "patches.yaml"),
		gateway: "127.0.0.1:" + strconv.Itoa(harness.NewPorts(t).Next(t))}
	harness.WriteFile(t, s.patchFile, shopPatch)
	s.dev = harness.Dev(t, "--kubeconfig", os.Getenv("KUBECONFIG"), "--kubernetes_namespace", namespace,
		"--kubernetes_default_image", "busybox", "--kubernetes_image", fetcherImage, "--kubernetes_restricted",
		"--kubernetes_pod_patch_file", s.patchFile, "--gateway_http", s.gateway)
	s.server = &server{t: t, API: s.dev.API, namespace: namespace, deployed: make(map[string]object)}
	return s
}

// awaitPage waits until a request to an address with the given Host header returns the expected body.
func awaitPage(t *testing.T, address, host, want string) {
	t.Helper()
	harness.Await(t, quietLimit, fmt.Sprintf("%s at %s responds with %q", host, address, want), func() (bool, string) {
		request, _ := http.NewRequest(http.MethodGet, "http://"+address+"/", nil)
		request.Host = host
		response, err := (&http.Client{Timeout: 5 * time.Second}).Do(request)
		if err != nil {
			return false, err.Error()
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		return strings.TrimSpace(string(body)) == want, fmt.Sprint(string(body), err)
	})
}

// serveArtifact serves a file at an address that pods can reach, and returns its URL.
func serveArtifact(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "10.89.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	web := &httptest.Server{Listener: listener, Config: &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "fetched") })}}
	web.Start()
	t.Cleanup(web.Close)
	return web.URL + "/artifact"
}

// K-49 to K-52: patched pods run in a restricted namespace and are reachable in every way that the server publishes.
func TestRestrictedNamespace_Slow(t *testing.T) {
	s := startRestrictedServer(t)
	const serve = `cd $MESOS_SANDBOX && echo $HOST:$PORT0 $(cat artifact /certificates/ca.pem) >index.html && exec httpd -f -p `
	artifacts := []object{{"uri": serveArtifact(t)}}
	s.deploy("/shop/host", object{"instances": 1, "cmd": serve + "$PORT0", "fetch": artifacts,
		"healthChecks": []object{{"protocol": "MESOS_HTTP", "intervalSeconds": 1, "delaySeconds": 0,
			"maxConsecutiveFailures": 60}}})
	s.deploy("/shop/bridge", object{"instances": 2, "cmd": serve + "80", "fetch": artifacts,
		"networks": []object{{"mode": "container/bridge"}}, "healthChecks": []object{{"protocol": "HTTP", "intervalSeconds": 1}},
		"container": object{"type": "DOCKER", "docker": object{"image": "busybox"},
			"portMappings": []object{{"containerPort": 80, "hostPort": 8080}}}})
	s.awaitDesiredState()
	for _, name := range []string{"host", "bridge"} {
		var list struct{ Tasks []types.Task }
		s.Get("/v2/apps/shop/"+name+"/tasks", &list)
		task := list.Tasks[0]
		address := net.JoinHostPort(task.Host, strconv.Itoa(task.Ports[0]))
		pods := kubectl(t, "get", "pods", "-n", s.namespace, "-l", "app.kubernetes.io/name=shop-"+name, "-o",
			`jsonpath={range .items[*]}{.status.podIP}/{.spec.serviceAccountName} {end}`)
		if !strings.Contains(pods, task.Host+"/shop") {
			t.Errorf("addresses and service accounts of the pods of %s = %s, want %s/shop", name, pods, task.Host)
		}
		page := address + " fetchedpatched"
		awaitPage(t, address, address, page)
		awaitPage(t, s.gateway, name+"-shop.localhost", page)
		harness.Await(t, quietLimit, "a Service routes to "+address, func() (bool, string) {
			endpoints := kubectl(t, "get", "endpointslices", "-n", s.namespace, "-o",
				`jsonpath={range .items[*]}{.ports[0].port} {.endpoints[*].addresses[0]} {"\n"}{end}`)
			for line := range strings.Lines(endpoints + " ") {
				if strings.HasPrefix(line, strconv.Itoa(task.Ports[0])+" ") && strings.Contains(line, " "+task.Host+" ") {
					return true, ""
				}
			}
			return false, endpoints
		})
	}
	s.checkDedicatedNode(t)
}

// checkDedicatedNode checks that a tainted node runs only the groups that tolerate it, and that the patch file is reloaded.
func (s *restrictedServer) checkDedicatedNode(t *testing.T) {
	kubectl(t, "taint", "node", "node1", "dedicated=shop:NoSchedule")
	defer kubectl(t, "taint", "node", "node1", "dedicated-")
	s.deploy("/blog/web", object{"instances": 1})
	harness.Await(t, quietLimit, "the diagnosis names the taint", func() (bool, string) {
		body := string(s.Must("GET", "/v2/apps/blog/web/explain", nil).Body)
		return strings.Contains(body, "would fit on 10.89.0.1 but for the taint dedicated=shop:NoSchedule"), body
	})
	harness.WriteFile(t, s.patchFile, "/shop: {spec: {nodeName: other}}")
	harness.Await(t, quietLimit, "the invalid patch is logged", func() (bool, string) {
		return strings.Contains(s.dev.Stderr(), "spec.nodeName cannot be patched"), s.dev.Stderr()
	})
	s.Must("POST", "/v1/jobs", object{"id": "shop.check", "run": object{"cpus": 0.01, "mem": 32, "disk": 0,
		"cmd": "grep patched /certificates/ca.pem"}})
	s.Must("POST", "/v1/jobs/shop.check/runs", nil)
	r := s.awaitRun("metronome/shop.check", "ends", func(r types.Run) bool { return r.EndedAt != 0 })
	if r.State != core.StateSucceeded {
		t.Errorf("run of a job in the patched group = %+v, want it to succeed", r)
	}
	harness.WriteFile(t, s.patchFile, shopPatch+"/blog: {spec: {tolerations: [{key: dedicated, operator: Exists}]}}")
	s.RunningTasks(t, "/blog/web", 1)
}

// K-47: a deleted pod is replaced while it is still terminating.
func TestDeletedPodIsReplacedAtOnce(t *testing.T) {
	s := startServer(t)
	// After SIGTERM, the task keeps running for as long as this test serves the artifact.
	cmd := "trap 'while wget -qO- " + serveArtifact(t) + "; do sleep 1; done; exit' TERM; sleep 1000 & wait"
	s.deploy("/web", object{"instances": 1, "cmd": cmd, "taskKillGracePeriodSeconds": 600})
	s.awaitDesiredState()
	kubectl(t, "delete", "pods", "-n", s.namespace, "--all", "--wait=false")
	harness.Await(t, quietLimit, "the old and the new pod run", func() (bool, string) {
		phases := kubectl(t, "get", "pods", "-n", s.namespace, "-o", "jsonpath={.items[*].status.phase}")
		return phases == "Running Running", phases
	})
}

// K-11: an app whose load balancer terminates TLS redirects its HTTP check to HTTPS, which the pod does not serve.
func TestCheckThatRedirectsToHTTPSPasses_Slow(t *testing.T) {
	s := startServer(t)
	// busybox runs a script in cgi-bin for each request.
	const script = "#!/bin/sh\n" + `printf 'HTTP/1.0 301 Moved\r\nLocation: https://%s/\r\n\r\n' "$HTTP_HOST"`
	const cmd = `mkdir cgi-bin; printf %s "$SCRIPT" >cgi-bin/check; chmod +x cgi-bin/check; exec httpd -f -p $PORT0`
	for id, mode := range map[string]string{"/host": "host", "/bridge": "container/bridge"} {
		s.deploy(id, object{"instances": 1, "cmd": cmd, "env": object{"SCRIPT": script}, "networks": []object{{"mode": mode}},
			"container":    object{"type": "MESOS"},
			"healthChecks": []object{{"protocol": "HTTP", "portIndex": 0, "path": "/cgi-bin/check", "intervalSeconds": 1}}})
	}
	harness.Await(t, quietLimit, "the deployments have finished", func() (bool, string) {
		return !hasDeployments(s.API), kubectl(t, "get", "events", "-n", s.namespace, "--field-selector", "type=Warning")
	})
}
