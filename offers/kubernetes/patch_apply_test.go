package kubernetes

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"stadion/core"
	"stadion/offers"
)

const testPatches = `
/:
  metadata: {labels: {cost-center: shared, tier: all}}
  spec:
    imagePullSecrets: [{name: mirror}]
/prod:
  metadata: {labels: {cost-center: prod}}
  spec:
    serviceAccountName: prod
    securityContext: {fsGroup: 2000}
    tolerations: [{key: dedicated, value: prod, effect: NoSchedule}]
    volumes: [{name: certificates, emptyDir: {}}]
    initContainers:
    - {name: "*", securityContext: {readOnlyRootFilesystem: true}}
    - {name: certificates, image: vault, resources: {limits: {cpu: "2"}}}
    - {name: proxy, image: envoy, restartPolicy: Always, resources: {requests: {cpu: 100m, memory: 64Mi}}}
    containers:
    - {name: logs, image: vector, resources: {requests: {cpu: 200m}}}
    - name: "*"
      securityContext: {runAsUser: 2000}
      volumeMounts: [{name: certificates, mountPath: /certificates}]
`

const fetchingApp = `{"cmd":"x","user":"web","networks":[{"mode":"host"}],"labels":{"cost-center":"free"},
	"fetch":[{"uri":"http://files/a"}]}`

