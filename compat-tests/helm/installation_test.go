package helm

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"stadion/compat-tests/harness"
	"stadion/marathonapi/client"
)

const (
	namespace     = "stadion"
	appsNamespace = "marathon"
	apiHost       = "stadion.stadion.svc.cluster.local"
	apiURL        = "https://" + apiHost + ":8443"

	backupInterval  = 5 * time.Second
	backupRetention = 3
	backupDir       = "/var/lib/stadion/backups" // on a server's volume
)

var serverNames = []string{"stadion-0", "stadion-1", "stadion-2"}

// webDefinition returns an app with two instances that respond with a word. They exit as soon as they get SIGTERM.
func webDefinition(word string) string {
	return fmt.Sprintf(`{"id": "/shop/web", "instances": 2, "cpus": 0.1, "mem": 32, "env": {"WORD": %q},
	"cmd": "echo $WORD >/tmp/index.html; trap exit TERM; httpd -f -p 8080 -h /tmp & wait",
	"labels": {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": %q},
	"networks": [{"mode": "container/bridge"}],
	"container": {"type": "DOCKER", "docker": {"image": "busybox"},
		"portMappings": [{"containerPort": 8080, "hostPort": 0, "labels": {"VIP_0": "/shop:80"}}]},
	"healthChecks": [{"protocol": "MESOS_HTTP", "path": "/", "intervalSeconds": 3, "timeoutSeconds": 10, "delaySeconds": 0}]}`,
		word, virtualHost)
}

// busyboxDefinition returns an app with one instance. The further fields must end with a comma.
func busyboxDefinition(id, command, fields string) string {
	return fmt.Sprintf(`{"id": %q, "cpus": 0.1, "mem": 32, "cmd": %q, "portDefinitions": [{"port": 0}], %s
		"container": {"type": "DOCKER", "docker": {"image": "busybox"}}}`, id, command, fields)
}

// idle is a command that runs until it gets SIGTERM.
const idle = "trap exit TERM; sleep 100000 & wait"

// sharedValues returns the arguments of Helm that all installations have. The pods of /own-dns get the gateway as their
// name server from a patch.
func (r *row) sharedValues() string {
	return "--values " + harness.NamedTempFile(r, "shared.yaml", fmt.Sprintf(`
flags: {task_exec: true, backup_interval: %s, backup_retention: %d}
gateway: {dnsClusterIP: %s}
apps:
  podSecurity: %s
  podPatches:
    /own-dns:
      spec:
        dnsPolicy: None
        dnsConfig: {nameservers: [%[3]s], searches: [marathon.svc.cluster.local, svc.cluster.local, cluster.local]}
`, backupInterval, backupRetention, gatewayDNSAddress, *podSecurity))
}

// helm runs Helm with arguments that are separated by spaces, followed by the paths of files with values.
func (r *row) helm(args string, values ...string) string {
	r.Helper()
	for _, contents := range values {
		args += " --values " + harness.NamedTempFile(r, "values.yaml", contents)
	}
	return r.run(exec.Command("helm", strings.Fields(args+" --namespace "+namespace)...), "")
}

// upgrade applies the shared values and the given ones, and waits until all pods have them.
func (r *row) upgrade(values ...string) {
	r.Helper()
	r.helm("upgrade stadion "+r.chart+" --reset-values "+r.sharedValues(), values...)
	r.awaitRollout()
}

func (r *row) awaitRollout() {
	r.Helper()
	r.kubectl(fmt.Sprint("rollout status statefulset/stadion deployment/stadion-gateway --timeout=", 2*timeout))
}

// removeServers uninstalls the chart and deletes its namespace, with the Secret and the volumes.
func (r *row) removeServers() {
	r.hasShop = false
	r.helm("uninstall stadion --ignore-not-found")
	r.kubectl("delete namespace " + namespace + " --ignore-not-found")
}

// removeEverything also deletes the apps.
func (r *row) removeEverything() {
	r.kubectl("delete namespace " + appsNamespace + " --ignore-not-found --wait=false")
	r.removeServers()
	r.kubectl("delete namespace " + appsNamespace + " stadion-waiting --ignore-not-found")
}

// prepareNamespace creates the namespace of the servers at the level restricted, and their volumes.
func (r *row) prepareNamespace() {
	r.apply("{apiVersion: v1, kind: Namespace, metadata: {name: stadion, labels: {pod-security.kubernetes.io/enforce: restricted}}}")
	r.createVolumes(len(serverNames))
}

