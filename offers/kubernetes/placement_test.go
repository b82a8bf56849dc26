package kubernetes

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/spectest"
	"stadion/offers/kubernetes/translate"
)

// rackNode returns the node nN with the address 10.0.0.N.
func rackNode(n int, rack string, edit ...func(*corev1.Node)) *corev1.Node {
	o := aNode(fmt.Sprint("n", n), "4")
	o.Labels[corev1.LabelHostname] = o.Name
	o.Labels["example.com/rack"] = rack
	o.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: fmt.Sprint("10.0.0.", n)}}
	for _, e := range edit {
		e(o)
	}
	return o
}

// newRacks returns a cluster with n1 and n2 in the rack r1, n3 in r2 and n4 in s1. The peers of every instance run on the given nodes.
func newRacks(t *testing.T, peers ...string) *fakeCluster {
	s := newFakeCluster(t, "web")
	for n, rack := range []string{"r1", "r1", "r2", "s1"} {
		s.onNodeUpdate(rackNode(n+1, rack))
	}
	s.markConnected("")

	s.cfg.Scope = func(_ core.InstanceID, spec core.RunSpec) *offers.Scope {
		scope := offers.NewScope(&offers.Config{}, spec)
		for n, name := range peers {
			placed := offers.Placed{Instance: core.InstanceID(fmt.Sprint(n)), Version: spec.SpecVersion(), Agent: s.nodes[name].agent}
			scope.AddPeer(offers.Peer{Placed: placed, Config: spec.SpecVersionInfo().LastConfigChangeAt})
		}
		return scope
	}
	return s
}

func constrained(t *testing.T, fields string) *core.App {
	return spectest.Parse(t, []byte(`{"cmd":"x","networks":[{"mode":"host"}],"cpus":1,"mem":64,"instances":6,`+fields+`}`)).(*core.App)
}

// podOnN1 returns the pod of a launch for which the scheduler has chosen n1.
func (s *fakeCluster) podOnN1(spec core.RunSpec) *corev1.Pod {
	s.t.Helper()
	n := s.nodes["n1"]
	n.lastRole = spec.SpecRole()

	op := launch(s.t, s.cfg, spec)
	op.Launch.AgentID = "n1"
	for i, v := range op.Launch.Command.Env {
		if v.Name == "HOST" && v.Value == translate.SampleName {
			op.Launch.Command.Env[i].Value = n.agent.Host
		}
	}

	pod, err := s.cfg.BuildPod("fw", "n1", op)
	if err != nil {
		s.t.Fatal(err)
	}
	s.placeLaunch(pod, spec, "", n)
	return pod
}

func (s *fakeCluster) placeholdersOf(spec core.RunSpec, count int, volumes ...string) []*corev1.Pod {
	return s.buildPlaceholders([]demand{{spec, &core.Instance{}, count, s.cfg.samplePod(spec), volumes}})
}

func placeholderOf(t *testing.T, c *Config, spec core.RunSpec) *corev1.Pod {
	s := newFakeCluster(t)
	s.cfg = c
	return s.placeholdersOf(spec, 1)[0]
}

// describeRules lists the nodes that a pod's affinity admits, followed by its rules about other pods. The nodes include
// "new", which the cluster does not know. It is in the rack x1.
func (s *fakeCluster) describeRules(pod *corev1.Pod) string {
	var parts []string
	for name, n := range s.nodes {
		if admitsNode(pod, n) {
			parts = append(parts, name)
		}
	}
	slices.Sort(parts)

	var added node
	added.update(s.cfg, rackNode(9, "x1"))
	if admitsNode(pod, &added) {
		parts = append(parts, "new")
	}

	short := func(key string) string { return key[strings.Index(key, "/")+1:] }
	if a := pod.Spec.Affinity; a != nil && a.PodAntiAffinity != nil {
		for _, term := range a.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution {
			parts = append(parts, fmt.Sprintf("avoid:%s/%s", term.LabelSelector.MatchExpressions[0].Key, short(term.TopologyKey)))
		}
	}
	for _, rule := range pod.Spec.TopologySpreadConstraints {
		parts = append(parts, fmt.Sprintf("max:%d/%s", rule.MaxSkew, short(rule.TopologyKey)))
	}
	return strings.ReplaceAll(strings.Join(parts, " "), "stadion.io/", "")
}

