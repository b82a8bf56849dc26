package takeover

import (
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/state"
)

func TestSuggestMarathonLB(t *testing.T) {
	image := func(id core.PathID, name string, args ...string) *core.App {
		return &core.App{ID: id, Instances: 1, Args: args, Container: &core.Container{Docker: &core.Docker{Image: name}}}
	}
	labeled := func(label string) *core.App {
		return &core.App{ID: "/web", Instances: 1, Labels: map[string]string{label: "external"}}
	}

	for name, c := range map[string]struct {
		apps []core.RunSpec
		want string // the end of the note
	}{
		"images": {[]core.RunSpec{image("/a", "mesosphere/marathon-lb:v1.15.0", "sse"), image("/b", "registry:5000/marathon-lb"),
			labeled("HAPROXY_GROUP")}, "--marathon_lb /a,/b."},
		"script":    {[]core.RunSpec{&core.App{ID: "/lb", Instances: 1, Cmd: new("./marathon_lb.py --sse")}}, "--marathon_lb /lb."},
		"outside":   {[]core.RunSpec{labeled("HAPROXY_0_GROUP")}, "--marathon_lb with its hosts."},
		"suspended": {[]core.RunSpec{image("/a", "mesosphere/marathon-lb").WithInstances(0)}, ""},
		"others": {[]core.RunSpec{image("/a", "mesosphere/marathon-lb-autoscale"), image("/b", "mesosphere/marathon-lb", "zdd.py"),
			labeled("traefik.tags")}, ""},
	} {
		s := state.New()
		for _, app := range c.apps {
			s.PutSpec(app)
		}

		if got := suggestMarathonLB(&s.View); !strings.HasSuffix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: note = %q, want one that ends with %q", name, got, c.want)
		}
	}
}
