package translate

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/marathonapi/auth"
	"stadion/offers/kubernetes/spectest"
)

const (
	onHost   = spectest.Host
	onBridge = spectest.Bridge
)

// parametersOf returns the Docker parameters in a cell of a table, which has the form "KEY VALUE|KEY VALUE".
func parametersOf(cell string) (parameters []core.Parameter) {
	for pair := range strings.SplitSeq(cell, "|") {
		key, value, _ := strings.Cut(pair, " ")
		parameters = append(parameters, core.Parameter{Key: key, Value: value})
	}
	return parameters
}

// mustBuildPod returns the pod of a definition that Kubernetes supports.
func mustBuildPod(t *testing.T, c *Options, spec core.RunSpec) *corev1.Pod {
	t.Helper()
	pod, err := c.BuildPod("fw", "node1", launch(t, c, spec))
	if err != nil {
		t.Fatalf("buildPod() failed: %v", err)
	}
	return pod
}

// compactSpec returns the JSON of a pod's spec without quotes.
func compactSpec(t *testing.T, pod *corev1.Pod) string {
	t.Helper()
	data, err := json.Marshal(pod.Spec)
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(string(data), `"`, "")
}

// checkSpec checks that a pod's compact spec contains each word of want, and none of the words that start with "!".
func checkSpec(t *testing.T, pod *corev1.Pod, want string) {
	t.Helper()
	got := compactSpec(t, pod)
	for part := range strings.FieldsSeq(want) {
		if part, isAbsent := strings.CutPrefix(part, "!"); strings.Contains(got, part) == isAbsent {
			t.Errorf("the pod contains %s: %t, want %t\n%s", part, isAbsent, !isAbsent, got)
		}
	}
}

var translatedParameters = []struct {
	network                   spectest.Network
	parameters, want, warning string
}{
	{onBridge, "net host", "hostNetwork:true name:port0,hostPort:21000,containerPort:21000 !containerPort:80 !sysctls", ""},
	{onBridge, "user 1234", "{name:net.ipv4.ip_unprivileged_port_start,value:0}", ""},
	{onBridge, "--Network  HOST ", "hostNetwork:true", ""},
	{onBridge, "net=host", "hostNetwork:true", ""},
	{onHost, "net weave", "!hostNetwork !hostPort", "pod network instead of weave"},
	{onHost, "net bridge|p 8080:80", "!hostNetwork ports:[{name:port0,hostPort:8080,containerPort:80,protocol:TCP}]", ""},
	{onBridge, "publish 127.0.0.1:53-54:63-64/UDP", "{hostPort:54,containerPort:64,protocol:UDP,hostIP:127.0.0.1}", ""},
	{onBridge, "publish 90", "{containerPort:90,protocol:TCP}", "without a host port"},
	{onHost, "publish 90:90", "!hostPort:90", "publish: ignored"},
	{onBridge, "init true|pid host|ipc Host|shm-size 1g", "hostPID:true hostIPC:true !shareProcessNamespace !/dev/shm", ""},
	{onBridge, "pid  host", "hostPID:true", ""},
	{onBridge, "hostname Carts_1.weave.local", "hostname:carts-1,", "carts-1 instead of Carts_1.weave.local"},
	{onHost, "h web|uts host", "!hostname:", "hostname: ignored"},
	{onBridge, "env=A b=c|e B=", "{name:A,value:b=c} {name:B}", ""},
	{onBridge, "entrypoint /a|entrypoint /b", "command:[/b],args:[-c,x]", ""},
	{onBridge, "m 64M|cpus 0.5", "limits:{cpu:500m,memory:64Mi},requests:{cpu:500m,memory:64Mi}", ""},
	{onBridge, "cpu-quota 100000|cpu-period 50000|memory 0", "limits:{cpu:2},requests:{cpu:1,", ""},
	{onBridge, "shm-size 1m|shm-size 2m", "sizeLimit:2Mi !sizeLimit:1Mi", ""},
	{onBridge, "user nobody:nogroup", "runAsUser:65534,runAsGroup:65534", ""},
	{onBridge, "u www-data", "runAsUser:33,runAsGroup:33", "assumed to have the IDs 33:33"},
	{onBridge, "user web", "runAsUser:1001 !runAsGroup", ""},
	{onBridge, "group-add video", "supplementalGroups:[44]", "assumed to be the group 44"},
	{onBridge, "add-host DB=[::1]|dns-opt ndots:2|dns-search a.org.",
		"{ip:::1,hostnames:[db]} {name:ndots,value:2} [a.org]", ""},
	{onBridge, "dns 1.1.1.1|dns 1.1.1.2|dns 1.1.1.3|dns 1.1.1.4", "1.1.1.3] dnsPolicy:None", "first three"},
	{onBridge, "security-opt no-new-privileges=0", "allowPrivilegeEscalation:true", ""},
	{onBridge, "security-opt label:disable", "type:spc_t", ""},
	{onBridge, "security-opt Seccomp=unconfined", "type:Unconfined", ""},
	{onBridge, "cap-add cap_net_admin", "add:[NET_ADMIN]", ""},
	{onBridge, "sysctl net.core.somaxconn=9", "value:9", "allowedUnsafeSysctls"},
	{onBridge, "v /a:/b:ro,rslave", "hostPath:{path:/a} readOnly:true,mountPath:/b,mountPropagation:HostToContainer", ""},
	{onBridge, "volume Bank.DB:/b", "claimName:bank-db-", "the volume Bank.DB refers to the PersistentVolumeClaim bank-db-"},
	{onBridge, "mount type=bind,src=/a,dst=/b,readonly", "hostPath:{path:/a} readOnly:true,mountPath:/b", ""},
	{onBridge, "mount type=tmpfs,target=/b,tmpfs-size=1m", "sizeLimit:1Mi", ""},
	{onBridge, "tmpfs /b:noexec", "mountPath:/b", "without the option noexec"},
	{onBridge, "device /dev/fuse:rwm|privileged ", "hostPath:{path:/dev/fuse} privileged:true", ""},
	{onBridge, "runtime runsc|pull always|stop-signal SIGTERM|P false", "runtimeClassName:runsc imagePullPolicy:Always", ""},
	{onBridge, "name a", "", "name: ignored; the pod is named after the app"},
	{onBridge, "ulimit nofile=1|ulimit nproc=1", "", "ulimit: ignored"},
}

