package kubernetes

import (
	"bytes"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/rest"

	"stadion/core"
	"stadion/offers/kubernetes/spectest"
	"stadion/offers/kubernetes/translate"
)

// testbed is the real cluster that .ci/kubernetes starts for the tests.
type testbed struct {
	api *clientset
	ctx context.Context
	url string   // endpoint that pods poll; see told
	run sync.Map // names of the pods that get a success response
}

// realAPI returns a client for the real cluster, or skips the test if there is none.
func realAPI(t *testing.T) *clientset {
	t.Helper()
	if os.Getenv("KUBERNETES_TESTS") != "required" {
		t.Skip("needs a cluster: .ci/kubernetes go test -parallel 20 ./offers/kubernetes")
	}
	c := DefaultConfig()
	c.Kubeconfig = os.Getenv("KUBECONFIG")
	rest, err := c.restConfig()
	if err != nil {
		t.Fatal(err)
	}
	api, err := newClientset(rest)
	if err != nil {
		t.Fatal(err)
	}
	return api
}

// createDefaultAccount creates the service account of a new namespace, which rejects pods until the account exists.
func createDefaultAccount(t *testing.T, api *clientset, namespace string) {
	t.Helper()
	account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: "default"}}
	_, err := api.core.ServiceAccounts(namespace).Create(t.Context(), account, metav1.CreateOptions{})

	// The controller creates the same account, and may have been faster.
	if err != nil && !apierrors.IsAlreadyExists(err) {
		t.Fatal(err)
	}
}

func newTestbed(t *testing.T) *testbed {
	b := &testbed{api: realAPI(t), ctx: t.Context()}
	l, err := net.Listen("tcp", "10.89.0.1:0") // the node's address, reachable from pods
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, ok := b.run.Load(r.URL.Path[1:]); !ok {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	server.Listener.Close()
	server.Listener = l
	server.Start()
	t.Cleanup(server.Close)
	b.url = server.URL
	return b
}

// K-03: real pods behave as in the recordings. With -update, all recordings are rewritten, including the slow ones.
func TestRealPods(t *testing.T) {
	b := newTestbed(t)
	last := len(podLives) - 1 // deletes the node, so it runs alone
	t.Run("together", func(t *testing.T) {
		for _, l := range podLives[:last] {
			if l.slow && !*spectest.Update {
				continue
			}
			t.Run(l.name, func(t *testing.T) {
				t.Parallel()
				b.runScenario(t, &l)
			})
		}
	})
	if *spectest.Update {
		t.Run(podLives[last].name, func(t *testing.T) { b.runScenario(t, &podLives[last]) })
	}
}

// runScenario creates a pod and watches it until all expected updates have been reported.
func (b *testbed) runScenario(t *testing.T, l *podScenario) {
	ctx, cancel := context.WithTimeout(b.ctx, 2*time.Minute)
	defer cancel()
	p := testPod(l.name)
	if l.pod != nil {
		l.pod(p)
	}
	for i := range p.Spec.Containers {
		p.Spec.Containers[i].Env = []corev1.EnvVar{{Name: "TESTBED", Value: b.url + "/" + p.Name}}
	}
	pods := b.api.core.Pods(p.Namespace)
	events, err := pods.Watch(ctx, metav1.ListOptions{FieldSelector: "metadata.name=" + p.Name})
	if err != nil {
		t.Fatal(err)
	}
	defer events.Stop()
	if _, err := pods.Create(ctx, p, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_, _ = pods.Patch(context.Background(), p.Name, "application/merge-patch+json",
			[]byte(`{"metadata": {"finalizers": null}}`), metav1.PatchOptions{})
		_ = pods.Delete(context.Background(), p.Name, metav1.DeleteOptions{GracePeriodSeconds: new(int64(1))})
	})
	w := newupdateRecorder(t)
	var recording recorder
	then := l.then
	for !l.isComplete(w) {
		e, open := <-events.ResultChan()
		now, isPod := e.Object.(*corev1.Pod)
		if !open || !isPod {
			t.Errorf("the watch closed or returned an object that is not a pod: %v", e.Object)
			break
		}
		recording.add(e.Type, now)
		w.observe(t, e.Type, now)
		if all := w.all(); strings.Contains(all, "+") {
			b.run.Delete(p.Name)
		} else if strings.Count(all, "RUNNING") >= len(w.order) {
			b.run.Store(p.Name, true)
		}
		if e.Type == watch.Deleted {
			break
		}
		if then != nil && strings.HasSuffix(w.updates[w.order[0]], " "+l.when) {
			if err := then(b, now); err != nil {
				t.Fatal(err)
			}
			then = nil
		}
	}
	l.check(t, w, l.sawAllUpdates(w))
	if *spectest.Update && !t.Failed() && w.all() == l.wantUpdates {
		if err := os.WriteFile(l.file(), recording.Bytes(), 0o644); err != nil {
			t.Error(err)
		}
	}
}

