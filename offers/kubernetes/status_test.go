package kubernetes

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/translate"
)

// podScenario describes a pod's lifecycle on a real cluster and the status updates that it must produce.
type podScenario struct {
	name          string // also names the recording in testdata/statuses
	pod           func(*corev1.Pod)
	then          func(*testbed, *corev1.Pod) error // applied once the first task reaches the state in when
	when          string
	wantUpdates   string // each task's states and reasons in order; + and - give its health
	message       string // part of the last message
	late          string // seconds until the pod times out, and the resulting update
	driverDeletes bool   // the driver deletes the pod itself
	slow          bool   // run only with -update; takes a minute or harms other pods
}

// podLives covers the rows of the table under K-03 and other behavior of real pods.
var podLives = []podScenario{
	{name: "scheduler away", pod: func(p *corev1.Pod) { p.Spec.SchedulerName = "nobody" }, wantUpdates: "STAGING"},
	{name: "no room", pod: requests("cpu", "100"), wantUpdates: "STAGING",
		late: "3 DROPPED/LAUNCH_POSTPONED", message: "1 Insufficient cpu"}, // K-16
	{name: "claim missing", pod: volume(corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{
		ClaimName: "none"}}), wantUpdates: "STAGING",
		late: "10 DROPPED/LAUNCH_POSTPONED", message: `persistentvolumeclaim "none" not found`},
	{name: "image missing", pod: func(p *corev1.Pod) { p.Spec.Containers[0].Image = "registry.invalid/none:1" },
		wantUpdates: "STAGING STARTING STARTING/CONTAINER_LAUNCH_FAILED", late: "60 FAILED/CONTAINER_LAUNCH_FAILED",
		message: "registry.invalid/none:1"},
	{name: "image never pulled", pod: func(p *corev1.Pod) {
		p.Spec.Containers[0].Image, p.Spec.Containers[0].ImagePullPolicy = "none", corev1.PullNever
	}, wantUpdates: "STAGING STARTING STARTING/CONTAINER_LAUNCH_FAILED", late: "60 FAILED/CONTAINER_LAUNCH_FAILED",
		message: "ErrImageNeverPull: "},
	{name: "secret missing", pod: func(p *corev1.Pod) {
		p.Spec.Containers[0].EnvFrom = []corev1.EnvFromSource{{SecretRef: &corev1.SecretEnvSource{
			LocalObjectReference: corev1.LocalObjectReference{Name: "none"}}}}
	}, wantUpdates: "STAGING STARTING STARTING/CONTAINER_LAUNCH_FAILED", late: "60 FAILED/CONTAINER_LAUNCH_FAILED",
		message: `CreateContainerConfigError: secret "none" not found`},
	{name: "volume missing", pod: volume(corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: "none"}}),
		wantUpdates: "STAGING STARTING"}, // A slow pull or disk looks the same, so only the launch timeout applies.
	{name: "program missing", pod: func(p *corev1.Pod) { p.Spec.Containers[0].Command = []string{"/none"} },
		wantUpdates: "STAGING STARTING FAILED/CONTAINER_LAUNCH_FAILED", message: `"/none": stat /none: no such file`},
	{name: "fetched", pod: fetch("sleep 1"), wantUpdates: "STAGING STARTING RUNNING"}, // K-10
	{name: "fetch failed", pod: fetch("echo 404; exit 2"), wantUpdates: "STAGING FAILED/CONTAINER_LAUNCH_FAILED",
		message: "Command exited with status 2: 404"},

	{name: "finished", pod: withScript("exit 0"), wantUpdates: "STAGING STARTING RUNNING KILLING FINISHED"},
	{name: "failed", pod: withScript("echo out of luck; exit 3"), wantUpdates: "STAGING STARTING RUNNING FAILED",
		message: "Command exited with status 3: out of luck"},
	{name: "out of memory", pod: all(limits("memory", "20Mi"), withScript("exec tail /dev/zero")),
		wantUpdates: "STAGING STARTING RUNNING FAILED/CONTAINER_LIMITATION_MEMORY", message: "Memory limit exceeded"},
	{name: "child out of memory", pod: all(limits("memory", "20Mi"), withScript("tail /dev/zero; sleep 1; exit 0")),
		wantUpdates: "STAGING STARTING RUNNING KILLING FINISHED"},
	{name: "too much disk", pod: all(limits("ephemeral-storage", "1Mi"),
		withScript("dd if=/dev/zero of=a bs=1M count=5; sleep 99")),
		wantUpdates: "STAGING STARTING RUNNING FAILED/CONTAINER_LIMITATION",
		message:     "exceeds the total limit of containers 1Mi",
		slow:        true},
	{name: "not alive", pod: func(p *corev1.Pod) { // K-11
		p.Spec.Containers[0].LivenessProbe = check("! "+told, 1)
		p.Spec.Containers[0].Command = []string{"sleep", "1000"}
	}, wantUpdates: "STAGING STARTING RUNNING FAILED",
		message: "Command exited with status 137; the kubelet may have killed the task because its health check failed"},
	{name: "ready", pod: func(p *corev1.Pod) { // K-11
		p.Spec.Containers[0].ReadinessProbe = check(told, 1)
	}, wantUpdates: "STAGING STARTING RUNNING-/POD_NOT_READY RUNNING+ RUNNING-/POD_NOT_READY"},
	{name: "ready after start", pod: func(p *corev1.Pod) { // K-11
		p.Spec.Containers[0].StartupProbe, p.Spec.Containers[0].ReadinessProbe = check(told, 99), check(told, 1)
	}, wantUpdates: "STAGING STARTING RUNNING/POD_NOT_READY RUNNING+ RUNNING-/POD_NOT_READY"},

	// K-05
	{name: "deleted", when: "RUNNING", then: (*testbed).delete, wantUpdates: "STAGING STARTING RUNNING KILLING KILLED"},
	{name: "deleted at once", when: "RUNNING", then: func(b *testbed, p *corev1.Pod) error {
		return b.api.core.Pods(p.Namespace).Delete(b.ctx, p.Name,
			metav1.DeleteOptions{GracePeriodSeconds: new(int64(0))})
	}, wantUpdates: "STAGING STARTING RUNNING KILLING KILLED"},
	{name: "deleted while starting", pod: volume(corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{
		SecretName: "none"}}),
		when: "STARTING", then: (*testbed).delete, wantUpdates: "STAGING STARTING KILLING KILLED"},
	{name: "deleted after its end", pod: all(withScript("exit 4"), func(p *corev1.Pod) { // K-02
		p.Finalizers = []string{"stadion.io/unacknowledged"}
	}), when: "FAILED", then: (*testbed).delete, wantUpdates: "STAGING STARTING RUNNING FAILED"},
	{name: "drained", when: "RUNNING", then: func(b *testbed, p *corev1.Pod) error {
		return b.api.policy.Evictions(p.Namespace).Evict(b.ctx, &policyv1.Eviction{ObjectMeta: p.ObjectMeta})
	}, wantUpdates: "STAGING STARTING RUNNING KILLING/AGENT_DRAINING KILLING/AGENT_DRAINING KILLED/AGENT_DRAINING",
		message: "Eviction API: evicting"},
	{name: "preempted", pod: requests("cpu", "9"), when: "RUNNING", then: (*testbed).preempt,
		wantUpdates: "STAGING STARTING RUNNING KILLING/AGENT_DRAINING KILLING/AGENT_DRAINING KILLED/AGENT_DRAINING",
		message:     "preempting to accommodate a higher priority pod", slow: true},
	{name: "outlived by a sidecar", pod: all(withScript("exit 0"), func(p *corev1.Pod) { // K-18
		sidecar := *p.Spec.Containers[0].DeepCopy()
		sidecar.Name, sidecar.Command = "sidecar", []string{"sh", "-c", serve}
		p.Spec.Containers = append(p.Spec.Containers, sidecar)
	}), when: "FINISHED", then: (*testbed).delete, wantUpdates: "STAGING STARTING RUNNING FINISHED", driverDeletes: true},
	{name: "one of two failed", pod: all(withScript("exit 5"), func(p *corev1.Pod) {
		other := *p.Spec.Containers[0].DeepCopy()
		other.Name, other.Command = "other", []string{"sh", "-c", serve}
		sidecar := other
		sidecar.Name = "sidecar" // K-18: injected at admission, not a task
		p.Spec.Containers = append(p.Spec.Containers, other, sidecar)
	}), when: "FAILED", then: (*testbed).delete,
		wantUpdates: "STAGING STARTING RUNNING FAILED, STAGING STARTING RUNNING KILLING KILLED"},

	{name: "refused for cpus", pod: all(requests("cpu", "100"), bindToNode), wantUpdates: "STAGING DROPPED/INVALID_OFFERS",
		message: "Node didn't have enough resource: cpu"},
	{name: "refused for labels", pod: all(bindToNode, func(p *corev1.Pod) {
		p.Spec.NodeSelector = map[string]string{"none": "none"}
	}), wantUpdates: "STAGING DROPPED/INVALID_OFFERS", message: "didn't match Pod's node affinity/selector"},
	// K-04
	{name: "node gone", when: "RUNNING", then: (*testbed).loseNode, wantUpdates: "STAGING STARTING RUNNING GONE/AGENT_REMOVED",
		message: "node no longer exists", slow: true},
}