// K-34: parameters are translated in every spelling, and each change of behavior produces a warning.
func TestTranslatedParameters(t *testing.T) {
	for _, c := range translatedParameters {
		t.Run(c.parameters, func(t *testing.T) {
			spec := spectest.DockerApp(t, c.network, parametersOf(c.parameters)...)
			checkSpec(t, mustBuildPod(t, testConfig(), spec), c.want)
			got := testConfig().Warnings(spec).Strings()
			if len(got) != min(len(c.warning), 1) || !strings.Contains(strings.Join(got, ""), c.warning) {
				t.Errorf("Warnings() = %q, want %q", got, c.warning)
			}
		})
	}
}

// K-34: a parameter whose effect would be lost is rejected with a remedy.
func TestRejectedParameters(t *testing.T) {
	for parameters, want := range map[string]string{
		"net none": "NetworkPolicy", "net container:a": "define a pod", "net host|net a": "cannot be combined",
		"net name=a,alias=b": "only the name", "pid container:a": "define a pod", "ipc none": "use host", "uts host": "$HOST",
		"publish $PORT0:80": "HOST_PORT", "publish 1-9:80": "one host port", "publish 1-101:1-101|p 200:200": "at most 100",
		"publish 81:1|publish 81:2": "two container ports", "P true": "portMappings", "link a:b": "DNS name",
		"env A": "NAME=VALUE", "env-file /a": "env or secrets", "user bob": "--kubernetes_users", "user 1:x": "group ID",
		"user -1": "--kubernetes_users", "stop-signal SIGINT": "STOPSIGNAL", "device /dev/fuse": "privileged",
		"volume /a:/b:shared": "privileged", "volume  /etc:/b": "absolute path or", "volume a": "must be absolute",
		"mount type=tmpfs,type =bind,src=/,dst=/a": "remove type", "security-opt seccomp=/a.json": "install the profile",
		"privileged 1|security-opt no-new-privileges": "remove one", "cpus NaN": "number of CPUs", "memory much": "512m",
		"tty maybe": "true or false", "net host|sysctl net.a=1": "on the nodes", "flavor mint": "not an option",
	} {
		got := testConfig().Unsupported(spectest.DockerApp(t, onBridge, parametersOf(parameters)...)).Strings()
		if len(got) != 1 || !strings.HasPrefix(got[0], parametersField+": ") || !strings.Contains(got[0], want) {
			t.Errorf("Unsupported(%s) = %q, want one problem that mentions %q", parameters, got, want)
		}
	}
}

