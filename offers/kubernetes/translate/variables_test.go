package translate

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"stadion/offers/kubernetes/spectest"
)

// K-26: other unusual names do not prevent a launch. A warning reports those that need a recent cluster.
func TestUnusualVariableNames(t *testing.T) {
	const needsVersion = ` is set, but Kubernetes accepts its name only in version 1.32 and later`
	for _, c := range []struct {
		fields, name string
		want         []string
	}{
		{`"env":{"xpack.ml-enabled":"1"}`, "xpack.ml-enabled", nil},
		{`"labels":{"größe = 1":"1"}`, "MARATHON_APP_LABEL_GR_E_1", nil},
		{`"portDefinitions":[{"port":0,"name":"9-a","protocol":"tcp"}]`, "PORT_9-A", nil},
		{`"env":{"Logging:Level":"1"}`, "Logging:Level", []string{`env: the variable "Logging:Level"` + needsVersion}},
		{`"env":{"2FA":"1"}`, "2FA", []string{`env: the variable "2FA"` + needsVersion}},
	} {
		cfg, spec := testConfig(), spectest.DockerAppWith(t, c.fields, "")
		if got := cfg.Warnings(spec).Strings(); !slices.Equal(got, c.want) {
			t.Errorf("Warnings(%s) = %q, want %q", c.fields, got, c.want)
		}
		pod, err := cfg.BuildPod(SampleName, SampleName, cfg.SampleLaunch(spec))
		if err != nil {
			t.Fatalf("buildPod(%s) returned %v, want a pod", c.fields, err)
		}
		if !slices.ContainsFunc(pod.Spec.Containers[0].Env, func(v corev1.EnvVar) bool { return v.Name == c.name }) {
			t.Errorf("buildPod(%s) sets the variables %v, want %q among them", c.fields, pod.Spec.Containers[0].Env, c.name)
		}
	}
}
