package kubernetes

import (
	"cmp"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

// namespacePolicies adds the policies of a company's cluster to one namespace.
type namespacePolicies struct {
	*testing.T
	namespace string
}

func (p *namespacePolicies) kubectl(args ...string) string {
	p.Helper()
	return kubectl(p.T, append([]string{"-n", p.namespace}, args...)...)
}

func (p *namespacePolicies) create(version, kind, name string, fields object) {
	p.Helper()
	maps.Copy(fields, object{"apiVersion": version, "kind": kind, "metadata": object{"name": name}})
	p.kubectl("create", "--validate=false", "-f", writeJSON(p.T, p.TempDir(), "object.json", fields))
}

// await waits until the output of kubectl contains a string.
func (p *namespacePolicies) await(want string, args ...string) {
	p.Helper()
	harness.Await(p, quietLimit, fmt.Sprintf("kubectl %s prints %q", args, want), func() (bool, string) {
		out, _ := exec.Command("kubectl", append([]string{"-n", p.namespace}, args...)...).CombinedOutput()
		return strings.Contains(string(out), want), string(out)
	})
}

func (p *namespacePolicies) enforce(level string) {
	p.kubectl("label", "namespace", p.namespace, "pod-security.kubernetes.io/enforce="+level, "--overwrite")
}

func (p *namespacePolicies) limit(hard string) {
	p.kubectl("create", "quota", "limits", "--hard", hard)
	p.await("used", "get", "quota", "limits", "-o", "jsonpath={.status}")
}

// webhook describes an admission webhook. By default, it applies to the creation of pods and is required.
type webhook struct {
	resources  []string
	operation  string
	isOptional bool
	delay      time.Duration
	isBroken   bool
	rejection  string
	patch      func(pod string) []object // receives the request as JSON
}

// register installs a webhook, and waits until the API server calls it.
func (p *namespacePolicies) register(w webhook) {
	const loaded = "the webhook is loaded"
	server := httptest.NewTLSServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		var review struct {
			Request struct {
				UID, Name string
				Kind      struct{ Kind string }
			}
		}
		_ = json.Unmarshal(body, &review) // The API server rejects a response without the UID.
		response := object{"uid": review.Request.UID, "allowed": w.rejection == "", "status": object{"message": w.rejection}}
		switch {
		case review.Request.Name == "probe":
			response["allowed"] = false
			response["status"] = object{"message": loaded}
		case review.Request.Kind.Kind == "Role": // The webhook receives Roles only for the probe.
		case w.isBroken:
			out.WriteHeader(http.StatusInternalServerError)
			return
		case w.patch != nil:
			response["patchType"] = "JSONPatch"
			response["patch"], _ = json.Marshal(w.patch(string(body)))
		default:
			select {
			case <-time.After(w.delay):
			case <-r.Context().Done():
			}
		}
		out.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(out).Encode(object{"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response})
	}))
	p.Cleanup(server.Close)
	if w.resources == nil {
		w.resources = []string{"pods"}
	}
	policy := "Fail"
	if w.isOptional {
		policy = "Ignore"
	}
	rule := func(operation string, resources ...string) object {
		return object{"apiGroups": []string{"*"}, "apiVersions": []string{"*"}, "operations": []string{operation}, "resources": resources}
	}
	p.create("admissionregistration.k8s.io/v1", "MutatingWebhookConfiguration", p.namespace, object{"webhooks": []object{{
		"name": "hook.example.com", "admissionReviewVersions": []string{"v1"}, "sideEffects": "None", "failurePolicy": policy,
		"namespaceSelector": object{"matchLabels": object{"kubernetes.io/metadata.name": p.namespace}},
		"rules":             []object{rule(cmp.Or(w.operation, "CREATE"), w.resources...), rule("CREATE", "roles")},
		"clientConfig": object{"url": server.URL,
			"caBundle": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})}}}})
	p.Cleanup(p.removeWebhook)
	p.await(loaded, "create", "role", "probe", "--verb=get", "--resource=pods", "--dry-run=server")
}

func (p *namespacePolicies) removeWebhook() {
	p.kubectl("delete", "mutatingwebhookconfiguration", p.namespace, "--ignore-not-found")
}

// inject sets a field of every new pod.
func (p *namespacePolicies) inject(path string, value any) {
	p.register(webhook{patch: func(string) []object { return []object{{"op": "add", "path": path, "value": value}} }})
}

// sidecar returns a container that exits when the file /tmp/crash appears.
func sidecar(fields object) object {
	maps.Copy(fields, object{"name": "proxy", "image": "busybox", "imagePullPolicy": "IfNotPresent",
		"command":   []string{"sh", "-c", "trap exit TERM; until [ -f /tmp/crash ]; do sleep 1; done; exit 1"},
		"resources": object{"requests": object{"cpu": "10m", "memory": "8Mi"}}})
	return fields
}

// injectNativeSidecar adds a sidecar that the kubelet restarts, and that lets a Job finish.
func (p *namespacePolicies) injectNativeSidecar() {
	container := sidecar(object{"restartPolicy": "Always"})
	p.register(webhook{patch: func(pod string) []object {
		if strings.Contains(pod, `"initContainers":`) {
			return []object{{"op": "add", "path": "/spec/initContainers/0", "value": container}}
		}
		return []object{{"op": "add", "path": "/spec/initContainers", "value": []object{container}}}
	}})
}