// serve runs until SIGTERM.
const serve = "trap 'exit 0' TERM; while true; do sleep 0.1; done"

func all(changes ...func(*corev1.Pod)) func(*corev1.Pod) {
	return func(p *corev1.Pod) {
		for _, c := range changes {
			c(p)
		}
	}
}

// withScript sets a script that starts only after the container is reported as running. Kubernetes may skip short-lived
// states.
func withScript(text string) func(*corev1.Pod) {
	return func(p *corev1.Pod) {
		p.Spec.Containers[0].Command = []string{"sh", "-c", "until " + told + "; do sleep 0.1; done; " + text}
	}
}

// told is a command that succeeds from when all the pod's tasks are reported as running until one is reported as
// healthy.
const told = `wget -q -O /dev/null "$TESTBED" 2>/dev/null`

func requests(name corev1.ResourceName, amount string) func(*corev1.Pod) {
	return func(p *corev1.Pod) {
		p.Spec.Containers[0].Resources.Requests = corev1.ResourceList{name: resource.MustParse(amount)}
	}
}

func limits(name corev1.ResourceName, amount string) func(*corev1.Pod) {
	return func(p *corev1.Pod) {
		p.Spec.Containers[0].Resources.Limits = corev1.ResourceList{name: resource.MustParse(amount)}
	}
}

