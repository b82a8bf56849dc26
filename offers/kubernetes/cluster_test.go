package kubernetes

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/spectest"
	"stadion/offers/kubernetes/translate"
)

// fakeCluster is a cluster that records its writes and events.
type fakeCluster struct {
	cluster
	t       *testing.T
	events  []offers.Event
	made    []*corev1.Pod
	deleted []string
	claims  []*corev1.PersistentVolumeClaim
	now     time.Time
}

func newFakeCluster(t *testing.T, roles ...string) *fakeCluster {
	s := &fakeCluster{t: t, now: time.Now()}
	s.cluster = newCluster(testConfig(), func(e offers.Event) { s.events = append(s.events, e) }, "fw", roles, nil)
	s.cluster.writer = s
	return s
}

func (s *fakeCluster) create(p *corev1.Pod, _ core.Timestamp) { s.made = append(s.made, p) }
func (s *fakeCluster) delete(name string, _ types.UID, grace *int64) {
	text := name
	if grace != nil {
		text += fmt.Sprintf(" in %d s", *grace)
	}
	s.deleted = append(s.deleted, text)
}

func (s *fakeCluster) finishCreate(string) {}

func (s *fakeCluster) fetchPod(name string) { s.deleted = append(s.deleted, name+"?") }

func (s *fakeCluster) createClaim(o *corev1.PersistentVolumeClaim) { s.claims = append(s.claims, o) }
func (s *fakeCluster) nameClaim(_ string, app core.PathID, labels map[string]string) {
	s.deleted = append(s.deleted, fmt.Sprint("name ", app, " ", labels))
}
func (s *fakeCluster) labelClaim(o *corev1.PersistentVolumeClaim) { s.claims = append(s.claims, o) }
func (s *fakeCluster) unmarkClaim(name string)                    { s.deleted = append(s.deleted, "mark of "+name) }
func (s *fakeCluster) deleteClaim(name string)                    { s.deleted = append(s.deleted, "claim "+name) }

// takeEvents returns the events of type T since the last call.
func takeEvents[T offers.Event](s *fakeCluster) (out []T) {
	for _, e := range s.events {
		if e, ok := e.(T); ok {
			out = append(out, e)
		}
	}
	s.events = slices.DeleteFunc(s.events, func(e offers.Event) bool { _, ok := e.(T); return ok })
	return out
}

// newOffers runs an offer round and returns the resulting offers.
func (s *fakeCluster) newOffers() (out []offers.Offer) {
	s.sendOffers(s.now)
	for _, r := range takeEvents[offers.ResourceOffers](s) {
		out = append(out, r.Offers...)
	}
	return out
}

// aNode returns a node that has long been ready and has the given allocatable CPUs.
func aNode(name, cpus string, edit ...func(*corev1.Node)) *corev1.Node {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"kubernetes.io/os": "linux"}}}
	n.Status.Allocatable = corev1.ResourceList{"cpu": resource.MustParse(cpus), "memory": resource.MustParse("4Gi"),
		"pods": resource.MustParse("10"), "ephemeral-storage": resource.MustParse("10Gi")}
	n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue,
		LastTransitionTime: metav1.NewTime(time.Now().Add(-time.Hour))}}
	for _, e := range edit {
		e(n)
	}
	return n
}

// aPod returns a pod that is not managed by Stadion and requests CPUs on a node.
func aPod(name, node, cpus string) *corev1.Pod {
	return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name, UID: types.UID(name)},
		Spec: corev1.PodSpec{NodeName: node,
			Containers: []corev1.Container{{Resources: corev1.ResourceRequirements{
				Requests: corev1.ResourceList{"cpu": resource.MustParse(cpus)}},
				Ports: []corev1.ContainerPort{{HostPort: 21005}}}}}}
}

func amountOf(o offers.Offer, name string) (sum float64) {
	for _, r := range o.Resources {
		if r.Name == name {
			sum += r.Value
		}
	}
	return sum
}

