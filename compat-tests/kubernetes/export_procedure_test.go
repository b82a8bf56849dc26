package kubernetes

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const (
	exportNamespace = "production" // as in kubernetes-export.md
	exportGateway   = "127.0.0.1:8001"
	exportIngress   = "127.0.0.1:8002"
	exportLimit     = 2 * time.Minute // the timeout of each step
)

// postgresCommand starts PostgreSQL without root. Unlike the official image, it sets the owner and the mode only of an
// empty volume, so the database does not start on a copy that has lost them.
const postgresCommand = `set -e; as_owner='/usr/bin/setpriv --reuid 65534 --regid 65534 --clear-groups'
	if [ ! -e data/PG_VERSION ]; then
		chown 65534:65534 data
		$as_owner $PGBIN/initdb -D data -U postgres --no-sync --wal-segsize 1
		echo 'host all all all trust' >>data/pg_hba.conf
		echo 'create table orders (name text)' | $as_owner $PGBIN/postgres --single -F -D data postgres
	fi
	exec $as_owner $PGBIN/postgres -D data -F -h '*' -k ''`

// ordersProgram is a web app that stores rows in PostgreSQL. Its front page shows its address and needs no database.
const ordersProgram = `
import http.server, os, socketserver, subprocess

class Handler(http.server.BaseHTTPRequestHandler):
    def respond(self, status, body):
        self.send_response(status)
        self.end_headers()
        self.wfile.write(body)

    def query(self, sql):
        psql = subprocess.run([os.environ["PGBIN"] + "/psql", "-Atc", sql, "postgres://postgres@db-shop?connect_timeout=2"],
                              capture_output=True)
        self.respond(500 if psql.returncode else 200, psql.stdout + psql.stderr)

    def do_GET(self):
        if self.path == "/rows":
            return self.query("select name from orders")
        self.respond(200, os.environ["MESOS_CONTAINER_IP"].encode())

    def do_POST(self):
        self.query("insert into orders values ('%s')" % self.path.split("/")[-1])

socketserver.ThreadingTCPServer(("", 80), Handler).serve_forever()
`

// K-23: a shop with a web app, a PostgreSQL database, a pod and a job leaves Stadion under traffic, by the commands of
// kubernetes-export.md. No request for the front page fails, and no acknowledged row is lost. A second namespace
// represents the new cluster.
func TestExportProcedure(t *testing.T) {
	corefile := startClusterNetwork(t)
	startIngressController(t)
	createVolumes(t, 2)
	p := startExportProcedure(t)
	p.deployShop()
	traffic := startCustomers(t, p.request)
	p.awaitNewRow("order")

	if comments := p.follow("Export the manifests"); !strings.Contains(comments, "claim-1-shop-db-0") {
		t.Error("no comment names the new claim")
	}
	p.follow("Apply the manifests")
	if jobs := p.kubectl("get", "cronjobs", "-o", "name"); jobs != "" {
		t.Errorf("%s exists while Stadion still runs the job", jobs)
	}

	oldClaim := kubectl(t, "-n", p.oldNamespace, "get", "pvc", "-o", "jsonpath={.items[0].metadata.name}")
	if out := p.follow("Copy the data", "OLD_CLAIM", oldClaim); !regexp.MustCompile(oldClaim + " +/shop/db").MatchString(out) {
		t.Error("the list of claims lacks the claim of /shop/db")
	}
	p.replaceGatewayBlock(corefile, p.follow("Keep the DNS names"))

	p.frontEnd.Store(exportIngress)
	p.follow("Switch the traffic")
	p.follow("Delete the apps from Stadion")
	p.server.Must("GET", "/v1/jobs/shop.report", nil, 404)
	p.server.Must("GET", "/v2/groups/shop", nil, 404)
	p.server.Stop()

	// The job needs its secret, the VIP of the pod and the .mesos name of the web app.
	p.kubectl("create", "job", "report", "--from=cronjob/jobs-shop-report")
	p.awaitRows("report:cached:"+shopSecret, 1)
	p.awaitNewRow("order")
	traffic.stop()
	traffic.expectOrdersIn(t, p.awaitRows("order", 1))

	got := p.kubectl("get", "deployment/shop-web", "hpa/shop-web", "cronjob/jobs-shop-report", "-o",
		"jsonpath={..spec.replicas} {..maxReplicas} {..suspend} {..schedule}")
	if want := "2 4 false 0 3 29 2 *"; got != want {
		t.Errorf("the web app's count and maximum, and the job's suspension and schedule are %q, want %q", got, want)
	}
}

