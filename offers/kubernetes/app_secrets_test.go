package kubernetes

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/spectest"
	"stadion/offers/kubernetes/translate"
)

var fileSecrets = &offers.SecretPolicy{Providers: []string{offers.ProviderFile}, Default: offers.ProviderFile}

func appWithSecretSource(t *testing.T, source string) core.RunSpec {
	return spectest.Parse(t, fmt.Appendf(nil, `{"cmd":"exec sleep 1000","networks":[{"mode":"host"}],"cpus":0.01,"mem":16,
		"secrets":{"s":{"source":%q}},"env":{"A":{"secret":"s"}}}`, source))
}

// No source may name the Secret of an app, even if no provider is configured.
func TestSecretsOfAppsCannotBeReferenced(t *testing.T) {
	got := testConfig().Unsupported(appWithSecretSource(t, translate.AppSecretName("/bank/web")+"/key")).Strings()
	if len(got) != 1 || !strings.Contains(got[0], "belongs to the server") {
		t.Errorf("Unsupported() = %q, want a rejection of the Secret", got)
	}
}

// The Secret of an app belongs to its PodTemplate and holds the values of all recent launches. It is deleted
// when the app no longer uses a provider.
func TestRealAppSecret(t *testing.T) {
	t.Parallel()
	d := newRealDriver(t, func(c *Config) { c.Secrets = fileSecrets })
	launchWith := func(source, value string) {
		d.launchUntil(core.TaskRunning, appWithSecretSource(t, source), offers.SecretValues{"s": []byte(value)})
	}
	get := func() (*corev1.Secret, error) {
		return d.api.core.Secrets(d.cfg.Namespace).Get(t.Context(), translate.AppSecretName("/prod/shop"), metav1.GetOptions{})
	}
	launchWith("db", "old")
	launchWith("key", "other")
	launchWith("db", "new")
	secret, err := get()
	if err != nil {
		t.Fatalf("Get(Secret) = %v, want no error", err)
	}
	values := slices.SortedFunc(maps.Values(secret.Data), slices.Compare)
	if got := fmt.Sprintf("%s %s", values, secret.OwnerReferences[0].Kind); got != "[new other] PodTemplate" {
		t.Errorf("values and owner of the Secret = %s, want [new other] PodTemplate", got)
	}
	for _, source := range []string{"db", "kubernetes:db/key"} {
		specs := map[string]core.RunSpec{translate.ShortHash("/prod/shop"): appWithSecretSource(t, source)}
		other := &appObjects{d: d.Driver, lastErrors: map[string]string{}} // the driver's own objects belong to its goroutine
		other.secrets.add(fileSecrets, offers.Accept{Operations: []offers.Operation{{Spec: appWithSecretSource(t, "db"),
			Secrets: offers.SecretValues{"s": []byte("new")}}}}, time.Now())
		other.sweepSecrets(t.Context(), specs, time.Now().Add(secretKeyRetention))
		if _, err := get(); apierrors.IsNotFound(err) != (source != "db") {
			t.Errorf("Get(Secret) after a sweep with the source %s = %v, want it deleted only without a provider", source, err)
		}
	}
}

// The kubelet replaces a missing subPath with an empty directory, unless the volume requires the key.
func TestSecretVolumesRequireTheirKeys(t *testing.T) {
	c := testConfig()
	c.Secrets = &offers.SecretPolicy{Providers: []string{offers.ProviderFile, offers.ProviderKubernetes},
		Default: offers.ProviderFile}
	spec := spectest.Parse(t, []byte(`{"cmd":"true","networks":[{"mode":"host"}],
		"secrets":{"a":{"source":"a"},"b":{"source":"b"},"c":{"source":"kubernetes:db/key"}},"container":{"type":"MESOS",
		"volumes":[{"containerPath":"a","secret":"a"},{"containerPath":"b","secret":"b"},{"containerPath":"c","secret":"c"}]}}`))
	pod, err := c.BuildPod("framework", "node", launch(t, c, spec))
	if err != nil {
		t.Fatalf("buildPod() = %v, want no error", err)
	}
	required := 0
	for _, m := range pod.Spec.Containers[0].VolumeMounts {
		for _, v := range pod.Spec.Volumes {
			if v.Name == m.Name && v.Secret != nil &&
				slices.Contains(v.Secret.Items, corev1.KeyToPath{Key: m.SubPath, Path: m.SubPath}) {
				required++
			}
		}
	}
	if required != 3 {
		t.Errorf("buildPod() has %d mounts whose volume requires their key, want 3", required)
	}
}

// The API checks the requested name against the secret volumes, so the script must read exactly that file.
func TestDownloadKeepsTrailingNewlinesOfNames(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "password"), []byte("hunter2"), 0o600); err != nil {
		t.Fatal(err)
	}
	script := strings.ReplaceAll(resolveScript+downloadScript, translate.SandboxDir, dir)
	for name, want := range map[string]string{"password": "hunter2", "password\n": "", "password\n\n": ""} {
		got, err := exec.CommandContext(t.Context(), "sh", "-c", script, "sh", filepath.Join(dir, name)).Output()
		if string(got) != want || (err != nil) != (want == "") {
			t.Errorf("download of %q = %q, %v, want %q (empty for an error)", name, got, err, want)
		}
	}
}