// install installs the chart in a prepared namespace. It does not wait.
func (r *row) install(values ...string) {
	r.Helper()
	r.helm("install stadion "+r.chart+" "+r.sharedValues(), values...)
}

// awaitFreshInstallation waits until a new installation works, and checks that no container has restarted.
func (r *row) awaitFreshInstallation() {
	r.Helper()
	r.awaitHealthy()
	r.expectNoRestarts()
	r.installations++
}

func (r *row) expectNoRestarts() {
	r.Helper()
	for _, pod := range r.pods(namespace, "") {
		if n := countRestarts(pod); n > 0 {
			r.Errorf("%s has restarted %d times, want 0", pod.Name, n)
		}
	}
}

// needShop makes sure that a healthy installation with the shared values runs /shop/web. It replaces the installation if an earlier
// row has left it broken.
func (r *row) needShop() {
	r.Helper()
	if r.hasShop {
		return
	}

	r.removeEverything()
	r.prepareNamespace()
	r.install()
	r.awaitFreshInstallation()
	r.deployShop()
}

func (r *row) deployShop() {
	r.Helper()
	r.deploy(webDefinition("first"))
	r.hasShop = true
}

func (r *row) servers() []corev1.Pod {
	return r.pods(namespace, "app.kubernetes.io/component=server")
}

// checkReady returns an error unless a component has n pods, all of which are ready.
func (r *row) checkReady(component string, n int) error {
	pods := r.pods(namespace, "app.kubernetes.io/component="+component)
	for _, pod := range pods {
		if !isReady(pod) {
			return fmt.Errorf("%s is not ready", pod.Name)
		}
	}
	if len(pods) != n {
		return fmt.Errorf("there are %d pods of the component %s, want %d", len(pods), component, n)
	}
	return nil
}

// awaitHealthy waits until all pods of the chart are ready, logs in, and waits until "stadion cluster" reports no problem.
func (r *row) awaitHealthy() {
	r.Helper()
	r.await("the pods are ready", func() error { return errors.Join(r.checkReady("server", 3), r.checkReady("gateway", 2)) })
	r.logIn()
	r.awaitOutput("", "cluster")
}

func (r *row) secret(name string) map[string][]byte {
	r.Helper()
	var secret corev1.Secret
	harness.NoError(r, r.get("/api/v1/namespaces/"+namespace+"/secrets/"+name, &secret))
	return secret.Data
}

func (r *row) caFile() string { return filepath.Join(r.dir, "stadion-ca.crt") }

// logIn saves the password and the CAs of the current installation for later commands.
func (r *row) logIn() {
	r.Helper()
	var secrets corev1.SecretList
	harness.NoError(r, r.get("/api/v1/namespaces/"+namespace+"/secrets", &secrets))

	var authorities []byte
	for _, secret := range secrets.Items {
		authorities = append(authorities, secret.Data["ca.crt"]...)
	}
	harness.NoError(r, os.WriteFile(r.caFile(), authorities, 0o600))
	r.password = string(r.secret("stadion")["admin-password"])
}

// stadionCommand returns a command of the user admin, who reaches the servers through their Service.
func (r *row) stadionCommand(args ...string) *exec.Cmd {
	command := exec.Command(harness.Binary(r), args...)
	command.Env = append(os.Environ(), "STADION_URL="+apiURL, "STADION_USER=admin", "STADION_PASSWORD="+r.password,
		"SSL_CERT_FILE="+r.caFile(), "STADION_CONFIG="+filepath.Join(r.dir, "no-contexts.yaml"))
	return command
}

func (r *row) stadion(args ...string) string {
	r.Helper()
	return r.run(r.stadionCommand(args...), "")
}

// deploy releases definitions and waits for the result.
func (r *row) deploy(definitions string, flags ...string) string {
	r.Helper()
	return r.run(r.stadionCommand(append([]string{"deploy", "-", "--steady=2s", "--timeout=5m"}, flags...)...), definitions)
}

// submit is like deploy, but does not wait.
func (r *row) submit(definitions string) {
	r.Helper()
	r.run(r.stadionCommand("deploy", "-", "--wait=false"), definitions)
}

