package kubernetes

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"stadion/offers/kubernetes/spectest"
)

// K-31: a dry run detects an exceeded quota before anything moves, and creates no pod.
func TestDryRunMeetsQuota(t *testing.T) {
	b := newTestbed(t)
	c := testConfig()
	c.Kubeconfig, c.Namespace = os.Getenv("KUBECONFIG"), "dry-run"
	if _, err := b.api.core.Namespaces().Create(b.ctx,
		&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: c.Namespace}}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	ask, app := c.DryRunner(), spectest.Parse(t, []byte(`{"cmd":"x","networks":[{"mode":"host"}],"instances":2,
		"portDefinitions":[{"port":10000,"protocol":"tcp"}],
		"container":{"type":"MESOS","volumes":[{"containerPath":"d","mode":"RW","persistent":{"type":"root","size":1}}]}}`))
	answers := func(want string) { // polls until the controllers have caught up
		t.Helper()
		var last error
		if err := wait.PollUntilContextTimeout(b.ctx, 100*time.Millisecond, time.Minute, true,
			func(context.Context) (bool, error) {
				last = ask(b.ctx, app)
				return want == "" && last == nil || want != "" && last != nil && strings.Contains(last.Error(), want),
					nil
			}); err != nil {
			t.Errorf("dry run result = %v, want %q", last, want)
		}
	}
	answers("")
	quotas := b.api.core.ResourceQuotas(c.Namespace)
	for _, name := range []string{"podtemplates", "services", "persistentvolumeclaims", "poddisruptionbudgets.policy",
		"endpointslices.discovery.k8s.io"} {
		_, err := quotas.Create(b.ctx, &corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Name: name},
			Spec: corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{corev1.ResourceName("count/" + name): resource.MustParse("0")}}},
			metav1.CreateOptions{})
		if err != nil {
			t.Fatal(err)
		}
		answers("exceeded quota: " + name)
	}
	if _, err := quotas.Create(b.ctx, &corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Name: "none"},
		Spec: corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{corev1.ResourcePods: resource.MustParse("0")}}},
		metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	answers("exceeded quota: none")
	pods, err := b.api.core.Pods(c.Namespace).List(b.ctx, metav1.ListOptions{})
	if err != nil || len(pods.Items) > 0 {
		t.Errorf("pods of a dry run: %v %v", pods, err)
	}
}

// K-51: a restricted namespace admits the pod of every sample definition that the driver accepts, and all placeholders.
func TestRestrictedPodsAreAdmitted(t *testing.T) {
	api := realAPI(t)
	c := withPatches(t, restrictedConfig(), strings.Replace(spectest.Patches, "serviceAccountName: prod", "", 1))
	namespace, err := api.core.Namespaces().Create(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{
		GenerateName: "restricted-", Labels: map[string]string{"pod-security.kubernetes.io/enforce": "restricted"}}},
		metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	createDefaultAccount(t, api, namespace.Name)
	unrestricted := testConfig()
	c.Namespace, unrestricted.WaitingNamespace = namespace.Name, namespace.Name
	files, _ := filepath.Glob("translate/testdata/pods/*.json")
	admitted := 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		spec := spectest.Parse(t, text)
		pods := []*corev1.Pod{placeholderOf(t, unrestricted, spec)}
		if len(c.Unsupported(spec)) == 0 {
			pods = append(pods, podOfSpec(t, c, spec))
			admitted++
		}
		for _, pod := range pods {
			pod.Spec.PriorityClassName = "" // the samples name classes that this cluster lacks
			_, err := api.core.Pods(c.Namespace).Create(t.Context(), pod, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
			if err != nil {
				t.Errorf("creating a pod for %s = %v, want no error", file, err)
			}
		}
	}
	if admitted < len(files)/2 {
		t.Errorf("%d of %d samples are supported, want at least half", admitted, len(files))
	}
}