func volume(source corev1.VolumeSource) func(*corev1.Pod) {
	return func(p *corev1.Pod) {
		p.Spec.Volumes = []corev1.Volume{{Name: "volume", VolumeSource: source}}
		p.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "volume", MountPath: "/volume"}}
	}
}

// fetch runs a script before the container.
func fetch(text string) func(*corev1.Pod) {
	return func(p *corev1.Pod) {
		c := *p.Spec.Containers[0].DeepCopy()
		c.Name, c.Command = "fetch", []string{"sh", "-c", text}
		p.Spec.InitContainers = []corev1.Container{c}
	}
}

// pinByAffinity pins a pod to the only node by affinity, as Stadion does for runs (K-16).
func pinByAffinity(p *corev1.Pod) {
	p.Spec.Affinity = nil
	translate.RequireNode(&p.Spec, "node1")
}

// bindToNode assigns a pod to the node directly, bypassing the Kubernetes scheduler.
func bindToNode(p *corev1.Pod) { p.Spec.NodeName, p.Spec.Affinity = "node1", nil }

func check(command string, failures int32) *corev1.Probe {
	return &corev1.Probe{PeriodSeconds: 1, TimeoutSeconds: 30, FailureThreshold: failures,
		ProbeHandler: corev1.ProbeHandler{
			Exec: &corev1.ExecAction{Command: []string{"sh", "-c", command}}}}
}

// updateRecorder records the driver's status updates for a pod.
type updateRecorder struct {
	driver  *fakeCluster
	last    *corev1.Pod
	order   []core.TaskID
	updates map[core.TaskID]string
	latest  map[core.TaskID]offers.StatusUpdate
	message string
}

func newupdateRecorder(t *testing.T) *updateRecorder {
	w := &updateRecorder{driver: newFakeCluster(t), updates: make(map[core.TaskID]string),
		latest: make(map[core.TaskID]offers.StatusUpdate)}
	w.driver.connected = true
	w.driver.onNodeUpdate(aNode("node1", "2"))
	return w
}

