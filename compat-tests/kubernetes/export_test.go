package kubernetes

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// K-23, K-43, K-44: the API server accepts the exported manifests unchanged, and the workloads in them run. An app with
// hostname UNIQUE can roll on the only node. A restricted route gets no Ingress, and an app without a manifest makes the
// command fail.
func TestExport(t *testing.T) {
	s := dev(t, "--default_engine", "mesos", "--env_vars_prefix", "MY_")
	s.Must("PUT", "/v2/groups", object{"id": "/shop", "apps": []any{
		object{"id": "/shop/web", "cmd": "echo ok > index.html; exec httpd -f -p $MY_PORT0", "cpus": 0.01, "mem": 16,
			"instances": 1, "constraints": [][]string{{"hostname", "UNIQUE"}},
			"labels":       object{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "shop.example", "HAPROXY_0_PATH": "/web"},
			"healthChecks": []any{object{"protocol": "HTTP", "path": "/", "portIndex": 0, "intervalSeconds": 1}}},
		object{"id": "/shop/admin", "cmd": "sleep 1000", "instances": 0,
			"env":    object{"Logging:Level": "debug"},
			"labels": object{"HAPROXY_0_VHOST": "admin.example", "HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL": "10.0.0.0/8"}},
		object{"id": "/shop/umlaut", "cmd": "sleep 1000", "instances": 0, "env": object{"GRÖSSE": "1"}},
		object{"id": "/shop/custom", "cmd": "sleep 1000", "instances": 0, "executor": "/opt/executor"},
		object{"id": "/shop/db", "role": "shop", "cmd": "sleep 1000", "cpus": 0.01, "mem": 16, "instances": 0,
			"container": object{
				"type": "MESOS", "volumes": []any{object{"containerPath": "data", "mode": "RW",
					"persistent": object{"size": 1}}}}},
	}})
	manifests, err := exec.Command(harness.Binary(t), "export", "kubernetes", "--server", s.URL,
		"--ingress_classes", "external=nginx").Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok ||
		!strings.Contains(string(exit.Stderr), "/shop/custom /shop/umlaut") ||
		!strings.Contains(string(exit.Stderr), "routes of /shop/admin") {
		t.Fatalf("export returned %#v, want a failure that names /shop/custom and /shop/umlaut and warns about /shop/admin", err)
	}
	file := filepath.Join(t.TempDir(), "all.yaml")
	if err := os.WriteFile(file, manifests, 0o600); err != nil {
		t.Fatal(err)
	}
	kubectl := func(args ...string) string {
		t.Helper()
		out, err := exec.Command("kubectl", append([]string{"--namespace", "default"}, args...)...).CombinedOutput()
		if err != nil {
			t.Fatalf("kubectl %v: %v: %s", args, err, out)
		}
		return string(out)
	}
	t.Cleanup(func() { kubectl("delete", "--wait=false", "-f", file) })
	out := kubectl("apply", "-f", file)
	for _, made := range []string{"deployment.apps/shop-web", "service/web-shop", "statefulset.apps/shop-db"} {
		if !strings.Contains(out, made+" created") {
			t.Errorf("%s was not created: %s", made, out)
		}
	}
	routes := kubectl("get", "ingress", "-o", "jsonpath={..ingressClassName} {..host}{..path} {..service.name}")
	if want := "nginx shop.example/web web-shop"; routes != want {
		t.Errorf("the Ingresses have the routes %q, want %q", routes, want)
	}
	kubectl("rollout", "status", "deployment/shop-web", "--timeout=120s")
	kubectl("rollout", "restart", "deployment/shop-web")
	kubectl("rollout", "status", "deployment/shop-web", "--timeout=120s")
}

// Kustomize and the API server accept a directory with a namespace per group, even if it has a definition without a
// manifest. The values of secrets are written only on request.
func TestExportForKustomize(t *testing.T) {
	secrets := t.TempDir()
	writeFile(t, secrets, "token", "s3cret")
	s := dev(t, "--default_engine", "mesos", "--enable_features", "secrets", "--secrets_dir", secrets, "--secrets_provider", "file")
	for _, app := range []object{
		{"id": "/kustomized/web", "secrets": object{"token": object{"source": "token"}},
			"env": object{"TOKEN": object{"secret": "token"}, "DB": "db-kustomized:5432"}},
		{"id": "/kustomized/db", "role": "kustomized", "container": object{"type": "MESOS",
			"volumes": []object{{"containerPath": "data", "mode": "RW", "persistent": object{"size": 1}}}}},
		{"id": "/kube-system/intruder"},
		{"id": "/legacy/custom", "executor": "/opt/executor"},
	} {
		app["cmd"] = "sleep 1000"
		app["instances"] = 0
		s.Must("POST", "/v2/apps", app, 201)
	}
	kubectl(t, "create", "namespace", "kustomized-rest")
	t.Cleanup(func() {
		kubectl(t, "delete", "namespace", "kustomized", "kustomized-rest", "--wait=false", "--ignore-not-found")
	})
	dir := t.TempDir()
	exportAndApply := func(flags ...string) (token string) {
		t.Helper()
		out, _ := exec.Command(harness.Binary(t), append([]string{"export", "kubernetes", "--server", s.URL, "--output_dir", dir,
			"--namespace_per_group", "--kubernetes_namespace", "kustomized-rest"}, flags...)...).CombinedOutput()
		if !strings.Contains(string(out), "no manifest for [/legacy/custom]") {
			t.Fatalf("the export printed %q, want only /legacy/custom to be missing", out)
		}
		kubectl(t, "apply", "-k", dir)
		return kubectl(t, "-n", "kustomized", "get", "secrets", "-o", "go-template={{range .items}}{{range .data}}{{base64decode .}}{{end}}{{end}}")
	}
	if got := exportAndApply("--secrets_dir", secrets); got != "" {
		t.Errorf("without --secret_values, the Secret holds %q, want nothing", got)
	}
	if got := exportAndApply("--secrets_dir", secrets, "--secret_values"); got != "s3cret" {
		t.Errorf("with --secret_values, the Secret holds %q, want s3cret", got)
	}
	kubectl(t, "-n", "kustomized", "get", "deployment/kustomized-web", "service/web-kustomized")
	kubectl(t, "-n", "kustomized-rest", "get", "statefulset/kustomized-db", "deployment/kube-system-intruder")
	run(t, dir, "grep", "use db-kustomized.kustomized-rest.svc", "kustomized/kustomized-web.yaml")
}