// An offer contains the resources that all pods on a node leave free, and goes to one role at a time.
func TestOffers(t *testing.T) {
	s := newFakeCluster(t, "a", "b")
	s.onNodeUpdate(aNode("n1", "4"))
	if got := s.newOffers(); len(got) > 0 {
		t.Fatal("offers before the registration")
	}
	s.onForeignPodUpdate(aPod("other", "n1", "1500m"))
	s.markConnected("https://k")
	first := s.newOffers()
	if len(first) != 1 || amountOf(first[0], "cpus") != 2.5 || amountOf(first[0], "mem") != 4096 ||
		first[0].Role != "a" {
		t.Fatalf("offers %+v", first)
	}
	if ports := first[0].Resources[3]; ports.Name != "ports" || ports.ByNumber ||
		!slices.Equal(ports.Ranges, []offers.Range{{Begin: 21000, End: 21004}, {Begin: 21006, End: 29999}}) {
		t.Errorf("K-08: ports %+v", ports)
	}
	if more := s.newOffers(); len(more) > 0 {
		t.Error("a second offer of the same room")
	}
	s.decline(s.now, []string{first[0].ID}, 120)
	second := s.newOffers()
	if len(second) != 1 || second[0].Role != "b" {
		t.Fatalf("the other role gets %+v", second)
	}
	s.decline(s.now, []string{second[0].ID}, 120)
	if more := s.newOffers(); len(more) > 0 {
		t.Errorf("offers = %+v, want none while the decline filters are active", more)
	}
	s.onForeignPodDelete(aPod("other", "n1", "1500m"))
	grown := s.newOffers()
	if len(grown) != 1 || amountOf(grown[0], "cpus") != 4 {
		t.Fatalf("offers after the capacity grew = %+v, want one with 4 cpus", grown)
	}
	s.onForeignPodUpdate(aPod("another", "n1", "1"))
	s.suppress(nil)
	if again := s.newOffers(); len(again) > 0 || len(takeEvents[offers.OfferRescinded](s)) != 1 {
		t.Errorf("want the oversized offer rescinded and no offers for suppressed roles, got %+v", again)
	}
	s.revive([]string{"b"})
	if again := s.newOffers(); len(again) != 1 || again[0].Role != "b" || amountOf(again[0], "cpus") != 3 {
		t.Errorf("a revived role gets %+v", again)
	}
}

// A node that was declined because of its labels is offered again when they change.
func TestChangedNodeIsOfferedAgain(t *testing.T) {
	s := newFakeCluster(t, "web")
	s.markConnected("")
	rack := func(n *corev1.Node) { n.Labels["rack"] = "r1" }
	s.onNodeUpdate(aNode("n1", "4"))
	first := s.newOffers()
	if len(first) != 1 {
		t.Fatalf("offers %+v", first)
	}
	s.onNodeUpdate(aNode("n1", "4", rack)) // while an offer with the old labels is outstanding
	if gone, now := takeEvents[offers.OfferRescinded](s), s.newOffers(); len(gone) != 1 || len(now) != 1 {
		t.Errorf("%d offers were rescinded and %d created, want 1 and 1", len(gone), len(now))
	} else {
		s.decline(s.now, []string{now[0].ID}, 120)
	}
	s.onNodeUpdate(aNode("n1", "4", rack))
	if got := s.newOffers(); len(got) > 0 {
		t.Error("received an offer while a decline filter is active")
	}
	s.onNodeUpdate(aNode("n1", "4"))
	if got := s.newOffers(); len(got) != 1 {
		t.Errorf("%d offers with other labels", len(got))
	}
}

