package export

import (
	"bytes"
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"stadion/core"
	"stadion/offers/kubernetes/spectest"
	"stadion/offers/kubernetes/translate"
)

// K-23: the definitions in testdata/export.json are exported as plain manifests, and unsupported fields are reported.
func TestExport(t *testing.T) {
	text, err := os.ReadFile("testdata/export.json")
	if err != nil {
		t.Fatal(err)
	}
	var list []json.RawMessage
	if err := json.Unmarshal(text, &list); err != nil {
		t.Fatal(err)
	}
	var specs []Item
	for _, text := range list {
		specs = append(specs, Item{Spec: spectest.ParseWithDefaults(t, text)})
	}
	specs[0].Routes = []Route{{Host: "shop.example", NeedsTLS: true, Groups: []string{"external", "internal"}},
		{Host: "shop.example", Path: "/admin", ExactPath: true, TargetPort: 9000, Groups: []string{"internal"}},
		{Host: "10.0.0.1"}, {Host: "shop.example", Path: "/a//b"}, {Host: "shop.example", PortIndex: 7}}
	specs[0].Dropped = []string{"a label\u2028kind: Injected"}
	specs[1].Routes = []Route{{Host: "*.shop.example", TargetPort: 31080}}
	got, missing, err := ToYAML(testConfig(), specs, &Settings{IngressClasses: map[string]string{"external": "nginx"}})
	if want := []core.PathID{"/shop/old"}; err != nil || !slices.Equal(missing, want) {
		t.Fatalf("ToYAML() has no manifest for %v and returned the error %v, want %v and no error", missing, err, want)
	}
	const golden = "testdata/export.yaml"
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
}

// K-49: a patch reaches the export.
func TestExportAppliesPodPatch(t *testing.T) {
	c := withPatches(t, testConfig(), spectest.Patches)
	spec := spectest.Parse(t, []byte(spectest.FetchingApp))
	exported, _, err := ToYAML(c, []Item{{Spec: spec}}, nil)
	for _, want := range []string{"serviceAccountName: prod", "key: dedicated", "image: envoy"} {
		if !strings.Contains(string(exported), want) {
			t.Errorf("Export = %s, %v; want it to contain %q", exported, err, want)
		}
	}
}

// K-26: a variable name that Kubernetes rejects is reported, and appears neither in a pod nor in a manifest.
func TestInvalidVariableNames(t *testing.T) {
	const reason = ` is not a valid variable name in Kubernetes; use only printable ASCII characters other than "="`
	for _, c := range []struct {
		spec core.RunSpec
		want string
	}{
		{spectest.DockerAppWith(t, `"env":{"GRÖSSE":"1"}`, ""), `env: "GRÖSSE"`},
		{spectest.DockerAppWith(t, `"env":{"":"1"}`, ""), `env: ""`},
		{spectest.DockerAppWith(t, `"env":{"A\t":"1"}`, ""), `env: "A\t"`},
		{spectest.DockerAppWith(t, `"env":{"DB=hunter2":""}`, ""), `env: "DB=..."`},
		{spectest.DockerAppWith(t, `"env":{"A\n":{"secret":"s"}},"secrets":{"s":{"source":"db/key"}}`, ""), `env: "A\n"`},
		{spectest.DockerAppWith(t, `"portDefinitions":[{"port":0,"name":"büro","protocol":"tcp"}]`, ""), `env: "PORT_BÜRO"`},
		{spectest.DockerAppWith(t, `"cpus":1`, `{"key":"env","value":"É=hunter2"}`), `container.docker.parameters: "É"`},
		{(&core.JobTask{Cmd: new("x"), CPUs: 1, Mem: 32, Env: map[string]core.EnvValue{"É": {}}}).App("/job"), `env: "É"`},
		{spectest.ParseWithDefaults(t, []byte(`{"containers":[{"name":"a","resources":{"cpus":1,"mem":32},
			"image":{"kind":"DOCKER","id":"a"},"environment":{"É":"1"}}]}`)), `containers.a.environment: "É"`},
	} {
		cfg, want := testConfig(), c.want+reason
		if got := cfg.Unsupported(c.spec).Strings(); !slices.Equal(got, []string{want}) {
			t.Errorf("Unsupported() = %q, want %q", got, want)
		}
		out, missing, err := ToYAML(cfg, []Item{{Spec: c.spec}}, nil)
		if err != nil || len(missing) != 1 || !strings.Contains(string(out), "# not exported: "+want) {
			t.Errorf("ToYAML() has no manifest for %v and returned %v, want a missing manifest because of %s",
				missing, err, c.want)
		}
	}
}