// K-16: a pod may run wherever its constraints hold, and nowhere else.
func TestRulesOfLaunches(t *testing.T) {
	for _, c := range []struct{ constraints, peers, want string }{
		{``, "", "n1 n2 n3 n4 new"},
		{`["@engine","IS","kubernetes"]`, "", "n1 n2 n3 n4 new"},
		{`["rack","IS","r1"]`, "", "n1 n2"},
		{`["example.com/rack","CLUSTER","r1"]`, "", "n1 n2"},
		{`["rack","LIKE","r[0-9]+"]`, "", "n1 n2 n3"},
		{`["rack","LIKE","r1|x1"]`, "", "n1 n2 new"},
		{`["rack","UNLIKE","s.*"]`, "", "n1 n2 n3 new"},
		{`["hostname","CLUSTER","10.0.0.1"]`, "", "n1"},
		{`["hostname","UNLIKE","10.0.0.[23]"]`, "", "n1 n4 new"},
		{`["hostname","UNIQUE"]`, "n2", "n1 n2 n3 n4 new avoid:config/hostname"},
		{`["hostname","MAX_PER","2"]`, "n2", "n1 n2 n3 n4 new max:2/hostname"},
		{`["hostname","GROUP_BY"]`, "n1 n2", "n1 n2 n3 n4 new max:2/hostname"},
		{`["hostname","GROUP_BY"],["hostname","MAX_PER","3"]`, "", "n1 n2 n3 n4 new max:1/hostname"},
		{`["hostname","GROUP_BY","6"]`, "n2", "n1 n2 n3 n4 new max:1/hostname"},
		{`["hostname","GROUP_BY","2"]`, "n2", "n1"},
		{`["rack","UNIQUE"]`, "n3", "n1 n2 n4 new max:1/rack"},
		{`["rack","MAX_PER","2"]`, "n2 n3 n3 n4", "n1 n2 n4 new max:2/rack"},
		{`["rack","GROUP_BY"]`, "n3", "n1 n2"},
		{`["rack","CLUSTER"]`, "", "n1 n2"},
	} {
		s := newRacks(t, strings.Fields(c.peers)...)
		pod := s.podOnN1(constrained(t, `"constraints":[`+c.constraints+`]`))
		if got := s.describeRules(pod); got != c.want || translate.ChosenNode(&pod.Spec) != "n1" {
			t.Errorf("rules for %s beside %q = %q, want %q and a preference for n1", c.constraints, c.peers, got, c.want)
		}
	}
}

