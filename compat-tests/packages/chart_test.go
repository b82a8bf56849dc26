package packages

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

const (
	chart = "../../cmd/stadion/packaging/chart"
	// allOptions turns on every optional object of the chart.
	allOptions = "usersSecret=users,tlsSecret=tls,mountedSecrets={a,b},gateway.mountedSecrets={c},serviceMonitor.enabled=true," +
		"backup.enabled=true,backup.upload.image=busybox,backup.upload.args={/backup/stadion.tar.gz.age}," +
		"networkPolicy.enabled=true,gateway.ingress.enabled=true," +
		"api.ingress.enabled=true,api.ingress.hosts={api.example},gateway.httpRoute.enabled=true,gateway.httpRoute.parentRefs[0].name=g," +
		"api.httpRoute.enabled=true,api.httpRoute.hosts={api.example},api.httpRoute.parentRefs[0].name=g"
)

// render returns the output of "helm template" with the given values, which have the syntax of --set.
func render(t *testing.T, values string, args ...string) (string, error) {
	t.Helper()
	harness.RequireProgram(t, "helm")
	args = append([]string{"template", "stadion", chart, "-n", "stadion", "--set", values}, args...)
	out, err := exec.Command("helm", args...).CombinedOutput()
	return string(out), err
}

func mustRender(t *testing.T, values string, args ...string) string {
	t.Helper()
	out, err := render(t, values, args...)
	if err != nil {
		t.Fatalf("helm template --set %s: %v\n%s", values, err, out)
	}
	return out
}

func TestChartPassesLint(t *testing.T) {
	harness.RequireProgram(t, "helm")
	if out, err := exec.Command("helm", "lint", "--strict", chart, "--set", allOptions).CombinedOutput(); err != nil {
		t.Errorf("helm lint: %v\n%s", err, out)
	}
}

// Argo CD renders a chart for every comparison, and would never be in sync with random values.
func TestChartIsRepeatableAndRendersNoSecret(t *testing.T) {
	first := mustRender(t, allOptions)
	if second := mustRender(t, allOptions); first != second {
		t.Errorf("two renderings differ:\n%s\n%s", first, second)
	}
	if strings.Contains(first, "\nkind: Secret\n") {
		t.Errorf("the chart renders a Secret:\n%s", first)
	}
}

func TestChartValuesSelectObjects(t *testing.T) {
	kindLine := regexp.MustCompile(`(?m)^kind: (\w+)$`)
	for values, want := range map[string]map[string]int{
		"replicas=3": {"StatefulSet": 1, "Deployment": 1, "Service": 4, "Namespace": 2, "Ingress": 0, "CronJob": 0, "NetworkPolicy": 0},
		allOptions: {"Ingress": 2, "HTTPRoute": 2, "CronJob": 1, "ServiceMonitor": 1, "PodMonitor": 1,
			"PrometheusRule": 1, "NetworkPolicy": 4},

		"replicas=0,gateway.flags.marathon=http://a:8080":             {"StatefulSet": 0, "Deployment": 1, "Service": 1, "Role": 2},
		"replicas=0,gateway.enabled=false,apps.createNamespace=false": {"Deployment": 0, "Service": 0, "Namespace": 1, "ClusterRole": 1},
	} {
		got := map[string]int{}
		for _, match := range kindLine.FindAllStringSubmatch(mustRender(t, values), -1) {
			got[match[1]]++
		}
		for kind, count := range want {
			if got[kind] != count {
				t.Errorf("with %s, the chart has %d objects of the kind %s, want %d", values, got[kind], kind, count)
			}
		}
	}
}

func TestChartPassesFlagsUnchanged(t *testing.T) {
	out := mustRender(t, "apps.podSecurity=restricted,gateway.flags.domain=example.com,gateway.flags.group=$(API_USER)", "--set-json",
		`flags={"task_launch_timeout": 604800000, "checkpoint": false, "logging_level": "WARN", "placement_strategy": "",
			"env_vars_prefix": "a$$b$(POD_NAME)",
			"enable_features": ["vips", "secrets"], "mesos_user": "a: \"b\""}`)
	for _, want := range []string{
		`MARATHON_TASK_LAUNCH_TIMEOUT, value: "604800000"`,
		`MARATHON_CHECKPOINT, value: "false"`,
		`MARATHON_ENABLE_FEATURES, value: "vips,secrets"`,
		`MARATHON_MESOS_USER, value: "a: \"b\""`,
		`MARATHON_KUBERNETES_RESTRICTED, value: "true"`,
		`"--domain=example.com"`,
		// Kubernetes expands $(NAME), and turns $$ into $.
		`MARATHON_ENV_VARS_PREFIX, value: "a$$$$b$$(POD_NAME)"`,
		`"--group=$$(API_USER)"`,
		`MARATHON_HOSTNAME, value: "$(POD_NAME).`,
	} {
		if !strings.Contains(out, want) {
			t.Errorf("the chart lacks %s", want)
		}
	}
}