// K-30: readiness, maintenance and role reservations determine which nodes are offered.
func TestOfferableNodes(t *testing.T) {
	taint := func(key, value string, effect corev1.TaintEffect) func(*corev1.Node) {
		return func(n *corev1.Node) {
			n.Spec.Taints = append(n.Spec.Taints, corev1.Taint{Key: key, Value: value, Effect: effect})
		}
	}
	for name, c := range map[string]struct {
		edit func(*corev1.Node)
		want string
	}{
		"ready":              {func(*corev1.Node) {}, "web"},
		"K-30, just ready":   {func(n *corev1.Node) { n.Status.Conditions[0].LastTransitionTime = metav1.Now() }, "web"},
		"not ready":          {func(n *corev1.Node) { n.Status.Conditions[0].Status = corev1.ConditionFalse }, ""},
		"no slot for a pod":  {func(n *corev1.Node) { n.Status.Allocatable["pods"] = resource.MustParse("0") }, ""},
		"K-30, not selected": {func(n *corev1.Node) { n.Labels["kubernetes.io/os"] = "windows" }, ""},
		"cordoned":           {func(n *corev1.Node) { n.Spec.Unschedulable = true }, ""},
		"foreign taint":      {taint("gpu", "", corev1.TaintEffectNoSchedule), ""},
		"preference":         {taint("gpu", "", corev1.TaintEffectPreferNoSchedule), "web"},
		"reserved for it":    {taint(translate.TaintRole, "web", corev1.TaintEffectNoSchedule), "web"},
		"reserved for other": {taint(translate.TaintRole, "db", corev1.TaintEffectNoSchedule), ""},
	} {
		s := newFakeCluster(t, "web")
		s.markConnected("")
		s.onNodeUpdate(aNode("n1", "4", c.edit))
		got := ""
		for _, o := range s.newOffers() {
			if len(o.Taints) == 0 { // otherwise, only groups with a toleration can use it
				got = o.Role
			}
			if role := o.Resources[0].Role(); name == "reserved for it" && role != "web" {
				t.Errorf("%s: the resources are reserved for %s", name, role)
			}
		}
		if got != c.want {
			t.Errorf("%s: offered to %q, want %q", name, got, c.want)
		}
	}
}

// K-30: a node is offered as soon as it is ready, whether it has returned or is new.
func TestNodeComesBack(t *testing.T) {
	s := newFakeCluster(t, "web")
	s.markConnected("")
	ready := func(is corev1.ConditionStatus) func(*corev1.Node) {
		return func(n *corev1.Node) {
			n.Status.Conditions[0].Status, n.Status.Conditions[0].LastTransitionTime = is, metav1.Now()
		}
	}
	s.onForeignPodUpdate(aPod("other", "n1", "1")) // keeps the node's record alive
	s.onNodeUpdate(aNode("n1", "4"))
	first := s.newOffers()
	s.onNodeUpdate(aNode("n1", "4", ready(corev1.ConditionUnknown)))
	away := s.newOffers()
	s.onNodeUpdate(aNode("n1", "4", ready(corev1.ConditionTrue)))
	back := s.newOffers()
	s.onNodeDelete("n1")
	s.newOffers()
	s.onNodeUpdate(aNode("n1", "4", ready(corev1.ConditionTrue)))
	if made := s.newOffers(); len(first) != 1 || len(away) != 0 || len(back) != 1 || len(made) != 1 {
		t.Errorf("%d offers, %d while it was silent, %d after that, %d of the new node", len(first), len(away),
			len(back),
			len(made))
	}
}

// launchApp launches an app on the only offer and returns its pod.
func (s *fakeCluster) launchApp(definitionText string) *corev1.Pod {
	s.t.Helper()
	o := s.newOffers()
	if len(o) != 1 {
		s.t.Fatalf("%d offers", len(o))
	}
	op := launch(s.t, s.cfg, spectest.Parse(s.t, []byte(definitionText)))
	s.accept(s.now, offers.Accept{OfferIDs: []string{o[0].ID}, AgentID: "n1", Operations: []offers.Operation{*op}})
	return s.made[len(s.made)-1]
}

// markRunning marks a pod as running on n1.
func (s *fakeCluster) markRunning(pod *corev1.Pod) {
	pod.UID, pod.Spec.NodeName, pod.Status.Phase = "u1", "n1", corev1.PodRunning
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: translate.AppContainer,
		State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}}
	s.onPodUpdate(packPod(pod))
}

func (s *fakeCluster) states() (out []string) {
	for _, u := range takeEvents[offers.StatusUpdate](s) {
		out = append(out, string(u.State))
	}
	return out
}