// K-16: the rules of the server apply too. A rule that Kubernetes cannot express ties the pod to its node.
func TestRulesOfTheServer(t *testing.T) {
	label := func(n int, key, value string) func(*fakeCluster) {
		return func(s *fakeCluster) {
			s.onNodeUpdate(rackNode(n, "r1", func(o *corev1.Node) { o.Labels[key] = value }))
		}
	}
	reserve := func(o *corev1.Node) { o.Spec.Taints = []corev1.Taint{{Key: translate.TaintRole, Value: "web"}} }

	for name, c := range map[string]struct {
		change       func(*fakeCluster)
		fields, want string
	}{
		"node selector":      {change: label(2, "kubernetes.io/os", "windows"), want: "n1 n3 n4 new"},
		"other region":       {change: label(2, corev1.LabelTopologyRegion, "far"), want: "n1 n3 n4 new"},
		"other host name":    {change: label(2, labelHostname, "two"), want: "n1 n3 n4 new"},
		"own host name":      {change: label(1, labelHostname, "one"), want: "n1"},
		"overridden HOST":    {change: label(1, labelHostname, "one"), fields: `,"env":{"HOST":"a"}`, want: "n1 n2 n3 n4 new"},
		"two keys for field": {change: label(2, "rack", "r1"), fields: `,"constraints":[["rack","IS","r1"]]`, want: "n1"},
		"node that has not reported": {want: "n1 n2 n3 n4 new", change: func(s *fakeCluster) {
			s.onNodeUpdate(rackNode(2, "r1", func(o *corev1.Node) { o.Status = corev1.NodeStatus{} }))
		}},
		"short work": {want: "n1 n2 n3 new", change: func(s *fakeCluster) {
			s.cfg.ShortWorkAgents = offers.ShortWorkAgents{Name: "rack", Value: "s1"}
		}},
		"GPUs": {want: "n1 n3 n4 new", change: func(s *fakeCluster) {
			s.onNodeUpdate(rackNode(2, "r1", func(o *corev1.Node) { o.Status.Allocatable["nvidia.com/gpu"] = resource.MustParse("1") }))
		}},
		"drained": {want: "n1 n2 n4 new", change: func(s *fakeCluster) {
			s.cfg.Scope = func(_ core.InstanceID, spec core.RunSpec) *offers.Scope {
				scope := offers.NewScope(&offers.Config{}, spec)
				scope.IsDrained = func(id string) bool { return id == "n3" }
				return scope
			}
		}},
		"only reserved resources": {fields: `,"acceptedResourceRoles":["web"]`, want: "n1 n3", change: func(s *fakeCluster) {
			s.onNodeUpdate(rackNode(1, "r1", reserve))
			s.onNodeUpdate(rackNode(3, "r2", reserve))
		}},
		"too many values": {fields: `,"constraints":[["hostname","LIKE","10.*"]]`, want: "n1", change: func(s *fakeCluster) {
			for n := range 101 {
				s.onNodeUpdate(rackNode(n+10, "r1"))
			}
		}},
	} {
		s := newRacks(t)
		c.change(s)
		if got := s.describeRules(s.podOnN1(constrained(t, `"role":"web"`+c.fields))); got != c.want {
			t.Errorf("%s: rules = %q, want %q", name, got, c.want)
		}
	}
}

func TestPodForUnreservedResourcesAvoidsReservedNodes(t *testing.T) {
	for accepted, want := range map[string]bool{`["*"]`: false, `["*","web"]`: true} {
		pod := newRacks(t).podOnN1(constrained(t, `"role":"web","acceptedResourceRoles":`+accepted))
		got := slices.ContainsFunc(pod.Spec.Tolerations, func(t corev1.Toleration) bool { return t.Key == translate.TaintRole })
		if got != want {
			t.Errorf("toleration for the role with %s = %v, want %v", accepted, got, want)
		}
	}
}

// A pod counts its own configuration and equivalent older ones. A newer one must be free to share its node.
func TestPeerPodsOmitNewerConfigurations(t *testing.T) {
	app := constrained(t, `"constraints":[["hostname","UNIQUE"]]`)
	app.VersionInfo = &core.VersionInfo{LastConfigChangeAt: 3, SameConfigAs: []core.Timestamp{1}}
	scope := offers.NewScope(&offers.Config{}, app)
	for version := range core.Timestamp(4) {
		scope.AddPeer(offers.Peer{Placed: offers.Placed{Version: version + 1}, Config: version + 1})
	}

	if got := peerPods(scope).LabelSelector.MatchExpressions[0].Values; !slices.Equal(got, []string{"1", "3"}) {
		t.Errorf("selected configurations = %v, want 1 and 3", got)
	}
}

// K-16: nothing but the preference names the chosen node.
func TestPodFollowsItsNode(t *testing.T) {
	pod := newRacks(t).podOnN1(constrained(t, `"portDefinitions":[{"port":0}],"healthChecks":[{"protocol":"HTTP","portIndex":0}]`))
	pod.Spec.Affinity = nil

	text := pod.Spec.String()
	for _, stale := range []string{"10.0.0.1", "0a00:0001", "Value:n1"} {
		if strings.Contains(text, stale) {
			t.Errorf("the pod contains %q: %s", stale, text)
		}
	}
	if !strings.Contains(text, "status.hostIP") || !strings.Contains(text, "spec.nodeName") {
		t.Errorf("the pod lacks the fields of its node: %s", text)
	}
}