func TestExportAppliesVariablePrefix(t *testing.T) {
	cfg := testConfig()
	cfg.EnvPrefix = "MY_"
	spec := spectest.DockerAppWith(t, `"portDefinitions":[{"port":0,"protocol":"tcp"}]`, "")
	out, _, err := ToYAML(cfg, []Item{{Spec: spec}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	text := strings.Join(strings.Fields(string(out)), " ")
	for _, want := range []string{"name: MY_PORT0", "name: MY_HOST valueFrom: fieldRef: fieldPath: status.podIP"} {
		if !strings.Contains(text, want) {
			t.Errorf("ToYAML() =\n%s\nwant it to contain %q", out, want)
		}
	}
}

// K-23: an exported StatefulSet mounts its volume claim template at the absolute path.
func TestExportedStatefulSetMountsTheClaim(t *testing.T) {
	out, _, err := ToYAML(testConfig(), []Item{{Spec: spectest.Parse(t, []byte(`{"cmd":"x","networks":[{"mode":"host"}],
		"container":{"type":"DOCKER","docker":{"image":"db"},"volumes":[
		{"containerPath":"d","mode":"RW","persistent":{"type":"root","size":10}},
		{"containerPath":"/data","hostPath":"d","mode":"RW"}]}}`))}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	text := strings.Join(strings.Fields(string(out)), " ")
	for _, want := range []string{"mountPath: /data name: claim-1", "volumeClaimTemplates: - metadata: name: claim-1"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing from\n%s", want, out)
		}
	}
}

func testConfig() *translate.Options {
	c := translate.DefaultOptions()
	c.DefaultImage, c.HelperImage = "debian:12", "stadion:1"
	c.ImagePullSecrets, c.Users = []string{"registry"}, map[string]int64{"web": 1001}
	return &c
}

func withPatches(t *testing.T, c *translate.Options, text string) *translate.Options {
	t.Helper()
	c.Patches = &translate.PodPatches{}
	if err := c.Patches.Load(spectest.WriteFile(t, text)); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestExportedConfigFiles(t *testing.T) {
	export := func(content string) (*corev1.ConfigMap, *manifest) {
		m, _ := exportOne(t, `"container":{"type":"DOCKER","docker":{"image":"app"},
			"volumes":[{"containerPath":"/run.sh","mode":"RO","content":"`+content+`"}]}`, nil)
		files, _ := m.objects[len(m.objects)-1].(*corev1.ConfigMap)
		if files == nil {
			t.Fatalf("the objects are %v, want a ConfigMap", m.objects)
		}
		return files, m
	}

	files, m := export("#!/bin/sh")
	mountsFiles := func(v corev1.Volume) bool { return v.ConfigMap != nil && v.ConfigMap.Name == files.Name }
	at := slices.IndexFunc(m.template.Spec.Volumes, mountsFiles)
	if at < 0 {
		t.Fatalf("no volume mounts %s: %v", files.Name, m.template.Spec.Volumes)
	}
	item := m.template.Spec.Volumes[at].ConfigMap.Items[0]
	if files.Data[item.Key] != "#!/bin/sh" || *item.Mode != 0o755 || m.template.Annotations[item.Key] != "" {
		t.Errorf("the volume mounts %v of %v beside the annotations %v, want the executable file", item, files.Data, m.template.Annotations)
	}
	if text := strings.Join(m.notExported, " "); strings.Contains(text, "ConfigMap") {
		t.Errorf("the export reports a missing ConfigMap: %s", text)
	}
	if changed, _ := export("other"); changed.Name == files.Name {
		t.Errorf("both versions of the file are in %s, so a change would not replace the pods", files.Name)
	}
}