const oneCPU = `{"cmd":"x","networks":[{"mode":"host"}],"cpus":1,"mem":64}`

// A launch uses capacity before the watch shows the pod. Status updates cover the pod from creation to termination.
func TestLaunchAndKill(t *testing.T) {
	s := newFakeCluster(t, "web")
	s.onNodeUpdate(aNode("n1", "4"))
	s.markConnected("")
	pod := s.launchApp(oneCPU)
	o := s.newOffers()
	if len(o) != 1 || amountOf(o[0], "cpus") != 3 {
		t.Fatalf("offers after the launch: %+v", o)
	}
	id := core.TaskID(pod.Annotations[translate.AnnotationTask+translate.AppContainer])
	s.reconcile([]offers.TaskRef{{TaskID: id}})
	if got := s.states(); !slices.Equal(got, []string{"TASK_STAGING"}) {
		t.Errorf("K-06: a launch under way is %v", got)
	}
	s.markRunning(pod)
	s.onPodUpdate(packPod(pod))
	if got := s.states(); !slices.Equal(got, []string{"TASK_RUNNING"}) {
		t.Errorf("states %v", got)
	}
	if free := s.ensureNode("n1").available(); free.cpus != 3000 {
		t.Errorf("the pod is counted twice: %d thousandths are left", free.cpus)
	}
	grace := int64(0)
	s.kill(offers.Kill{TaskID: id, GraceMillis: &grace})
	if want := []string{pod.Name + " in 1 s"}; !slices.Equal(s.deleted, want) { // K-05
		t.Errorf("deleted %q, want %q", s.deleted, want)
	}
	s.onPodDelete(pod)
	s.kill(offers.Kill{TaskID: id})
	if got := s.states(); !slices.Equal(got, []string{"TASK_KILLED", "TASK_KILLED"}) {
		t.Errorf("states %v", got)
	}
	if free := s.ensureNode("n1").available(); free.cpus != 4000 {
		t.Errorf("%d thousandths are free at the end", free.cpus)
	}
}

// Accepting a rescinded offer, or one from an earlier connection, launches nothing.
func TestOldOffers(t *testing.T) {
	s := newFakeCluster(t, "web")
	op := launch(t, s.cfg, spectest.Parse(t, []byte(oneCPU)))
	s.markConnected("")
	s.accept(s.now, offers.Accept{OfferIDs: []string{"old"}, AgentID: "n1", Operations: []offers.Operation{*op}})
	if got := s.states(); len(s.made) > 0 || !slices.Equal(got, []string{"TASK_DROPPED"}) {
		t.Errorf("%d pods, states %v", len(s.made), got)
	}
}

// K-04: pods on an unresponsive or deleted node are unreachable. They are running again when the node returns.
func TestLostNode(t *testing.T) {
	s := newFakeCluster(t, "web")
	s.onNodeUpdate(aNode("n1", "4"))
	s.markConnected("")
	pod := s.launchApp(oneCPU)
	s.markRunning(pod)
	s.onNodeUpdate(aNode("n1", "4", func(n *corev1.Node) { n.Status.Conditions[0].Status = corev1.ConditionUnknown }))
	s.tick(time.Now().Add(nodeLostTimeout))
	s.onNodeUpdate(aNode("n1", "4"))
	want := []string{"TASK_RUNNING", "TASK_UNREACHABLE", "TASK_RUNNING"}
	if got := s.states(); !slices.Equal(got, want) {
		t.Errorf("states %v, want %v", got, want)
	}
	s.onNodeDelete("n1") // the unreachableStrategy timer starts now, however long the node was ready
	if got := takeEvents[offers.StatusUpdate](s); len(got) != 1 || got[0].State != "TASK_UNREACHABLE" ||
		got[0].UnreachableSince < core.NewTimestamp(s.now) {
		t.Errorf("without a node: %+v", got)
	}
	s.onPodDelete(pod)
	if got := s.states(); !slices.Equal(got, []string{"TASK_GONE"}) {
		t.Errorf("without a pod: %v", got)
	}
	if len(s.nodes) > 0 || len(s.pods) > 0 {
		t.Errorf("%d nodes and %d pods are left", len(s.nodes), len(s.pods))
	}
}