// K-16: the scheduler learns at once that Kubernetes has bound a pod elsewhere, and the chosen node is free again.
func TestPodOnAnotherNode(t *testing.T) {
	s := newFakeCluster(t, "web")
	s.onNodeUpdate(aNode("n1", "4"))
	s.markConnected("")
	pod := s.launchApp(oneCPU)
	s.onNodeUpdate(aNode("n2", "4"))

	pod.UID, pod.Status.Phase = "u1", corev1.PodPending
	s.onPodUpdate(packPod(pod))
	s.states()
	pod.Spec.NodeName = "n2"
	s.onPodUpdate(packPod(pod))

	if got := takeEvents[offers.StatusUpdate](s); len(got) != 1 || got[0].Agent.ID != "n2" {
		t.Errorf("updates = %+v, want one with the agent n2", got)
	}
	if chosen, bound := s.nodes["n1"].available().cpus, s.nodes["n2"].available().cpus; chosen != 4000 || bound != 3000 {
		t.Errorf("free CPUs = %d and %d thousandths, want 4000 and 3000", chosen, bound)
	}
}

// An unschedulable pod that had to stay in one rack does not keep later launches out of the other racks.
func TestOwnRulesExcludeNoNodes(t *testing.T) {
	s := newRacks(t)
	spec := constrained(t, `"constraints":[["rack","GROUP_BY"]]`)
	o := s.podOnN1(spec)
	translate.RequireLabel(&o.Spec, corev1.LabelHostname, corev1.NodeSelectorOpNotIn, "n1", "n4") // from a webhook

	p := newAdoptedPod(o)
	p.node = "n1"
	s.excludeNodes(p, o, "", s.now)
	if got := s.cfg.PolicyOf(spec.SpecID()).Excluded; len(got) != 2 || !got["n1"] || !got["n4"] {
		t.Errorf("excluded nodes = %v, want n1 and n4", got)
	}
}

// K-17: a placeholder fits only where its instance could run.
func TestRulesOfPlaceholders(t *testing.T) {
	for _, c := range []struct{ constraints, peers, want string }{
		{`["rack","CLUSTER","x1"]`, "", "new"},
		{`["rack","LIKE","x.*"]`, "", "new"},
		{`["rack","LIKE","s.*"]`, "", "n4"},
		{`["hostname","CLUSTER","10.0.0.1"]`, "", "n1"},
		{`["hostname","UNLIKE","10.0.0.1"]`, "", "n2 n3 n4 new"},
		{`["hostname","UNIQUE"]`, "n1", "n1 n2 n3 n4 new avoid:waiting/hostname avoid:config/hostname"},
		{`["hostname","MAX_PER","2"]`, "n1 n1", "n1 n2 n3 n4 new avoid:config/hostname max:2/hostname"},
		{`["rack","UNIQUE"]`, "n1 n3 n4", "new avoid:waiting/rack"},
		{`["rack","MAX_PER","2"]`, "n1 n2 n3", "n3 n4 new max:2/rack"},
		{`["rack","GROUP_BY","2"]`, "n1 n1 n2 n3", "n3 max:3/rack"},
		{`["rack","CLUSTER"]`, "n3", "n3"},
	} {
		s := newRacks(t, strings.Fields(c.peers)...)
		pods := s.placeholdersOf(constrained(t, `"constraints":[`+c.constraints+`]`), 2)
		if got := s.describeRules(pods[0]); got != c.want || pods[0].Name == pods[1].Name {
			t.Errorf("rules for %s beside %q = %q, want %q and two names", c.constraints, c.peers, got, c.want)
		}
	}
}

