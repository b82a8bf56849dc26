package machine

import (
	"slices"
	"testing"
	"time"

	"stadion/core"
	"stadion/offers"
)

const twoContainers = `{"id":"/pod","containers":[{"name":"one","resources":{"cpus":0.1,"mem":32}},{"name":"two","resources":{"cpus":0.1,"mem":32}}]}`

const checkedPod = `{"id":"/pod","containers":[{"name":"one","resources":{"cpus":0.1,"mem":32},"healthCheck":{"exec":{"command":{"shell":"true"}},"intervalSeconds":10}},
{"name":"two","resources":{"cpus":0.1,"mem":32},"healthCheck":{"exec":{"command":{"shell":"true"}},"intervalSeconds":10}},{"name":"three","resources":{"cpus":0.1,"mem":32}}]}`

// pod deploys a pod with one instance and lets its containers run on agent a.
func (r *rig) pod(text string) core.InstanceID {
	r.t.Helper()
	p := testPod(r.t, text)
	r.change(core.Change{Put: []core.RunSpec{p}})
	return r.launchAndRun(p.ID, "a")[0]
}

// podStatus reports the state of one container.
func (r *rig) podStatus(id core.InstanceID, container, taskState string, more ...func(*offers.StatusUpdate)) *Batch {
	r.t.Helper()
	n := r.get(id).Incarnation
	return r.status(id, taskState, append(more, ofTask(id.TaskID(container, n)))...)
}

// TestPodLifecycle checks that a pod starts with one LAUNCH_GROUP and one task per container, is deployed when all tasks
// run, and is killed as a whole.
func TestPodLifecycle(t *testing.T) {
	r := newRig(t)
	p := testPod(t, twoContainers)
	r.change(core.Change{Put: []core.RunSpec{p}})
	b := r.offer("a")
	id := r.ids("/pod")[0]
	want := []core.TaskID{id.TaskID("one", 1), id.TaskID("two", 1)}
	if got := launches(b); !slices.Equal(got, want) || len(r.get(id).Tasks) != 2 {
		t.Fatalf("launched %v", got)
	}
	r.podStatus(id, "one", "TASK_RUNNING")
	if c := r.get(id).Condition; c != core.Provisioned { // the least advanced task decides
		t.Errorf("condition %s", c)
	}
	r.podStatus(id, "two", "TASK_STARTING")
	if b = r.podStatus(id, "two", "TASK_RUNNING"); !hasEvent(b, "deployment_success") ||
		r.get(id).Condition != core.Running {
		t.Errorf("events = %v, want deployment_success and a running instance", eventTypes(b))
	}
	_, b, _ = r.request(KillInstances{IDs: []core.InstanceID{id}})
	if got := kills(b); !slices.Equal(got, want) {
		t.Errorf("kills %v", got)
	}
	r.podStatus(id, "one", "TASK_KILLED")
	if i := r.get(id); i.Condition != core.Running || i.IsScheduled() { // Running takes precedence over Killed
		t.Errorf("unexpected condition %s, scheduled = %v", i.Condition, i.IsScheduled())
	}
	r.podStatus(id, "two", "TASK_KILLED")
	if !r.get(id).IsScheduled() {
		t.Error("not waiting")
	}
	if got := launches(r.offer("a")); !slices.Equal(got, []core.TaskID{id.TaskID("one", 2), id.TaskID("two", 2)}) {
		t.Errorf("relaunched %v", got)
	}
}

// TestBrokenPod checks that one failed container fails the instance. The remaining containers are killed, and the
// instance is not relaunched until they have terminated (I3).
func TestBrokenPod(t *testing.T) {
	r := newRig(t)
	id := r.pod(twoContainers)
	b := r.podStatus(id, "one", "TASK_FAILED", message("boom"))
	if i := r.get(id); i.Condition != core.Failed || i.IsScheduled() || !i.IsLaunched() {
		t.Fatalf("unexpected condition %s, scheduled = %v", i.Condition, i.IsScheduled())
	}
	if got := kills(b); !slices.Equal(got, []core.TaskID{id.TaskID("two", 1)}) {
		t.Errorf("kills %v", got)
	}
	if f, ok := r.m.state.Failure("/pod"); !ok || f.TaskID != id.TaskID("one", 1) {
		t.Errorf("failure %+v", f)
	}
	r.wait(5 * time.Second)
	if got := launches(r.offer("a")); len(got) > 0 {
		t.Fatalf("relaunched while a container of the previous launch is running: %v", got)
	}
	r.crash()
	if got := kills(r.wait(31 * time.Second)); len(got) == 0 {
		t.Error("the remaining container was not killed after a failover")
	}
	r.podStatus(id, "two", "TASK_KILLED")
	if got := launches(r.offer("a")); len(got) != 2 {
		t.Errorf("relaunched %v", got)
	}
}

// TestFinishedContainer checks that the other containers keep running when one finishes. The instance is Finished when
// all of them are.
func TestFinishedContainer(t *testing.T) {
	r := newRig(t)
	id := r.pod(twoContainers)
	if b := r.podStatus(id, "one", "TASK_FINISHED"); r.get(id).Condition != core.Running || len(kills(b)) > 0 {
		t.Errorf("condition = %s, want Running and no kills", r.get(id).Condition)
	}
	r.podStatus(id, "two", "TASK_FINISHED")
	if i := r.get(id); i.Condition != core.Finished || !i.IsScheduled() {
		t.Errorf("condition = %s, want Finished and the instance scheduled again", i.Condition)
	}
}