// startIngressController runs Traefik for the ingress class traefik until the test finishes.
func startIngressController(t *testing.T) {
	harness.RequireProgram(t, "traefik")
	runKubectl(t, `{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: traefik},
		spec: {controller: traefik.io/ingress-controller}}`, "apply -f -")
	t.Cleanup(func() { kubectl(t, "delete", "ingressclass", "traefik") })
	harness.StartBinary(t, "traefik", nil, "--entrypoints.web.address="+exportIngress, "--providers.kubernetesingress",
		"--global.checknewversion=false")
}

// exportProcedure runs the commands of kubernetes-export.md against a server.
type exportProcedure struct {
	*testing.T
	server       *harness.Server
	dir          string // the working directory of the commands
	oldNamespace string
	frontEnd     atomic.Value // the address to which customers connect
}

func startExportProcedure(t *testing.T) *exportProcedure {
	p := &exportProcedure{T: t, dir: t.TempDir()}
	run(t, p.dir, "mkdir", "secrets")
	writeFile(t, p.dir, "secrets/token", shopSecret)
	run(t, p.dir, "ln", "-s", harness.Binary(t), "stadion")
	run(t, p.dir, "cp", os.Getenv("KUBECONFIG"), "kubeconfig")
	run(t, p.dir, "kubectl", "--kubeconfig", "kubeconfig", "config", "set-context", "old", "--cluster=test", "--user=admin")

	p.server = dev(t, "--default_engine", "kubernetes", "--gateway_http", exportGateway,
		"--enable_features", "secrets", "--secrets_dir", p.dir+"/secrets", "--secrets_provider", "file")
	p.frontEnd.Store(exportGateway)
	var config object
	p.server.Get("/config", &config)
	p.oldNamespace = fmt.Sprint(config["kubernetes_namespace"])

	t.Cleanup(func() {
		if t.Failed() {
			t.Log(kubectl(t, "get", "pods,pvc,services", "-A"))
			for _, namespace := range []string{p.oldNamespace, exportNamespace} {
				t.Log(kubectl(t, "-n", namespace, "logs", "-l", "app.kubernetes.io/name", "--prefix", "--ignore-errors"))
			}
		}
		kubectl(t, "delete", "namespace", exportNamespace, "--wait=false", "--ignore-not-found")
	})
	return p
}

// deployShop deploys the group /shop, and waits until the web app reaches the database.
func (p *exportProcedure) deployShop() {
	programs, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if len(programs) == 0 {
		p.Fatal("PostgreSQL is not installed; run .ci/setup")
	}

	// The cluster cannot pull images, so the containers use the programs of the node.
	app := func(id, command string, port int, volumes ...object) object {
		for _, path := range []string{"/usr", "/etc/passwd"} {
			volumes = append(volumes, object{"containerPath": path, "hostPath": path, "mode": "RO"})
		}
		mapping := object{"containerPort": port, "hostPort": 0, "labels": object{"VIP_0": fmt.Sprintf("/%s:%d", id, port)}}
		return object{"id": "/shop/" + id, "cmd": command, "cpus": 0.1, "mem": 256, "networks": []object{{"mode": "container/bridge"}},
			"env":          object{"PGBIN": filepath.Dir(programs[0]), "PROGRAM": ordersProgram},
			"healthChecks": []object{{"protocol": "MESOS_TCP", "intervalSeconds": 1, "timeoutSeconds": 20, "delaySeconds": 0}},
			"container": object{"type": "DOCKER", "docker": object{"image": "busybox"}, "volumes": volumes,
				"portMappings": []object{mapping}}}
	}
	web := app("web", `exec python3 -c "$PROGRAM"`, 80)
	web["instances"] = 2
	web["labels"] = object{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "shop.example", "STADION_AUTOSCALE": "2-4 cpu=70%"}
	db := app("db", "cd $MESOS_SANDBOX; "+postgresCommand, 5432,
		object{"containerPath": "data", "mode": "RW", "persistent": object{"size": 100}})
	db["role"] = "shop"
	p.server.Must("PUT", "/v2/groups", object{"id": "/shop", "apps": []object{web, db}})

	p.server.Must("POST", "/v2/pods", object{"id": "/shop/cache", "containers": []object{{
		"name": "cache", "resources": object{"cpus": 0.1, "mem": 32},
		"exec":      object{"command": object{"shell": "echo cached >index.html; exec httpd -f -p $ENDPOINT_HTTP"}},
		"endpoints": []object{{"name": "http", "hostPort": 0, "labels": object{"VIP_0": "/cache:80"}}}}}}, 201)

	const report = `cache=$(wget -qO- cache.marathon.l4lb.thisdcos.directory) &&
		wget -O- --post-data= "web-shop.marathon.mesos/rows/report:$cache:$TOKEN"`
	p.server.Must("POST", "/v1/jobs", object{"id": "shop.report", "run": object{"cmd": report, "cpus": 0.1, "mem": 32, "disk": 0,
		"secrets": object{"token": object{"source": "token"}}, "env": object{"TOKEN": object{"secret": "token"}}}}, 201)
	p.server.Must("POST", "/v1/jobs/shop.report/schedules", object{"id": "rarely", "cron": "0 3 29 2 *"}, 201)

	harness.Await(p, exportLimit, "the deployments have finished", func() (bool, string) {
		body := string(p.server.Must("GET", "/v2/deployments", nil).Body)
		return body == "[]", body
	})
	p.awaitRows("order", 0)
}

var shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")

// follow runs all commands in a section of the page, and returns their output. The replacements are pairs of a placeholder
// and its value.
func (p *exportProcedure) follow(heading string, replacements ...string) string {
	p.Helper()
	text, err := os.ReadFile("../../cmd/stadion/docs/kubernetes-export.md")
	if err != nil {
		p.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	section = strings.NewReplacer(append(replacements, "-n marathon", "-n "+p.oldNamespace)...).Replace(section)
	blocks := shellBlock.FindAllStringSubmatch(section, -1)
	if len(blocks) == 0 {
		p.Fatalf("the page has no commands under the heading %q", heading)
	}

	var output strings.Builder
	for _, block := range blocks {
		output.Write(p.runScript(block[1]))
	}
	return output.String()
}

func (p *exportProcedure) runScript(script string) []byte {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.Context(), exportLimit)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-eo", "pipefail", "-c", script)
	shell.WaitDelay = time.Second
	shell.Dir = p.dir
	shell.Env = append(os.Environ(), "STADION_URL="+p.server.URL, "KUBECONFIG=kubeconfig", "PATH="+p.dir+":"+os.Getenv("PATH"))

	out, err := shell.CombinedOutput()
	p.Logf("%s\n%s\n%s", time.Now().Format(time.TimeOnly), script, out)
	if err != nil {
		p.Fatalf("the commands failed: %v", err)
	}
	return out
}

func (p *exportProcedure) kubectl(args ...string) string {
	p.Helper()
	return kubectl(p.T, append([]string{"-n", exportNamespace}, args...)...)
}

func (p *exportProcedure) request(method, path string) (string, error) {
	return requestFrontEnd(p.frontEnd.Load().(string), method, path)
}

// awaitRows waits until at least count rows contain a string, and returns all rows.
func (p *exportProcedure) awaitRows(want string, count int) (rows string) {
	p.Helper()
	harness.Await(p, exportLimit, fmt.Sprintf("%d rows contain %q", count, want), func() (bool, string) {
		var err error
		rows, err = p.request("GET", "/rows")
		return err == nil && strings.Count(rows, want) >= count, fmt.Sprint(strings.Fields(rows), err)
	})
	return rows
}

// awaitNewRow waits until a further row contains a string.
func (p *exportProcedure) awaitNewRow(want string) {
	p.Helper()
	p.awaitRows(want, strings.Count(p.awaitRows(want, 0), want)+1)
}

// replaceGatewayBlock replaces the gateway's block in the Corefile, and checks the names that CoreDNS then serves.
func (p *exportProcedure) replaceGatewayBlock(corefile, block string) {
	old, err := os.ReadFile(corefile)
	if err != nil {
		p.Fatal(err)
	}
	writeFile(p.T, "", corefile, corefileBlock.ReplaceAllLiteralString(string(old), block))

	lookUp := func(query string) string {
		out, _ := exec.Command("busybox", strings.Fields("nslookup "+query+" "+nodeAddress)...).CombinedOutput()
		return string(out)
	}
	harness.Await(p, exportLimit, "CoreDNS serves the DNS rules", func() (bool, string) {
		out := lookUp("-type=a web-shop.marathon.mesos")
		return strings.Contains(out, "web-shop.production.svc.cluster.local"), out
	})

	address := p.kubectl("get", "service", "web-shop", "-o", "jsonpath={.spec.clusterIP}")
	for query, want := range map[string]string{
		"-type=a web.shop.marathon.slave.mesos":                         address,
		"-type=a web-shop.marathon.autoip.dcos.thisdcos.directory":      address,
		"-type=a web-shop.marathon.containerip.dcos.thisdcos.directory": address,
		"-type=a web.marathon.l4lb.thisdcos.directory":                  address,
		"-type=srv _web-shop._tcp.marathon.mesos":                       "80 web-shop.production.svc.cluster.local",
		"-type=srv _http._cache.shop._tcp.marathon.mesos":               "80 cache-shop.production.svc.cluster.local",
		"-type=a web-shop.marathon.l4lb.thisdcos.directory":             "NXDOMAIN",
	} {
		if out := lookUp(query); !strings.Contains(out, want) {
			p.Errorf("nslookup %s printed %s, want %s", query, out, want)
		}
	}
}
