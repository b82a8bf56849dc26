package kubernetes

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

// simulatedLabel marks the nodes without a kubelet.
const simulatedLabel = "example.com/simulated"

// resource holds the fields of nodes and pods that the tests read.
type resource struct {
	Metadata struct {
		Name, DeletionTimestamp string
		Labels                  map[string]string
	}
	Spec   object
	Status struct {
		Phase      string
		Conditions []struct{ Type, Status, Reason string }
	}
}

func (r resource) node() string {
	name, _ := r.Spec["nodeName"].(string)
	return name
}

func (r resource) hasCondition(kind, status string) bool {
	for _, c := range r.Status.Conditions {
		if c.Type == kind && c.Status == status {
			return true
		}
	}
	return false
}

// simulation plays the kubelets of the nodes with simulatedLabel. Their pods become ready without running anything. The
// scheduler, the controllers and the autoscalers are real.
type simulation struct {
	t         *testing.T
	client    *http.Client
	namespace string
	addresses map[string]string // by node name; used only by the goroutine of the kubelets
}

// simulateKubelets serves the simulated nodes and the pods of a namespace until the test ends, and then deletes the nodes.
func simulateKubelets(t *testing.T, namespace string) *simulation {
	certificate, err := os.ReadFile(filepath.Join(os.Getenv("KUBERNETES_TESTS_DIR"), "cert.pem"))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(certificate)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}
	s := &simulation{t, &http.Client{Transport: transport, Timeout: time.Minute}, namespace, make(map[string]string)}

	var running sync.WaitGroup
	running.Go(func() { s.runKubelets(t.Context()) })
	t.Cleanup(func() {
		running.Wait()
		for _, n := range s.nodes() {
			s.patch("/api/v1/nodes/"+n.Metadata.Name, object{"metadata": object{"finalizers": nil}})
			s.call("DELETE", "/api/v1/nodes/"+n.Metadata.Name, "", nil)
		}
	})
	return s
}

// call sends a request to the API server, which is much cheaper than kubectl. It returns nil after a failure.
func (s *simulation) call(method, path, contentType string, body any) []byte {
	var data []byte
	if body != nil {
		data, _ = json.Marshal(body) // Plain values cannot fail.
	}
	request, err := http.NewRequest(method, "https://127.0.0.1:6443"+path, bytes.NewReader(data))
	if err != nil {
		return nil
	}
	request.Header.Set("Authorization", "Bearer admin")
	request.Header.Set("Content-Type", contentType)

	response, err := s.client.Do(request)
	if err != nil {
		return nil
	}
	defer response.Body.Close()
	data, err = io.ReadAll(response.Body)
	if err != nil || response.StatusCode >= 300 {
		s.t.Logf("%s %s: %s %.300s", method, path, response.Status, data)
		return nil
	}
	return data
}

func (s *simulation) patch(path string, body object) {
	s.call("PATCH", path, "application/merge-patch+json", body)
}

func (s *simulation) create(path string, body object) {
	s.t.Helper()
	if s.call("POST", path, "application/json", body) == nil {
		s.t.Fatalf("cannot create %v", body)
	}
}

func (s *simulation) list(path string) []resource {
	var list struct{ Items []resource }
	_ = json.Unmarshal(s.call("GET", path, "", nil), &list) // The callers try again.
	return list.Items
}

func (s *simulation) nodes() []resource {
	return s.list("/api/v1/nodes?labelSelector=" + simulatedLabel)
}

func (s *simulation) podsPath() string { return "/api/v1/namespaces/" + s.namespace + "/pods" }

// simulatedNode returns a node with 4 CPUs that has not reported yet.
func simulatedNode(name string, labels object) object {
	maps.Copy(labels, object{simulatedLabel: "true", "kubernetes.io/os": "linux"})
	size := object{"cpu": "4", "memory": "8Gi", "ephemeral-storage": "20Gi", "pods": "110"}
	return object{"apiVersion": "v1", "kind": "Node", "metadata": object{"name": name, "labels": labels},
		"status": object{"capacity": size, "allocatable": size}}
}

func (s *simulation) runKubelets(ctx context.Context) {
	for ctx.Err() == nil {
		var requests sync.WaitGroup
		for _, n := range s.nodes() {
			if s.addresses[n.Metadata.Name] == "" {
				s.addresses[n.Metadata.Name] = fmt.Sprint("127.0.1.", len(s.addresses)+1)
			}
			address := s.addresses[n.Metadata.Name]
			requests.Go(func() { s.reportNode(n, address) })
		}
		for _, p := range s.list(s.podsPath()) {
			if s.addresses[p.node()] != "" {
				requests.Go(func() { s.runPod(p) })
			}
		}
		requests.Wait()

		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
}

func (s *simulation) reportNode(n resource, address string) {
	name := n.Metadata.Name
	s.call("PATCH", "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/"+name+"?fieldManager=kubelet",
		"application/apply-patch+yaml", object{"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": object{"name": name},
			"spec": object{"renewTime": time.Now().UTC().Format("2006-01-02T15:04:05.000000Z")}})

	if n.Metadata.Labels["kubernetes.io/hostname"] != name {
		s.patch("/api/v1/nodes/"+name, object{"metadata": object{"labels": object{"kubernetes.io/hostname": name}}})
	}
	if !n.hasCondition("Ready", "True") {
		now := time.Now().UTC().Format(time.RFC3339)
		s.patch("/api/v1/nodes/"+name+"/status", object{"status": object{
			"addresses":  []object{{"type": "InternalIP", "address": address}},
			"conditions": []object{{"type": "Ready", "status": "True", "lastHeartbeatTime": now, "lastTransitionTime": now}}}})
	}
}

func (s *simulation) runPod(p resource) {
	path := s.podsPath() + "/" + p.Metadata.Name
	if p.Metadata.DeletionTimestamp != "" {
		s.call("DELETE", path+"?gracePeriodSeconds=0", "", nil)
		return
	}
	if p.hasCondition("Ready", "True") {
		return
	}

	now := time.Now().UTC().Format(time.RFC3339)
	var conditions []object
	for _, kind := range []string{"PodScheduled", "Initialized", "ContainersReady", "Ready"} {
		conditions = append(conditions, object{"type": kind, "status": "True", "lastTransitionTime": now})
	}
	container := object{"name": "app", "image": "busybox", "ready": true, "state": object{"running": object{"startedAt": now}}}
	status := object{"phase": "Running", "conditions": conditions, "containerStatuses": []object{container}}
	s.patch(path+"/status", object{"status": status})
}