// TestPodHealth checks that an upgrade waits until every container with a health check is healthy (D-01).
func TestPodHealth(t *testing.T) {
	r := newRig(t)
	id := r.pod(checkedPod)
	if r.m.state.DeploymentCount() != 1 {
		t.Fatal("done without health")
	}
	b := r.podStatus(id, "one", "TASK_RUNNING", health(core.Healthy))
	if r.m.state.DeploymentCount() != 1 || !hasEvent(b, "instance_health_changed_event") {
		t.Errorf("after the first container: %v", eventTypes(b))
	}
	if b = r.podStatus(id, "two", "TASK_RUNNING", health(core.Healthy)); !hasEvent(b, "deployment_success") {
		t.Errorf("after the second: %v", eventTypes(b))
	}
	b = r.podStatus(id, "two", "TASK_RUNNING", health(core.Unhealthy))
	// The server never kills an unhealthy pod.
	if r.get(id).Healthy != core.Unhealthy || !hasEvent(b, "instance_health_changed_event") || len(kills(b)) > 0 {
		t.Errorf("events = %v, want instance_health_changed_event, an unhealthy pod and no kills", eventTypes(b))
	}
}

// TestPodWipe checks that a wiped pod is decommissioned, its tasks are killed, and it is expunged when all of them have
// terminated (D-52).
func TestPodWipe(t *testing.T) {
	r := newRig(t)
	id := r.pod(twoContainers)
	_, b, _ := r.request(KillInstances{IDs: []core.InstanceID{id}, Wipe: true})
	if len(kills(b)) != 2 || len(b.Replies) != 0 {
		t.Errorf("got kills %v and %d replies, want 2 kills and no reply", kills(b), len(b.Replies))
	}
	r.podStatus(id, "one", "TASK_FAILED")
	if r.isExpunged(id) {
		t.Fatal("the instance was expunged while a container is running")
	}
	b = r.podStatus(id, "two", "TASK_KILLED")
	if !r.isExpunged(id) || len(b.Replies) != 1 || r.m.state.Counts("/pod").Waiting != 1 {
		t.Errorf("expunged = %v, %d replies; want true, 1 reply and 1 waiting instance", r.isExpunged(id), len(b.Replies))
	}
}

// TestFinishedContainerHealth checks that an upgrade does not wait for the health of a finished container, whether or
// not it reported any. Only running containers determine the health of an instance.
func TestFinishedContainerHealth(t *testing.T) {
	for _, reported := range []bool{false, true} {
		r := newRig(t)
		id := r.pod(checkedPod)
		if reported {
			r.podStatus(id, "one", "TASK_RUNNING", health(core.Healthy))
		}
		r.podStatus(id, "one", "TASK_FINISHED")
		if r.m.state.DeploymentCount() != 1 {
			t.Fatal("done although a container that runs has not reported its health")
		}
		if b := r.podStatus(id, "two", "TASK_RUNNING", health(core.Healthy)); !hasEvent(b, "deployment_success") {
			t.Errorf("reported %v: %v", reported, eventTypes(b))
		}
	}
}

// TestPodHealthChangeIsPublishedOnce checks that each change of a pod's health produces one event (Appendix C).
func TestPodHealthChangeIsPublishedOnce(t *testing.T) {
	r := newRig(t)
	id := r.pod(checkedPod)
	for _, h := range []core.Health{core.Healthy, core.Unhealthy} {
		n := 0
		for _, name := range eventTypes(r.podStatus(id, "one", "TASK_RUNNING", health(h))) {
			if name == "instance_health_changed_event" {
				n++
			}
		}
		if n != 1 {
			t.Errorf("%d events", n)
		}
	}
}

// If two PUT requests both found no pod, only the one that creates it reports the creation in its response and its
// event.
func TestPodIsCreatedOnce(t *testing.T) {
	r := newRig(t)
	for n, event := range []string{"pod_created_event", "pod_updated_event"} {
		res, b, err := r.request(UpdateTree{Base: r.m.state.TreeVersion(),
			Change: core.Change{Put: []core.RunSpec{testPod(t, twoContainers)}, Force: true},
			Origin: &RequestOrigin{Event: "pod_updated_event"}})
		if err != nil || res.(UpdateResult).Created != (n == 0) || !hasEvent(b, event) {
			t.Errorf("PUT %d: %+v, %v, events %v", n+1, res, err, eventTypes(b))
		}
	}
}

// A pod whose container fails just before its agent is lost is replaced according to its unreachable strategy.
func TestBrokenPodOnLostAgentIsReplaced(t *testing.T) {
	r := newRig(t)
	id := r.pod(twoContainers)
	r.podStatus(id, "one", "TASK_FAILED")
	r.podStatus(id, "two", "TASK_UNREACHABLE")
	r.wait(time.Minute)
	if got := launches(r.offer("b")); len(got) != 2 || !r.isExpunged(id) {
		t.Errorf("launched %v; instances: %v", got, r.ids("/pod"))
	}
}