func loadPatches(t *testing.T, p *PodPatches, text string) error {
	t.Helper()
	file := filepath.Join(t.TempDir(), "patches.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return p.Load(file)
}

func withPatches(t *testing.T, c *Config, text string) *Config {
	t.Helper()
	c.Patches = &PodPatches{}
	if err := loadPatches(t, c.Patches, text); err != nil {
		t.Fatal(err)
	}
	return c
}

func podOfSpec(t *testing.T, c *Config, spec core.RunSpec) *corev1.Pod {
	t.Helper()
	pod, err := c.buildPod("fw", "node1", launch(t, c, spec))
	if err != nil {
		t.Fatal(err)
	}
	return pod
}

func containerNames(pod *corev1.Pod) (names []string) {
	for _, c := range allContainers(pod) {
		names = append(names, c.Name)
	}
	return names
}

// K-49: the patches of all enclosing groups apply, override the definition, and keep the settings of the driver.
func TestPodPatch(t *testing.T) {
	spec := definition(t, []byte(fetchingApp))
	plain, pod := podOfSpec(t, testConfig(), spec), podOfSpec(t, withPatches(t, testConfig(), testPatches), spec)
	got, want := containerNames(pod), []string{"certificates", "proxy", "stadion-fetch-0", "app", "logs"}
	if !slices.Equal(got, want) {
		t.Fatalf("containers = %v, want %v", got, want)
	}
	s, app := pod.Spec, pod.Spec.Containers[0]
	for name, isTrue := range map[string]bool{
		"the label of the inner group wins":    pod.Labels["cost-center"] == "prod",
		"the label of the outer group is set":  pod.Labels["tier"] == "all",
		"the driver's labels are kept":         pod.Labels[labelApp] == plain.Labels[labelApp],
		"the service account is set":           s.ServiceAccountName == "prod" && *s.SecurityContext.FSGroup == 2000,
		"the pull secrets are merged":          len(s.ImagePullSecrets) == 2,
		"the tolerations are merged":           len(s.Tolerations) == len(plain.Spec.Tolerations)+1,
		"the user of the patch wins":           *app.SecurityContext.RunAsUser == 2000,
		"the mounts are merged":                len(app.VolumeMounts) == len(plain.Spec.Containers[0].VolumeMounts)+1,
		"the wildcard reaches the fetcher":     *s.InitContainers[2].SecurityContext.ReadOnlyRootFilesystem,
		"the wildcard skips added containers":  s.Containers[1].SecurityContext == nil,
		"the node and restart policy are kept": chosenNode(pod) == "node1" && s.RestartPolicy == corev1.RestartPolicyNever,
	} {
		if !isTrue {
			t.Errorf("buildPod = %v, want that %s", pod, name)
		}
	}
}

// K-49: the scheduler charges an instance as much as Kubernetes charges its patched pod.
func TestPodPatchResources(t *testing.T) {
	c := withPatches(t, testConfig(), testPatches)
	for _, cpus := range []string{"0.5", "4"} {
		spec := definition(t, []byte(`{"cmd":"x","networks":[{"mode":"host"}],"cpus":`+cpus+`}`))
		own := c.podRequests(podOfSpec(t, testConfig(), spec))
		if got, want := own.withPolicy(c.Patches.PolicyOf(spec.SpecID())), c.podRequests(podOfSpec(t, c, spec)); got != want {
			t.Errorf("resources with the policy for %s CPUs = %+v, want %+v", cpus, got, want)
		}
	}
}

// K-49: a patch reaches the runs of a job in its group, placeholders and the export, but no other group.
func TestPodPatchScope(t *testing.T) {
	c := withPatches(t, testConfig(), testPatches)
	for id, want := range map[core.PathID]string{"/prod/backup/20260101000000Abcde": "prod", "/production/web": "", "/web": ""} {
		app := definition(t, []byte(fetchingApp)).(*core.App)
		app.ID = id
		if got := podOfSpec(t, c, app).Spec.ServiceAccountName; got != want {
			t.Errorf("service account of %s = %q, want %q", id, got, want)
		}
	}
	spec := definition(t, []byte(fetchingApp))
	placeholder, pod := (&appObjects{d: &Driver{cfg: *c}}).placeholder(spec, 0), podOfSpec(t, c, spec)
	if c.podRequests(placeholder) != c.podRequests(pod) || len(placeholder.Spec.Tolerations) != len(pod.Spec.Tolerations) {
		t.Errorf("placeholder = %v, want the requests and tolerations of %v", placeholder, pod)
	}
	exported, _, err := c.Export([]ExportedSpec{{Spec: spec}}, nil)
	for _, want := range []string{"serviceAccountName: prod", "key: dedicated", "image: envoy"} {
		if !strings.Contains(string(exported), want) {
			t.Errorf("Export = %s, %v; want it to contain %q", exported, err, want)
		}
	}
}

// K-49: a user cannot take over a container of the patch by choosing its name.
func TestPodPatchNameCollision(t *testing.T) {
	c := withPatches(t, testConfig(), "{}")
	check, pod := c.Checker(), definition(t, []byte(`{"networks":[{"mode":"host"}],"containers":[{"name":"logs",
		"resources":{"cpus":1,"mem":32},"exec":{"command":{"shell":"x"}}}]}`))
	if got := check(pod); len(got) > 0 {
		t.Fatalf("Checker without patches = %q, want no problems", got)
	}
	if err := loadPatches(t, c.Patches, testPatches); err != nil {
		t.Fatal(err)
	}
	if got := check(pod); len(got) != 1 || !strings.Contains(got[0], "the name logs, which is taken") {
		t.Errorf("Checker after the reload = %q, want the name collision", got)
	}
}

// K-49: an invalid file is rejected with the reason, and the previous patches stay in effect.
func TestInvalidPodPatches(t *testing.T) {
	c := withPatches(t, testConfig(), testPatches)
	for text, want := range map[string]string{
		"":                                                 "expected a mapping",
		"- a":                                              "expected a mapping",
		"/a: {}\n/a: {}":                                   "already set",
		"shop: {}":                                         "not a valid group ID",
		"/a: {spec: {serviceAcount: a}}":                   `unknown field "spec.serviceAcount"`,
		"/a: {spec: {nodeName: a}}":                        "spec.nodeName cannot be patched",
		"/a: {spec: {affinity: null}}":                     "spec.affinity cannot be patched",
		"/a: {spec: {restartPolicy: Always}}":              "spec.restartPolicy cannot be patched",
		"/a: {spec: {$patch: replace}}":                    "$patch",
		"/a: {spec: {containers: null}}":                   "spec.containers is empty",
		"/a: {metadata: {ownerReferences: []}}":            "metadata.ownerReferences cannot be patched",
		"/a: {metadata: {labels: null}}":                   "metadata.labels is empty",
		"/a: {metadata: {labels: {a: b c}}}":               "invalid label",
		"/a: {metadata: {labels: {$patch: delete}}}":       "invalid label",
		"/a: {metadata: {labels: {stadion.io/app: null}}}": "belongs to Stadion",
		"/a: {metadata: {annotations: {task.stadion.io/app: a}}}":                           "belongs to Stadion",
		"/a: {spec: {tolerations: [{operator: Exists}]}}":                                   "key must name a taint",
		"/a: {spec: {tolerations: [{key: a, effect: Never}]}}":                              "effect must be",
		"/a: {spec: {containers: [{name: app, image: a}]}}":                                 "the name app, which is taken",
		"/a: {spec: {containers: [{name: a}]}}":                                             "has no image",
		`/a: {spec: {containers: [{name: "*", env: [{name: "A=B"}]}]}}`:                     "not a valid variable name",
		"/a: {spec: {containers: [{image: a}]}}":                                            "name",
		"/a: {spec: {containers: [{name: app, $patch: delete}]}}":                           "$patch",
		`/a: {spec: {containers: [{name: "*", resources: {}}]}}`:                            "[*].resources cannot be patched",
		"/a: {spec: {volumes: [{name: sandbox-0, emptyDir: {}}]}}":                          "sandbox-0, which is taken",
		"/a: {spec: {tolerations: [{key: node.kubernetes.io/unreachable}]}}":                "unreachableStrategy",
		"/a: {spec: {containers: [{name: a, image: a, ports: [{hostPort: 1}]}]}}":           "hostPort",
		`/a: {spec: {containers: [{name: "*", volumeMounts: [{name: a, mountPath: /a}]}]}}`: "which is missing",
	} {
		if err := loadPatches(t, c.Patches, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Load(%q) = %v, want an error with %q", text, err, want)
		}
		if c.Patches.PolicyOf("/prod/shop") == nil {
			t.Fatalf("PolicyOf after Load(%q) = nil, want the previous policy", text)
		}
	}
}

// K-50: a tainted node is offered with its taints, and a launch is dropped if a reload has removed its toleration.
func TestTaintedNode(t *testing.T) {
	s := newFakeCluster(t, "web")
	withPatches(t, s.cfg, testPatches)
	s.markConnected("")
	s.onNodeUpdate(aNode("n1", "8", func(n *corev1.Node) {
		n.Spec.Taints = []corev1.Taint{{Key: "dedicated", Value: "prod", Effect: corev1.TaintEffectNoSchedule}}
	}))
	s.tick(s.now)
	if s.launchApp(fetchingApp); s.agents()[0].Closed {
		t.Error("the node is closed, want it open because a group tolerates its taint")
	}
	offer := s.newOffers()[0]
	if len(offer.Taints) != 1 || len(s.cfg.Patches.PolicyOf("/test/shop").Untolerated(offer.Taints)) != 1 {
		t.Errorf("taints of the offer = %v, want one that other groups do not tolerate", offer.Taints)
	}
	s.events = nil
	if err := loadPatches(t, s.cfg.Patches, "{}"); err != nil {
		t.Fatal(err)
	}
	s.tick(s.now)
	if s.tick(s.now.Add(time.Second)); len(takeEvents[offers.PoliciesChanged](s)) != 1 {
		t.Error("two ticks after a reload did not emit exactly one PoliciesChanged")
	}
	s.accept(s.now, offers.Accept{OfferIDs: []string{offer.ID}, AgentID: "n1",
		Operations: []offers.Operation{*launch(t, s.cfg, definition(t, []byte(fetchingApp)))}})
	if got := takeEvents[offers.StatusUpdate](s); len(got) != 1 || got[0].Reason != "INVALID_OFFERS" {
		t.Errorf("updates after a launch without the toleration = %+v, want INVALID_OFFERS", got)
	}
}

// K-52: the recommended labels name the app or the job, and never a run.
func TestRecommendedLabels(t *testing.T) {
	for id, want := range map[core.PathID]string{
		"/web":                             "web  ",
		"/shop/front.end":                  "shop-front-end shop ",
		"/shop/backup/20260101000000Abcde": "shop-backup shop job",
		"/shop/etl/20260101000000Abcde/load/20260101000001Fghij": "shop-etl shop job",
	} {
		app := definition(t, []byte(`{"cmd":"x","networks":[{"mode":"host"}],
			"labels":{"app.kubernetes.io/name":"other"}}`)).(*core.App)
		app.ID = id
		l := podOfSpec(t, testConfig(), app).Labels
		if got := l[labelAppName] + " " + l[labelPartOf] + " " + l[labelComponent]; got != want {
			t.Errorf("name, part-of and component of %s = %q, want %q", id, got, want)
		}
	}
}
