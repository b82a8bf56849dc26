package translate

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"stadion/offers/kubernetes/spectest"
)

func restrictedConfig() *Options {
	c := testConfig()
	c.Restricted = true
	return c
}

// K-51: the variables and probes of a bridged app use its pod's address and its container ports.
func TestRestrictedPorts(t *testing.T) {
	pod := podOfSpec(t, restrictedConfig(), spectest.Parse(t, []byte(`{"cmd":"x","networks":[{"mode":"container/bridge"}],
		"container":{"type":"MESOS","portMappings":[{"containerPort":80,"hostPort":0},{"containerPort":81,"hostPort":31000}]},
		"healthChecks":[{"protocol":"TCP","port":31000}]}`)))
	c, env := pod.Spec.Containers[0], make(map[string]corev1.EnvVar)
	for _, v := range c.Env {
		env[v.Name] = v
	}
	if host := env["HOST"].ValueFrom; env["PORTS"].Value != "80,81" || host == nil || host.FieldRef.FieldPath != "status.podIP" {
		t.Errorf("PORTS = %q and HOST = %v, want 80,81 and the pod's IP address", env["PORTS"].Value, env["HOST"])
	}
	if got := c.ReadinessProbe.TCPSocket.Port.IntValue(); got != 81 {
		t.Errorf("port of the readiness probe = %d, want 81", got)
	}
}

// K-51: a definition that needs privileges is unsupported, and the reason names the setting.
func TestRestrictedRejectsPrivileges(t *testing.T) {
	parameter := func(key, value string) string {
		return `"container":{"type":"DOCKER","docker":{"image":"a",
			"parameters":[{"key":"` + key + `","value":"` + value + `"}]}}`
	}
	for fields, want := range map[string]string{
		`"user":"root"`: "the user root",
		`"container":{"type":"MESOS","volumes":[{"containerPath":"/a","hostPath":"/b","mode":"RO"}]}`: "the host path /b",
		`"container":{"type":"MESOS","linuxInfo":{"ipcInfo":{"mode":"SHARE_PARENT"}}}`:                "IPC namespace",
		parameter("privileged", "true"):                  "privileged mode",
		parameter("pid", "host"):                         "process or IPC namespace",
		parameter("publish", "8080:80"):                  "host port 8080 is not opened",
		parameter("cap-add", "SYS_ADMIN"):                "the capability SYS_ADMIN",
		parameter("security-opt", "seccomp=unconfined"):  "disabling seccomp",
		parameter("security-opt", "apparmor=unconfined"): "disabling AppArmor",
	} {
		spec := spectest.Parse(t, []byte(`{"cmd":"x","networks":[{"mode":"container/bridge"}],`+fields+`}`))
		got := restrictedConfig().Unsupported(spec).Strings()
		if !slices.ContainsFunc(got, func(problem string) bool { return strings.Contains(problem, want) }) {
			t.Errorf("Unsupported(%s) = %q, want a problem with %q", fields, got, want)
		}
	}
}