func (w *updateRecorder) observe(t *testing.T, kind watch.EventType, p *corev1.Pod) {
	pinByAffinity(p) // recordings omit the affinity
	trimPod(p)
	w.last = p.DeepCopy()
	if kind == watch.Deleted {
		w.driver.onPodDelete(p)
	} else {
		w.driver.onPodUpdate(packPod(p))
	}
	for _, u := range takeEvents[offers.StatusUpdate](w.driver) {
		before, known := w.latest[u.TaskID]
		if !known {
			w.order = append(w.order, u.TaskID)
		}
		if u.Timestamp < before.Timestamp || u.Timestamp == 0 || u.AgentID != "node1" {
			t.Errorf("%s of agent %q at %v, after %v", u.State, u.AgentID, u.Timestamp, before.Timestamp)
		}
		if u.State == "TASK_RUNNING" && (len(u.IPs) != 1 || !strings.HasPrefix(u.IPs[0].Address, "10.88.")) {
			t.Errorf("it runs with the addresses %v", u.IPs)
		}
		w.latest[u.TaskID], w.message = u, u.Message
		w.updates[u.TaskID] += " " + summarizeUpdate(u)
	}
}

func summarizeUpdate(u offers.StatusUpdate) string {
	out := strings.TrimPrefix(string(u.State), "TASK_") + map[core.Health]string{core.Healthy: "+",
		core.Unhealthy: "-"}[u.Healthy]
	if u.Reason != "" {
		out += "/" + u.Reason
	}
	return out
}

func (w *updateRecorder) all() string {
	var out []string
	for _, id := range w.order {
		out = append(out, strings.TrimSpace(w.updates[id]))
	}
	return strings.Join(out, ", ")
}

// timeoutUpdate returns the seconds until the pod would time out in its current state, and the resulting update.
func (w *updateRecorder) timeoutUpdate() string {
	for s := range 100 {
		if u := timedOutStatuses(w.last, time.Duration(s)*time.Second); len(u) > 0 {
			w.message = u[0].Message
			return fmt.Sprint(s, " ", summarizeUpdate(u[0]))
		}
	}
	return ""
}

// withoutOptionalUpdates removes the updates that depend on the kubelet's timing. A fast start may skip TASK_STARTING, and an exit may
// be reported together with the pod's final phase.
var withoutOptionalUpdates = strings.NewReplacer(" STARTING", "", " KILLING FINISHED", " FINISHED").Replace

// sawAllUpdates reports whether a live kubelet has caused all expected updates.
func (l *podScenario) sawAllUpdates(w *updateRecorder) bool {
	return withoutOptionalUpdates(w.all()) == withoutOptionalUpdates(l.wantUpdates)
}

// check compares the results with the scenario. The caller compares the updates, because only a live kubelet may omit some.
func (l *podScenario) check(t *testing.T, w *updateRecorder, hasWantedUpdates bool) {
	if !hasWantedUpdates {
		t.Errorf("got updates: %s\nwant: %s", w.all(), l.wantUpdates)
	}
	if late := w.timeoutUpdate(); late != l.late {
		t.Errorf("update after the timeout = %q, want %q", late, l.late)
	}
	if ends := len(w.driver.deleted) > 0; ends != l.driverDeletes {
		t.Errorf("the driver deletes the pod: %v, want %v", ends, l.driverDeletes)
	}
	if !strings.Contains(w.message, l.message) {
		t.Errorf("message %q, want %q", w.message, l.message)
	}
}

func (l *podScenario) file() string {
	return filepath.Join("testdata", "statuses", strings.ReplaceAll(l.name, " ", "-")+".jsonl")
}

// event is a line of a recording.
type event struct {
	Type   watch.EventType `json:"type"`
	Object *corev1.Pod     `json:"object"`
}

// K-03: pod events recorded from a real cluster produce the expected status updates. TestRealPods records them with
// -update.
func TestStatuses(t *testing.T) {
	for _, l := range podLives {
		t.Run(l.name, func(t *testing.T) {
			text, err := os.ReadFile(l.file())
			if err != nil {
				t.Fatal(err)
			}
			created := testPod(l.name)
			if l.pod != nil {
				l.pod(created)
			}
			w := newupdateRecorder(t)
			for line := range bytes.Lines(text) {
				var e event
				if err := json.Unmarshal(line, &e); err != nil {
					t.Fatal(err)
				}
				e.Object.Spec.Volumes = created.Spec.Volumes // The recordings omit them.
				w.observe(t, e.Type, e.Object)
			}
			l.check(t, w, w.all() == l.wantUpdates)
		})
	}
}
