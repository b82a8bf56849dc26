package kubernetes

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/spectest"
	"stadion/offers/kubernetes/translate"
)

func testConfig() *Config {
	c := DefaultConfig()
	c.DefaultImage, c.HelperImage = "debian:12", "stadion:1"
	c.ImagePullSecrets, c.Users = []string{"registry"}, map[string]int64{"web": 1001}
	return &c
}

func withPatches(t *testing.T, c *Config, text string) *Config {
	t.Helper()
	c.Patches = &translate.PodPatches{}
	if err := c.Patches.Load(spectest.WriteFile(t, text)); err != nil {
		t.Fatal(err)
	}
	return c
}

func launch(t testing.TB, c *Config, spec core.RunSpec) *offers.Operation {
	t.Helper()
	op := c.SampleLaunch(spec)
	if op == nil {
		t.Fatal("the definition cannot be launched anywhere")
	}
	return op
}

func podOfSpec(t *testing.T, c *Config, spec core.RunSpec) *corev1.Pod {
	t.Helper()
	pod, err := c.BuildPod("fw", "node1", launch(t, c, spec))
	if err != nil {
		t.Fatal(err)
	}
	return pod
}

func restrictedConfig() *Config {
	c := testConfig()
	c.Restricted = true
	return c
}