// K-17: a placeholder avoids the users of its fixed port, unless every new node would have one too.
func TestPlaceholderWithFixedPort(t *testing.T) {
	s := newRacks(t)
	daemon := aPod("daemon", "n2", "1")
	daemon.OwnerReferences = []metav1.OwnerReference{{Kind: "DaemonSet", Controller: new(true)}}
	for _, p := range []*corev1.Pod{aPod("other", "n1", "1"), daemon, aPod("large", "n3", "4")} {
		trimForeignPod(p)
		s.onForeignPodUpdate(p)
	}

	pod := s.placeholdersOf(constrained(t, `"requirePorts":true,"portDefinitions":[{"port":21005}]`), 1)[0]
	if got, want := s.describeRules(pod), "n2 n3 n4 new avoid:port.21005/hostname avoid:app/hostname"; got != want {
		t.Errorf("rules = %q, want %q", got, want)
	}
}

func rackVolume(rack string) *corev1.PersistentVolume {
	var spec corev1.PodSpec
	translate.RequireLabel(&spec, "example.com/rack", corev1.NodeSelectorOpIn, rack)
	required := &corev1.NodeSelector{NodeSelectorTerms: translate.RequiredNodeTerms(&spec)}
	return &corev1.PersistentVolume{Spec: corev1.PersistentVolumeSpec{NodeAffinity: &corev1.VolumeNodeAffinity{Required: required}}}
}

func TestPlaceholderFollowsItsVolume(t *testing.T) {
	s := newRacks(t)
	s.persistentVolumes["disk"] = rackVolume("r2")
	if got := s.describeRules(s.placeholdersOf(constrained(t, `"constraints":[]`), 1, "disk")[0]); got != "n3" {
		t.Errorf("rules = %q, want n3", got)
	}
}

// The placeholder of a run selects the dedicated nodes, and that of an app avoids them.
func TestPlaceholderFollowsDedicatedNodes(t *testing.T) {
	s := newRacks(t)
	s.cfg.ShortWorkAgents = offers.ShortWorkAgents{Name: "rack", Value: "r1"}
	app := constrained(t, `"constraints":[]`)
	for id, want := range map[core.PathID]string{"/web": "n3 n4 new", "/backup/20260101000000Abcde": "n1 n2"} {
		app.ID = id
		if got := s.describeRules(s.placeholdersOf(app, 1)[0]); got != want {
			t.Errorf("rules for %s = %q, want %q", id, got, want)
		}
	}
}

// K-12: a claim is offered on a node that has room and satisfies the constraints, such as one that an autoscaler has added.
func TestClaimMovesToUsableNode(t *testing.T) {
	s := newRacks(t, "n2")
	s.persistentVolumes["disk"] = rackVolume("r1")
	claim := &corev1.PersistentVolumeClaim{Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "disk"}}
	r := &reservation{
		claimRecord: claimRecord{Role: "web", Node: "n1", Beside: []offers.Resource{{Name: "cpus", Value: 1}}},
		claims:      map[string]*corev1.PersistentVolumeClaim{"data": claim},
		scope:       s.cfg.Scope("", constrained(t, `"constraints":[["hostname","UNIQUE"]]`)),
	}
	s.onForeignPodUpdate(aPod("large", "n1", "4"))
	if got := s.nodeFor(r).agent.ID; got != "n1" {
		t.Errorf("node without an alternative = %s, want n1", got)
	}

	s.onNodeUpdate(rackNode(5, "r1"))
	if got := s.nodeFor(r).agent.ID; got != "n5" {
		t.Errorf("node = %s, want n5", got)
	}
}

func TestPlaceholdersAreLimited(t *testing.T) {
	c := testConfig()
	c.Waiting = func() iter.Seq2[core.RunSpec, []*core.Instance] {
		return func(yield func(core.RunSpec, []*core.Instance) bool) {
			for yield(constrained(t, `"constraints":[]`), make([]*core.Instance, maxPlaceholdersPerApp+1)) {
			}
		}
	}

	demands := newAppObjects(&Driver{cfg: *c}).listDemands(t.Context())
	if len(demands) != maxPlaceholders/maxPlaceholdersPerApp || demands[0].count != maxPlaceholdersPerApp {
		t.Errorf("%d demands for %d pods each, want the limits", len(demands), demands[0].count)
	}
}