func TestChartPassesTimeoutsToHTTPRoutes(t *testing.T) {
	if out := mustRender(t, allOptions); strings.Contains(out, " timeouts:") {
		t.Error("the chart sets timeouts by default, although not every Gateway supports them")
	}

	out := mustRender(t, allOptions+",api.httpRoute.timeouts.request=0s,gateway.httpRoute.timeouts.backendRequest=1h")
	for _, want := range []string{`timeouts: {"request":"0s"}`, `timeouts: {"backendRequest":"1h"}`} {
		if !strings.Contains(out, want) {
			t.Errorf("the chart lacks %s", want)
		}
	}
}

func TestChartRejectsWrongValues(t *testing.T) {
	for values, want := range map[string]string{
		"replica=1":                      "replica",
		"image=stadion:1":                "--reset-then-reuse-values",
		"replicas=2":                     "replicas",
		"gateway.ingres.enabled=true":    "ingres",
		"storage.size=big":               "size",
		"apps.podSecurity=strict":        "podSecurity",
		"apps.namespace=stadion":         "apps.namespace must differ",
		"flags.task_exe=true":            "flags.task_exe is not a flag",
		"flags.task_exec=yes":            "expected a boolean",
		"flags.backup_interval=often":    "expected a duration",
		"flags.backup_interval=30":       "expected a duration with a unit",
		"gateway.flags.dns_ttl=30":       "expected a duration with a unit",
		"flags.backup_retention=-1":      "expected a whole number",
		"flags.kubernetes_namespace=a":   "use the value apps.namespace",
		"flags.https_port=443":           "flags.https_port cannot be set",
		"gateway.flags.master=a":         "gateway.flags.master is not a flag",
		"gateway.flags.admin=:1":         "gateway.flags.admin cannot be set",
		"replicas=0":                     "set gateway.flags.marathon",
		"gateway.servicePorts={9090}":    "the gateway itself uses",
		"gateway.servicePorts={80}":      "from 1024 to 65535",
		"backup.enabled=true":            "backup.upload must be a container",
		"api.ingress.enabled=true":       "api.ingress.hosts must name",
		"gateway.httpRoute.enabled=true": "gateway.httpRoute.parentRefs must name",

		"flags.kubernetes_binding=fast":       "expected one of scheduler, direct",
		"flags.kubernetes_limits={cpu,mem}":   "expected a list of cpu, disk",
		"flags.enable_features=vipssecrets":   "expected a list of vips",
		"flags.secrets_provider=vaults":       "expected one of stadion",
		"flags.logging_level=verbose":         "expected one of off",
		"gateway.flags.logging_level=verbose": "expected one of off",

		"gateway.enabled=false,gateway.ingress.enabled=true":           "requires gateway.enabled",
		"replicas=0,gateway.enabled=false,serviceMonitor.enabled=true": "requires servers",
	} {
		if out, err := render(t, values); err == nil || !strings.Contains(out, want) {
			t.Errorf("helm template --set %s returned %v and %.300q, want an error with %q", values, err, out, want)
		}
	}
}

// An uploader from version 0.1.0 could report success without a backup, or upload backups whose key nobody has saved.
func TestChartRejectsUploadersOfThePlainBackup(t *testing.T) {
	for _, script := range []string{
		"upload /backup/stadion.tar.gz",
		"cd /backup; cat stadion.tar.gz | upload",
		"upload --include *.tar.gz /backup",
		"/scripts/upload.sh",
		"cd /backup; age -R key <stadion.tar.gz >/backup/stadion.tar.gz.age",
	} {
		out, err := render(t, "backup.enabled=true,backup.upload.image=a,backup.upload.args={"+script+"}")
		if err == nil || !strings.Contains(out, "must name /backup/stadion.tar.gz.age") {
			t.Errorf("the uploader %q gives %v: %.200s, want a rejection", script, err, out)
		}
	}
}

