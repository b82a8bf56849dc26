package machine

import (
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/status/explain"
	"stadion/offers"
)

// withPolicy gives the specs in the group /ml the policy that the pointer refers to.
func withPolicy(policy **offers.Policy) func(*Config) {
	return func(c *Config) {
		c.Offers.PolicyOf = func(id core.PathID) *offers.Policy {
			if id.Parent() == "/ml" {
				return *policy
			}
			return nil
		}
	}
}

func (r *rig) offerTainted(agent string) *Batch {
	o := r.offerOf(agent)
	o.Taints = []offers.Taint{{Key: "gpu", Value: "true", Effect: "NoSchedule"}}
	return r.do(EngineEvent{Event: offers.ResourceOffers{Offers: []offers.Offer{o}}})
}

// K-50: a tainted agent is used only by the group that tolerates it, from the moment that its policy changes.
func TestTaintedAgent(t *testing.T) {
	var policy *offers.Policy
	r := newRig(t, withPolicy(&policy))
	r.put(`{"id":"/web"}`)
	r.put(`{"id":"/ml/train"}`)
	if got := launches(r.offerTainted("a")); len(got) > 0 {
		t.Errorf("launches without a toleration = %v, want none", got)
	}
	policy = &offers.Policy{Tolerations: []offers.Toleration{{Key: "gpu", IsWildcard: true}}}
	r.do(EngineEvent{Event: offers.PoliciesChanged{}})
	if got := launches(r.offerTainted("a")); len(got) != 1 || !strings.HasPrefix(string(got[0]), "ml_train.") {
		t.Errorf("launches with a toleration = %v, want one of /ml/train", got)
	}
}

// K-50: a diagnosis names a tainted agent that would fit, even if another agent is a closer match.
func TestExplainNamesTaint(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/web","cpus":2,"portDefinitions":[]}`)
	r.offerTainted("large")
	r.offer("small", offers.Resource{Name: "cpus", Value: 1.5}, offers.Resource{Name: "mem", Value: 1024})
	r.wait(time.Minute)
	spec, _ := r.m.state.Spec("/web")
	e := explain.Explain(&r.m.state.View, r.cfg.Offers, spec, r.now, nil)
	const want = "would fit on large but for the taint gpu=true:NoSchedule"
	if !strings.Contains(e.Text, want) || !strings.Contains(e.Diagnosis.Sentence, want) {
		t.Errorf("Explain = %q and %q, want both to contain %q", e.Text, e.Diagnosis.Sentence, want)
	}
}

// K-49: the resources that a policy adds limit the number of launches on an agent, but the tasks do not receive them.
func TestPolicyOverhead(t *testing.T) {
	for _, c := range []struct {
		policy offers.Policy
		want   int
	}{
		{offers.Policy{Overhead: core.Resources{CPUs: 1}}, 3},
		{offers.Policy{Overhead: core.Resources{CPUs: 1}, Minimum: core.Resources{CPUs: 3}}, 2},
		{offers.Policy{Engine: "other", Overhead: core.Resources{CPUs: 1}}, 7},
	} {
		r := newRig(t, withPolicy(new(&c.policy)))
		r.put(`{"id":"/ml/train","instances":10,"portDefinitions":[]}`)
		b := r.offer("a", offers.Resource{Name: "cpus", Value: 7}, offers.Resource{Name: "mem", Value: 4096})
		if got := len(launches(b)); got != c.want {
			t.Fatalf("launches with the policy %+v = %d, want %d", c.policy, got, c.want)
		}
		if got := calls[offers.Accept](b)[0].Operations[0].Launch.Resources; len(got) != 2 || got[0].Value != 1 {
			t.Errorf("resources of the task = %+v, want 1 CPU and its memory", got)
		}
	}
}

// K-51: on an agent with private ports, events and health checks use the instance's address and its container ports.
func TestPrivatePorts(t *testing.T) {
	r := newRig(t)
	r.agent("a").HasPrivatePorts = true
	r.put(`{"id":"/web","networks":[{"mode":"container/bridge"}],"portDefinitions":null,
		"container":{"portMappings":[{"containerPort":80,"hostPort":0},{"containerPort":81,"hostPort":31500}]},
		"healthChecks":[{"path":"/"},{"path":"/","port":31500}]}`)
	r.offer("a")
	b := r.status(r.ids("/web")[0], "TASK_RUNNING", func(u *offers.StatusUpdate) {
		u.IPs = []core.IPAddress{{Address: "10.0.0.7"}}
	})
	if e := b.Events[0].Body.(*core.StatusUpdated); e.Host != "10.0.0.7" || !slices.Equal(e.Ports, []int{80, 81}) {
		t.Errorf("status_update_event has %s and %v, want 10.0.0.7 and [80 81]", e.Host, e.Ports)
	}
	if p := b.Probes; len(p) != 2 || p[0].Host != "10.0.0.7" || p[0].Port != 80 || p[1].Host != "10.0.0.7" || p[1].Port != 81 {
		t.Errorf("probes = %+v, want 10.0.0.7:80 and 10.0.0.7:81", p)
	}
}

// K-16: an instance follows its task to another agent before the task runs, and keeps the network of its launch.
func TestTaskOnAnotherAgent(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/web"}`)
	r.offer("a")
	id := r.ids("/web")[0]
	r.status(id, "TASK_STAGING")

	other := &core.AgentInfo{ID: "S-other", Host: "other", HasPrivatePorts: true}
	b := r.status(id, "TASK_STAGING", func(u *offers.StatusUpdate) { u.Agent = other })
	if len(b.Events) == 0 || b.Events[0].Body.(*core.StatusUpdated).Host != "other" {
		t.Errorf("events = %+v, want a status update with the host other", b.Events)
	}

	b = r.status(id, "TASK_RUNNING", func(u *offers.StatusUpdate) { u.IPs = []core.IPAddress{{Address: "10.0.0.7"}} })
	if got := b.Events[0].Body.(*core.StatusUpdated).Host; got != "other" {
		t.Errorf("host of the running task = %s, want other", got)
	}
}