// K-04: after an API server outage, the cluster briefly reports healthy nodes as unresponsive.
func TestSilentNodeIsNotLostAtOnce(t *testing.T) {
	s := newFakeCluster(t, "web")
	s.onNodeUpdate(aNode("n1", "4"))
	s.markConnected("")
	pod := s.launchApp(oneCPU)
	s.markRunning(pod)
	silent := aNode("n1", "4", func(n *corev1.Node) {
		n.Status.Conditions[0] = corev1.NodeCondition{Type: corev1.NodeReady, Status: corev1.ConditionUnknown,
			LastTransitionTime: metav1.NewTime(s.now)}
	})
	s.onNodeUpdate(silent)
	s.tick(s.now.Add(nodeLostTimeout - time.Second))
	s.onNodeUpdate(aNode("n1", "4"))
	if got := s.states(); !slices.Equal(got, []string{"TASK_RUNNING"}) {
		t.Errorf("after a short silence: %v", got)
	}
	s.onNodeUpdate(silent)
	s.tick(time.Now().Add(nodeLostTimeout))
	if got := s.states(); !slices.Equal(got, []string{"TASK_UNREACHABLE"}) {
		t.Errorf("after a long silence: %v", got)
	}
}

func failImagePull(pod *corev1.Pod) {
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: pod.Spec.Containers[0].Name,
		State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ErrImagePull"}}}}
}

// K-03: a pod that appears to have timed out is fetched again, because it may have started during an API server outage.
func TestTimedOutPodIsFetchedAgain(t *testing.T) {
	s := newFakeCluster(t, "web")
	s.onNodeUpdate(aNode("n1", "4"))
	s.markConnected("")
	pod := s.launchApp(oneCPU)
	pod.UID, pod.Spec.NodeName, pod.Status.Phase = "u1", "n1", corev1.PodPending
	pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Status: corev1.ConditionTrue,
		LastTransitionTime: metav1.NewTime(s.now)}}
	failImagePull(pod)
	s.onPodUpdate(packPod(pod))
	s.states()
	unbound := pod.DeepCopy()
	unbound.Spec.NodeName = ""
	s.onPodUpdate(packPod(unbound))
	s.reconcile(nil)
	if got := takeEvents[offers.StatusUpdate](s); len(got) != 1 || got[0].AgentID != "n1" {
		t.Errorf("reconciliation updates = %+v, want one for agent n1", got)
	}
	late := time.Now().Add(startTimeout)
	s.tick(late)
	s.tick(late.Add(time.Second))
	running := pod.DeepCopy()
	running.Status.Phase = corev1.PodRunning
	s.onPodFetched(running, late)
	if got := s.states(); len(got) > 0 || !slices.Equal(s.deleted, []string{pod.Name + "?"}) {
		t.Fatalf("running pod: updates = %v, deletes = %q; want no update and one conditional delete", got, s.deleted)
	}
	s.onPodFetched(pod, late)
	if got := s.states(); !slices.Equal(got, []string{"TASK_FAILED"}) || s.deleted[len(s.deleted)-1] != pod.Name {
		t.Errorf("pending pod: updates = %v, deletes = %q; want TASK_FAILED and the pod deleted", got, s.deleted)
	}
}

func TestOnlyStartingPodsAreCheckedForTimeouts(t *testing.T) {
	s := newFakeCluster(t, "web")
	s.onNodeUpdate(aNode("n1", "4"))
	s.markConnected("")
	pod := s.launchApp(oneCPU)
	pod.UID = "u1"
	s.onCreateResult(pod.Name, pod, nil)

	s.tick(time.Now().Add(maxWatchLag))
	if !slices.Equal(s.deleted, []string{pod.Name + "?"}) {
		t.Errorf("requests = %q, want a read of the pod that the watch has missed", s.deleted)
	}

	for _, phase := range []corev1.PodPhase{corev1.PodRunning, corev1.PodPending} {
		pod.Status.Phase = phase
		s.onPodUpdate(packPod(pod))
		if got, want := len(s.startingPods) > 0, phase == corev1.PodPending; got != want {
			t.Errorf("a pod in the phase %s is checked: %t, want %t", phase, got, want)
		}
	}

	s.onPodDelete(pod)
	if len(s.startingPods) > 0 {
		t.Error("a deleted pod is still checked")
	}
}

