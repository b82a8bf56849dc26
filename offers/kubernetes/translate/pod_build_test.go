package translate

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/yaml"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/spectest"
)

// testConfig returns options that enable every supported translation.
func testConfig() *Options {
	c := DefaultOptions()
	c.DefaultImage, c.HelperImage = "debian:12", "stadion:1"
	c.ImagePullSecrets, c.Users = []string{"registry"}, map[string]int64{"web": 1001}
	return &c
}

func launch(t testing.TB, c *Options, spec core.RunSpec) *offers.Operation {
	t.Helper()
	op := c.SampleLaunch(spec)
	if op == nil {
		t.Fatal("the definition cannot be launched anywhere")
	}
	return op
}

// TestPods compares the translation of each testdata/pods/K-nn-*.json with its golden file, which holds the pod or the
// reasons why it is unsupported. The file name gives the rule.
func TestPods(t *testing.T) {
	files, err := filepath.Glob("testdata/pods/*.json")
	if err != nil || len(files) == 0 {
		t.Fatalf("no definitions: %v", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".json"), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			c := testConfig()
			pod, err := c.BuildPod("fw", "node1", launch(t, c, spectest.Parse(t, text)))
			if err != nil {
				t.Fatal(err)
			}
			got, err := yaml.Marshal(pod)
			if err != nil {
				t.Fatal(err)
			}
			golden := strings.TrimSuffix(file, ".json") + ".yaml"
			if *spectest.Update {
				if err := os.WriteFile(golden, got, 0o644); err != nil {
					t.Fatal(err)
				}
			}
			want, err := os.ReadFile(golden)
			if err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(want, got) {
				t.Errorf("%s differs (-update shows how); got\n%s", golden, got)
			}
		})
	}
}

// TestFlags checks the server flags that apply to all pods.
func TestFlags(t *testing.T) {
	const plain = `{"cmd":"x","networks":[{"mode":"host"}],"cpus":0.5,"mem":64,"disk":10}`
	podOf := func(change func(*Options), definitionText string) *corev1.Pod {
		c := testConfig()
		change(c)
		pod, err := c.BuildPod("fw", "node1", launch(t, c, spectest.Parse(t, []byte(definitionText))))
		if err != nil {
			t.Fatal(err)
		}
		return pod
	}
	limited := podOf(func(c *Options) { c.CPULimits, c.DiskLimits = true, true }, plain)
	limits := limited.Spec.Containers[0].Resources.Limits
	if limits.Cpu().String() != "500m" || limits.StorageEphemeral().String() != "10Mi" ||
		limits.Memory().String() != "96Mi" {
		t.Errorf("K-07: limits %v", limits)
	}
	direct := func(c *Options) { c.DirectBinding = true }
	if p := podOf(direct, plain); p.Spec.NodeName != "node1" || p.Spec.Affinity != nil {
		t.Errorf("K-16: a pod bound by us has node %q and affinity %v", p.Spec.NodeName, p.Spec.Affinity)
	}
	claim := `{"cmd":"x","networks":[{"mode":"host"}],"container":{"type":"MESOS","volumes":[{"containerPath":"a","mode":"RW","external":{"name":"a","provider":"dvdi"}}]}}`
	if p := podOf(direct, claim); p.Spec.NodeName != "" || p.Spec.Affinity == nil {
		t.Errorf("K-16: a pod with a claim does not go through the scheduler: node %q", p.Spec.NodeName)
	}
	tolerations := podOf(func(c *Options) { c.Tolerations = []string{"dedicated"} }, plain).Spec.Tolerations
	if got := tolerations[len(tolerations)-1]; got != (corev1.Toleration{Key: "dedicated", Operator: "Exists"}) {
		t.Errorf("K-26: toleration %v", got)
	}
}

// All tasks of a launch share one pod name, and each launch gets a different name.
func TestPodName(t *testing.T) {
	id := core.NewInstanceID("/prod/shop", "00000000-9d1b-11ec-8d5d-0242ac110002")
	first := PodName(id.TaskID("web", 1))
	if other := PodName(id.TaskID("log", 1)); other != first {
		t.Errorf("two containers of a pod are in %s and %s", first, other)
	}
	for _, id := range []core.TaskID{id.TaskID("web", 2), "prod_shop.00000000-9d1b-11ec-8d5d-0242ac110002", "mine"} {
		if name := PodName(id); name == first || len(validation.IsDNS1123Label(name)) > 0 {
			t.Errorf("%s has the pod %s", id, name)
		}
	}
}
