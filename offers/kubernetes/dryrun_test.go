package kubernetes

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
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
	ask, app := c.DryRunner(), definition(t, []byte(`{"cmd":"x","networks":[{"mode":"host"}],"instances":2,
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
