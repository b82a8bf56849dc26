package translate

import (
	"path"
	"slices"
	"strings"
	"testing"

	"stadion/offers/kubernetes/spectest"
)

// K-12: a relative host path shows the volume that Mesos would show at that path in the sandbox.
func TestRelativeHostPathMountsTheClaim(t *testing.T) {
	const persistent = `{"containerPath":"d","mode":"RW","persistent":{"type":"root","size":10}}`
	host := func(source, at, mode string) string {
		return `{"containerPath":"` + at + `","hostPath":"` + source + `","mode":"` + mode + `"}`
	}
	app := func(volumes ...string) string {
		return `{"cmd":"x","networks":[{"mode":"host"}],"container":{"type":"DOCKER","docker":{"image":"db"},
			"volumes":[` + strings.Join(volumes, ",") + `]}}`
	}
	pod := func(mountPath, source string) string {
		return `{"containers":[{"name":"c","resources":{"cpus":1,"mem":32},"image":{"id":"db"},"volumeMounts":[
			{"name":"h","mountPath":"/data"},{"name":"p","mountPath":"` + mountPath + `"}]}],
			"volumes":[{"name":"p","persistent":{"type":"root","size":10}},{"name":"h","host":"` + source + `"}]}`
	}
	for name, c := range map[string]struct{ definition, want string }{
		"documented pair": {app(persistent, host("d", "/data", "RW")), "/data=claim"},
		"reverse order":   {app(host("d", "/data", "RW"), persistent), "/data=claim"},
		"unclean path":    {app(persistent, host("./d/", "/data", "RW")), "/data=claim"},
		"read-only":       {app(persistent, host("d", "/data", "RO")), "/data=claim:ro"},
		"subdirectories": {app(persistent, host("d/a/b", "/data", "RW"), host("d/wal", "/wal", "RW")),
			"/data=claim/a/b /wal=claim/wal"},
		"whole sandbox": {app(persistent, host(".", "/data", "RW")), "/data=sandbox /data/d=claim"},
		"similar name":  {app(persistent, host("d2", "/data", "RW")), "/data=sandbox/d2"},
		"onto itself":   {app(persistent, host("d", "d", "RW")), ""},
		"external volume": {app(`{"containerPath":"d","mode":"RW","external":{"name":"e","provider":"dvdi"}}`,
			host("d/a", "/data", "RW")), "/data=claim/a"},
		"pod, by mount path":  {pod("d", "d/a"), "/data=claim/a"},
		"pod, by volume name": {pod("d", "p/a"), "/data=claim/a"},
	} {
		config := testConfig()
		p, err := config.BuildPod("fw", "node1", launch(t, config, spectest.Parse(t, []byte(c.definition))))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		var got []string
		for _, m := range p.Spec.Containers[0].VolumeMounts[2:] { // after the sandbox and the volume itself
			if m.MountPath == sharedMemoryDir {
				continue
			}
			kind, _, _ := strings.Cut(m.Name, "-")
			got = append(got, m.MountPath+"="+path.Join(kind, m.SubPath)+map[bool]string{true: ":ro"}[m.ReadOnly])
		}
		if !slices.Equal(got, strings.Fields(c.want)) || len(ClaimsOf(p)) != 1 {
			t.Errorf("%s: mounts %q of claims %q, want %q", name, got, ClaimsOf(p), c.want)
		}
	}
}