// deleteLater deletes apps, groups or jobs when the row ends, if the installation still works.
func (r *row) deleteLater(ids ...string) {
	r.Cleanup(func() {
		if !r.hasShop {
			return
		}
		output, err := try(r.stadionCommand(append([]string{"delete", "--yes", "--force"}, ids...)...), "")
		if err != nil && !strings.Contains(output, "There is no") {
			r.Logf("cannot delete %s: %s", ids, output)
			r.hasShop = false
		}
	})
}

// awaitOutput repeats a command until it succeeds with a phrase in its output.
func (r *row) awaitOutput(phrase string, args ...string) {
	r.Helper()
	r.await(fmt.Sprintf("stadion %s succeeds", strings.Join(args, " ")), func() error {
		output, err := try(r.stadionCommand(args...), "")
		r.checkAdvice("stadion "+args[0], output)
		if err == nil && !strings.Contains(output, phrase) {
			err = fmt.Errorf("the output lacks %q", phrase)
		}
		if err != nil {
			time.Sleep(4 * pollInterval) // Each command starts a process and makes a server check a password.
			return fmt.Errorf("%w:\n%s", err, output)
		}
		return nil
	})
}

// tryInPod runs a command of Stadion in a server's pod.
func (r *row) tryInPod(pod, args, input string) (string, error) {
	r.Helper()
	output, err := try(kubectlCommand("exec -i "+pod+" -c server -- stadion "+args), input)
	r.checkAdvice("stadion "+args, output)
	return output, err
}

func (r *row) runInPod(pod, args, input string) string {
	r.Helper()
	output, err := r.tryInPod(pod, args, input)
	if err != nil {
		r.Fatalf("in %s, stadion %s: %v\n%s", pod, args, err, output)
	}
	return output
}

// api returns a client of the user admin.
func (r *row) api() *client.Client {
	r.Helper()
	c, err := client.New([]string{apiURL}, client.Options{User: "admin", Password: r.password, CAFile: r.caFile()})
	harness.NoError(r, err)
	return c
}

// expectSameTasks returns a function that checks that no task and no pod of the apps has been started or stopped since this call.
func (r *row) expectSameTasks() (check func()) {
	r.Helper()
	list := func() []string {
		names := strings.Fields(r.stadion("task", "list", "--output=name"))
		for _, pod := range r.pods(appsNamespace, "") {
			if pod.Status.Phase == corev1.PodRunning && pod.DeletionTimestamp == nil {
				names = append(names, fmt.Sprint(pod.Name, "/", pod.UID, "/", countRestarts(pod)))
			}
		}
		slices.Sort(names)
		return names
	}

	before := list()
	if len(before) == 0 {
		r.Fatal("no task is running")
	}
	return func() {
		r.Helper()
		if after := list(); !slices.Equal(before, after) {
			r.Errorf("the tasks and pods are\n%s\nwant\n%s", after, before)
		}
	}
}

// misplacedAdvice matches commands that work only on a machine, and requests that the chart's roles do not allow.
var misplacedAdvice = regexp.MustCompile(`.*(\bsudo\b|\bsystemctl\b|\bjournalctl\b|is forbidden: User).*`)

// checkAdvice checks the part of rows 5 and 27 that applies to every message.
func (r *row) checkAdvice(source, messages string) {
	r.Helper()
	if line := misplacedAdvice.FindString(messages); line != "" {
		r.Errorf("%s reports a missing permission or gives advice for a machine: %s", source, line)
	}
}

// inspectLogs checks the logs of the chart's pods. After a failure, it prints them, and makes the next row install the chart again
// unless the installation is healthy.
func (r *row) inspectLogs() {
	const logs = "logs -l app.kubernetes.io/name=stadion --all-containers --prefix --ignore-errors --max-log-requests=20 --tail="
	output, _ := try(kubectlCommand(logs+"-1"), "") // A row can end without an installation.
	r.checkAdvice("a log", output)
	if !r.Failed() {
		return
	}

	for _, args := range []string{"get pods -A -o wide", "get events -A --field-selector type=Warning", logs + "30"} {
		output, _ := try(kubectlCommand(args), "")
		r.Logf("kubectl %s:\n%s", args, output)
	}
	if _, err := try(r.stadionCommand("cluster"), ""); err != nil || r.checkReady("server", 3) != nil {
		r.hasShop = false
	}
}