func TestChartEncryptsBackupsWithAKeyThatTheUploaderLacks(t *testing.T) {
	out := mustRender(t, "backup.enabled=true,backup.upload.image=a,backup.upload.args={/backup/stadion.tar.gz.age}",
		"--show-only", "templates/backup.yaml")

	backup, rest, _ := strings.Cut(out, " containers:")
	uploader, volumes, _ := strings.Cut(rest, " volumes:")
	if !strings.Contains(backup, "[backup, /backup/stadion.tar.gz.age,") ||
		!strings.Contains(backup, "{name: key, mountPath: /etc/stadion,") {
		t.Errorf("the CronJob does not encrypt the backup:\n%s", backup)
	}
	if !strings.Contains(volumes, "{key: backup.key, path: backup.key}") || strings.Contains(uploader, `"key"`) {
		t.Errorf("want a volume with the key, which the uploader does not mount:\n%s", rest)
	}
}

// The servers rely on --published, so it must list exactly the ports of each gateway's Service.
func TestChartPublishesTheGatewaysPorts(t *testing.T) {
	const published = `--published=host=stadion-gateway.stadion.svc,http=80`
	for values, wanted := range map[string][]string{
		"gateway.https=null,gateway.internal=null,gateway.servicePorts=null": {published + `"`, "--service_ports=false"},
		"gateway.ingress.enabled=true,gateway.ingress.tls[0].secretName=a":   {published + `,https=443"`, `"--https="`},
		"gateway.https.enabled=true,gateway.https.tlsSecrets={a}": {
			published + `,https=443"`, `"port":443`, "--ssl_certs=/secrets/a/tls.crt", "mountPath: /secrets/a"},
		"gateway.servicePorts={10000-10002,10053/udp},networkPolicy.enabled=true": {
			published + `,tcp=10000-10002,udp=10053"`, `"port":10001`, "{port: 10053, protocol: UDP}", "--service_ports=true"},
		"gateway.internal.enabled=true,gateway.internal.servicePorts={10000}": {
			published + `"`, "--group=internal", `host=stadion-internal-gateway.stadion.svc,http=80,tcp=10000"`},
	} {
		out := mustRender(t, values)
		for _, want := range wanted {
			if !strings.Contains(out, want) {
				t.Errorf("with %s, the chart lacks %s", values, want)
			}
		}
	}

	out := mustRender(t, "gateway.internal.enabled=true,gateway.service.type=LoadBalancer")
	if n := strings.Count(out, "type: LoadBalancer"); n != 1 {
		t.Errorf("the chart has %d load balancers, want none for the internal gateway", n)
	}
}

func TestChartOmitsKillDelayOnlyBehindItsGateway(t *testing.T) {
	for values, want := range map[string]bool{
		"gateway.enabled=true":    true,
		"gateway.enabled=false":   false,
		"flags.master=mesos:5050": false,
		"flags.kill_delay=6s":     false,
	} {
		if got := strings.Contains(mustRender(t, values), `MARATHON_KILL_DELAY, value: "0"`); got != want {
			t.Errorf("with %s, the chart turns the kill delay off: %t, want %t", values, got, want)
		}
	}
}

func TestChartPassesUsualValues(t *testing.T) {
	for values, want := range map[string]string{
		"image.repository=mirror:5000/a":    `image: "mirror:5000/a:latest"`,
		"image.tag=1.2.3":                   `MARATHON_KUBERNETES_IMAGE, value: "stadion:1.2.3"`,
		"podLabels.team=a":                  "team: a",
		"serviceAccount.annotations.role=a": `annotations: {"role":"a"}`,
		"gateway.service.type=NodePort":     "externalTrafficPolicy: Local",

		"api.service.type=LoadBalancer,api.service.loadBalancerClass=a": "loadBalancerClass: a",
	} {
		if !strings.Contains(mustRender(t, values), want) {
			t.Errorf("with %s, the chart lacks %s", values, want)
		}
	}
}

// "helm upgrade --reuse-values" replaces values.yaml with that of the installed chart. The templates must therefore supply the default
// of each newer value themselves.
func TestChartNeedsNoNewValues(t *testing.T) {
	harness.RequireProgram(t, "helm")
	upgraded := t.TempDir()
	harness.Run(t, "", "cp", "-R", chart+"/.", upgraded)
	harness.Run(t, "", "cp", "testdata/first-values.yaml", upgraded+"/values.yaml")

	got := harness.Run(t, "", "helm", "template", "stadion", upgraded, "-n", "stadion", "--set", allOptions)
	if want := strings.TrimSpace(mustRender(t, allOptions)); got != want {
		t.Errorf("with the values of the first chart, the chart renders\n%s\nwant\n%s", got, want)
	}
}