// K-18: the API server's reason for rejecting a malformed pod becomes the task's final status message.
func TestRejectedPod(t *testing.T) {
	s := newFakeCluster(t, "web")
	s.onNodeUpdate(aNode("n1", "4"))
	s.markConnected("")
	pod := s.launchApp(oneCPU)
	s.cluster.onCreateResult(pod.Name, nil, fmt.Errorf("invalid value"))
	got := takeEvents[offers.StatusUpdate](s)
	if len(got) != 1 || got[0].State != "TASK_FAILED" ||
		got[0].Message != "Kubernetes rejected the pod: invalid value" {
		t.Errorf("unexpected status updates %+v", got)
	}
}

// K-02: the last two terminated pods of an app are kept for a day.
func TestTerminatedPodsAreRetained(t *testing.T) {
	s := newFakeCluster(t, "web")
	old := func(name, app string, age time.Duration) *corev1.Pod {
		p := aPod(name, "n1", "1")
		p.Labels = map[string]string{translate.LabelApp: app}
		p.Status.Phase = corev1.PodFailed
		p.Status.Conditions = []corev1.PodCondition{{Type: corev1.ContainersReady,
			LastTransitionTime: metav1.NewTime(s.now.Add(-age))}}
		return p
	}
	for _, p := range []*corev1.Pod{old("a1", "a", time.Minute), old("a2", "a", time.Hour), old("a3", "a", 2*time.Hour),
		old("b1", "b", 25*time.Hour), old("c1", "c", 23*time.Hour)} {
		s.onPodUpdate(packPod(p))
	}
	s.sweepPods(s.now)
	slices.Sort(s.deleted)
	if want := []string{"a3", "b1"}; !slices.Equal(s.deleted, want) {
		t.Errorf("deleted %q, want %q", s.deleted, want)
	}
}

func TestPodsOfDeletedJobsAreRemoved(t *testing.T) {
	const run, element = "/20261226115512JPVdo", "/build/20261226115512QrZMJ"
	s := newFakeCluster(t)
	s.cfg.Jobs = func() []core.JobKey { return []core.JobKey{"metronome/reports", "workflow/flow"} }
	for name, path := range map[string]string{"job": "/reports" + run, "step": "/flow" + run + element, "app": "/web",
		"deleted-job": "/reports/daily" + run, "deleted-step": "/old" + run + element} {
		p := aPod(name, "n1", "1")
		p.Annotations = map[string]string{translate.AnnotationApp: path}
		p.Status.Phase = corev1.PodSucceeded
		p.Status.Conditions = []corev1.PodCondition{{Type: corev1.ContainersReady, LastTransitionTime: metav1.NewTime(s.now)}}
		s.onPodUpdate(packPod(p))
	}
	s.sweepPods(s.now)
	slices.Sort(s.deleted)
	if want := []string{"deleted-job", "deleted-step"}; !slices.Equal(s.deleted, want) {
		t.Errorf("deleted %q, want %q", s.deleted, want)
	}
}

// match matches an instance against the only offer and responds with the result.
func (s *fakeCluster) match(spec core.RunSpec, i *core.Instance) (offers.Offer, offers.Match) {
	s.t.Helper()
	o := s.newOffers()
	if len(o) != 1 {
		s.t.Fatalf("%d offers", len(o))
	}
	cfg := &offers.Config{FrameworkID: "fw", Principal: principal, AcceptedRolesDefault: "any"}
	m := offers.TryMatch(cfg, core.NewTimestamp(s.now), rand.New(rand.NewPCG(1, 1)), &o[0], o[0].Resources,
		&offers.Need{Spec: spec, Instance: i})
	if m.Operations == nil {
		s.t.Fatalf("no match: %v %s; offered %+v", m.Reasons, m.Problem, o[0].Resources)
	}
	s.accept(s.now, offers.Accept{OfferIDs: []string{o[0].ID}, AgentID: o[0].Agent.ID, Operations: m.Operations})
	return o[0], m
}