// K-34: no spelling of a parameter gives a pod access to its node without the permission that the native field needs.
func TestParametersWithHostAccessNeedPermission(t *testing.T) {
	hostAccess := strings.Fields("hostPID:true hostIPC:true hostPath: privileged:true add:[ Unconfined spc_t runtimeClassName")
	checked := 0
	for _, c := range translatedParameters {
		spec := spectest.DockerApp(t, c.network, parametersOf(c.parameters)...)
		pod := compactSpec(t, mustBuildPod(t, testConfig(), spec))
		if !slices.ContainsFunc(hostAccess, func(s string) bool { return strings.Contains(pod, s) }) {
			continue
		}
		if checked++; len(new(auth.Rules).PrivilegedSpecFields(spec)) == 0 {
			t.Errorf("PrivilegedSpecFields(%s) is empty, want the parameter", c.parameters)
		}
	}
	if checked == 0 {
		t.Error("no case gives access to the node")
	}
}

// K-36: secret sources in the forms of DC/OS refer to Kubernetes Secrets.
func TestSecretSources(t *testing.T) {
	for source, want := range map[string]string{"db/password": "name:db,key:password", "token": "name:token,key:token",
		"/shop/db": "name:shop.db,key:db", "shop/web/TLS_key.pem": "name:shop.web.tls-key-pem,key:TLS_key.pem",
		"/shop/db@user": "name:shop.db,key:user", "kubernetes:shop.db/a": "name:shop.db,key:a",
		"My_App/key": "name:my-app.key,key:key"} {
		checkSpec(t, mustBuildPod(t, testConfig(), spectest.Parse(t, []byte(`{"cmd":"x","networks":[{"mode":"host"}],
			"env":{"A":{"secret":"a"}},"secrets":{"a":{"source":"`+source+`"}}}`))), "secretKeyRef:{"+want+"}")
	}
}

// TestManualListsParameters checks the table of parameters in the manual. With -update, it rewrites the table.
func TestManualListsParameters(t *testing.T) {
	const page, header = "../../../cmd/stadion/docs/reference-kubernetes.md", "| Parameter | On Kubernetes |\n|---|---|\n"
	var want strings.Builder
	for _, rule := range parameterRules {
		result := rule.result
		if rule.consequence != "" {
			result = "Dropped with a warning: " + rule.consequence + "."
		} else if rule.remedy != "" {
			result = "**Rejected:** " + rule.remedy + "."
		}
		fmt.Fprintf(&want, "| `%s` | %s |\n", strings.NewReplacer(" ", "`, `", ",", "`/`").Replace(rule.names), result)
	}
	data, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(data), header)
	got, after, _ := strings.Cut(rest, "\n\n")
	if *spectest.Update {
		if err := os.WriteFile(page, []byte(before+header+want.String()+"\n"+after), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if got+"\n" != want.String() {
		t.Errorf("the table in %s differs from parameterRules; run the test with -update", page)
	}
}

// The manual lists the aliases of parameterRules, whereas package discovery resolves them.
func TestDocumentedAliasesAreRecognized(t *testing.T) {
	for _, rule := range parameterRules {
		for names := range strings.FieldsSeq(rule.names) {
			aliases := strings.Split(names, ",")
			for _, alias := range aliases {
				if got := discovery.ParseParameter(core.Parameter{Key: alias}).Key; got != aliases[0] {
					t.Errorf("%s is parsed as the option %s, want %s", alias, got, aliases[0])
				}
			}
		}
	}
}