// isComplete reports whether no more updates are expected before the pod is deleted.
func (l *podScenario) isComplete(w *updateRecorder) bool {
	switch {
	case w.last == nil:
		return false
	case w.last.DeletionTimestamp != nil:
		return len(w.last.Finalizers) > 0
	case isTerminated(w.last):
		return l.then == nil
	}
	return l.then == nil && l.sawAllUpdates(w) && w.timeoutUpdate() == l.late && strings.Contains(w.message, l.message) &&
		!isTerminal(w.latest[w.order[0]].State)
}

// testPod returns a pod that runs until it is stopped.
func testPod(name string) *corev1.Pod {
	task := func(container string) string {
		return string(core.TaskID("shop.instance-" + strings.ReplaceAll(name, " ", "-") + "." + container + ".1"))
	}
	p := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: strings.ReplaceAll(name, " ", "-"), Namespace: "default",
		Annotations: map[string]string{translate.AnnotationTask + translate.AppContainer: task(core.AppContainer),
			translate.AnnotationTask + "other": task("other")}}}
	p.Spec = corev1.PodSpec{RestartPolicy: corev1.RestartPolicyNever, TerminationGracePeriodSeconds: new(int64(3)),
		EnableServiceLinks: new(false), AutomountServiceAccountToken: new(false),
		Containers: []corev1.Container{{Name: translate.AppContainer, Image: "busybox", ImagePullPolicy: corev1.PullIfNotPresent,
			Command:                  []string{"sh", "-c", serve},
			TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError}}}
	pinByAffinity(p)
	return p
}

// recorder records watch events, omitting fields that do not affect task status.
type recorder struct {
	bytes.Buffer
	last []byte
}

func (r *recorder) add(kind watch.EventType, p *corev1.Pod) {
	short := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: p.Name, Annotations: p.Annotations,
		Finalizers:        p.Finalizers,
		CreationTimestamp: p.CreationTimestamp, DeletionTimestamp: p.DeletionTimestamp,
		DeletionGracePeriodSeconds: p.DeletionGracePeriodSeconds}, Status: *p.Status.DeepCopy()}
	short.Spec.NodeName = p.Spec.NodeName
	for _, c := range p.Spec.Containers {
		short.Spec.Containers = append(short.Spec.Containers,
			corev1.Container{Name: c.Name, StartupProbe: c.StartupProbe, ReadinessProbe: c.ReadinessProbe,
				LivenessProbe: c.LivenessProbe})
	}
	s := &short.Status
	s.ObservedGeneration = 0
	for i := range s.Conditions {
		s.Conditions[i].ObservedGeneration = 0
	}
	s.HostIP, s.HostIPs, s.PodIP, s.QOSClass = "", nil, "", ""
	for _, list := range [][]corev1.ContainerStatus{s.InitContainerStatuses, s.ContainerStatuses} {
		for i := range list {
			c := &list[i]
			*c = corev1.ContainerStatus{Name: c.Name, State: c.State, Ready: c.Ready, Started: c.Started}
			if c.State.Terminated != nil {
				c.State.Terminated.ContainerID = ""
			}
		}
	}
	line, err := json.Marshal(event{kind, short})
	if err != nil {
		panic(err)
	}
	if !bytes.Equal(line, r.last) {
		r.Write(append(line, '\n'))
	}
	r.last = line
}

func (b *testbed) delete(p *corev1.Pod) error {
	return b.api.core.Pods(p.Namespace).Delete(b.ctx, p.Name, metav1.DeleteOptions{})
}

// preempt creates a higher-priority pod that needs the resources of p.
func (b *testbed) preempt(p *corev1.Pod) error {
	err := b.api.core.RESTClient().Post().AbsPath("/apis/scheduling.k8s.io/v1/priorityclasses").
		SetHeader("Content-Type", "application/json").Body([]byte(`{"metadata": {"name": "preferred"}, "value": 1}`)).Do(b.ctx).Error()
	if err != nil {
		return err
	}
	other := testPod("preferred")
	other.Spec.PriorityClassName, other.Spec.Containers[0].Resources = "preferred", p.Spec.Containers[0].Resources
	for {
		_, err := b.api.core.Pods(p.Namespace).Create(b.ctx, other, metav1.CreateOptions{})
		if !apierrors.IsForbidden(err) { // retry until the priority class has propagated
			return err
		}
	}
}

// loseNode stops the kubelet and deletes its node, so it must run after all other tests.
func (b *testbed) loseNode(*corev1.Pod) error {
	names, err := filepath.Glob("/proc/[0-9]*/comm")
	if err != nil {
		return err
	}
	for _, file := range names {
		if name, _ := os.ReadFile(file); string(name) == "kubelet\n" {
			pid, err := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			if err != nil {
				return err
			}
			if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
				return err
			}
		}
	}
	return b.api.core.Nodes().Delete(b.ctx, "node1", metav1.DeleteOptions{})
}

func mustClientset(config *rest.Config) *clientset {
	api, err := newClientset(config)
	if err != nil {
		panic(err)
	}
	return api
}