// K-12, K-27: a resident instance gets a claim. The claim is offered on one node until the instance runs, and again
// after it terminates.
func TestResident(t *testing.T) {
	s := newFakeCluster(t, "web")
	s.onNodeUpdate(aNode("n1", "4"))
	s.markConnected("")
	spec := spectest.Parse(t, []byte(`{"cmd":"x","networks":[{"mode":"host"}],"portDefinitions":[{"port":0}],"cpus":1,"mem":64,
		"container":{"type":"MESOS","volumes":[{"containerPath":"data","mode":"RW","persistent":{"type":"root","size":100}}]}}`))
	i := &core.Instance{ID: core.NewInstanceID(spec.SpecID(), "1"), Spec: spec.SpecID(), Role: "web"}
	_, m := s.match(spec, i)
	if len(s.claims) != 1 || s.claims[0].Spec.Resources.Requests.Storage().String() != "100Mi" {
		t.Fatalf("claims %+v", s.claims)
	}
	i.Reservation = m.Reservation
	s.onClaimUpdate(s.claims[0])
	o, _ := s.match(spec, i)
	if got := amountOf(o, "cpus"); got != 4 {
		t.Errorf("offered cpus = %v, want 4 including the reservation", got)
	}
	pod := s.made[0]
	if got := translate.ClaimsOf(pod); !slices.Equal(got, []string{s.claims[0].Name}) {
		t.Errorf("the pod mounts %v", got)
	}
	shows := func() (found bool) {
		for _, o := range s.newOffers() {
			ids := offers.ReservationIDs(func(_, _ string) bool { return true }, &o)
			found = found || slices.Contains(ids, string(i.ID))
			s.decline(s.now, []string{o.ID}, 120)
		}
		return found
	}
	if shows() {
		t.Error("a claim is offered that is in use")
	}
	s.onNodeUpdate(aNode("a0", "4"))
	if shows() {
		t.Error("a claim is offered elsewhere while it is in use")
	}
	pod.UID, pod.Spec.NodeName, pod.Status.Phase = "u1", "n1", corev1.PodFailed
	s.onPodUpdate(packPod(pod))
	if !shows() || s.reservations[string(i.ID)].Node != "n1" {
		t.Error("the claim was not offered again on its original node")
	}
	destroy := []offers.Operation{{Destroy: []offers.Resource{s.reservations[string(i.ID)].Volume}}}
	s.applyVolumeOperations("n1", destroy)
	s.sweepClaims()
	deletion := "claim " + s.claims[0].Name
	if !slices.Equal(s.deleted[len(s.deleted)-2:], []string{deletion, deletion}) || shows() {
		t.Errorf("K-27: writes = %q, want the deletion to be repeated, and no further offer of the claim", s.deleted)
	}
}

// K-03: the reason why a pod cannot start is reported once, however often the pod changes.
func TestStartFailureIsReportedOnce(t *testing.T) {
	s := newFakeCluster(t, "web")
	s.onNodeUpdate(aNode("n1", "4"))
	s.markConnected("")
	pod := s.launchApp(oneCPU)
	pod.UID, pod.Spec.NodeName, pod.Status.Phase = "u1", "n1", corev1.PodPending
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: translate.AppContainer, State: corev1.ContainerState{
		Waiting: &corev1.ContainerStateWaiting{Reason: "ErrImagePull", Message: "not found"}}}}
	for range 3 {
		s.onPodUpdate(packPod(pod))
	}
	if got := takeEvents[offers.StatusUpdate](s); len(got) != 1 || got[0].Reason != offers.LaunchFailed {
		t.Errorf("unexpected status updates %+v", got)
	}
}
