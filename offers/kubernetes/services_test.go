package kubernetes

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/tools/cache"

	"stadion/core"
	"stadion/offers/kubernetes/spectest"
	"stadion/offers/kubernetes/translate"
)

// K-13, T-65: a Service has a port for each VIP, and for each other port of the app.
func TestServicePorts(t *testing.T) {
	const host = `"networks":[{"mode":"host"}]`
	for fields, want := range map[string]string{
		host: "",
		host + `,"portDefinitions":[{"port":10001,"protocol":"udp,tcp"}]`: "10001/UDP:port0-udp 10001/TCP:port0",

		host + `,"portDefinitions":[{"port":10001,"labels":{"VIP_0":"/a:80"}},{"port":10002}]`: "80/TCP:port0 10002/TCP:port1",
		host + `,"portDefinitions":[{"labels":{"VIP_0":"/a:80","VIP_1":"/b:81",
			"VIP_2":"/c:80"}}]`: "80/TCP:port0 81/TCP:port0",
		host + `,"portDefinitions":[{"port":80},{"port":10002,"labels":{"VIP_0":"/shop:80"}}]`: "80/TCP:port1",
		host + `,"containers":[{"name":"a","endpoints":[{"name":"x"}]},
			{"name":"b","endpoints":[{"name":"y","labels":{"VIP_0":"/y:80"}}]}]`: "80/TCP:port1",
		`"networks":[{"mode":"container/bridge"}],"container":{"portMappings":[{"containerPort":8080,"servicePort":10003},
			{"containerPort":0,"hostPort":0,"servicePort":10004}]}`: "8080/TCP:port0 10004/TCP:port1",
	} {
		var got, names []string
		for _, p := range testConfig().ServicePorts(spectest.Parse(t, []byte("{"+fields+"}"))) {
			got = append(got, fmt.Sprintf("%d/%s:%s", *p.Port, *p.Protocol, p.TargetPort.StrVal))
			if names = append(names, *p.Name); slices.Index(names, *p.Name) != len(names)-1 {
				t.Errorf("servicePorts({%s}) has the names %q, want unique names", fields, names)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("servicePorts({%s}) = %q, want %q", fields, got, want)
		}
	}
}

// T-63. In the expected names, "*" represents the app's fallback name.
func TestServiceNames(t *testing.T) {
	type owners = map[string]core.PathID // by Service name; "" for an administrator's Service
	app := func(id core.PathID, label string) core.RunSpec { return appWithService(id, label, 80) }
	one := func(id core.PathID, label string) []core.RunSpec { return []core.RunSpec{app(id, label)} }
	twins := []core.RunSpec{app("/shop/web", ""), app("/web-shop", "")}
	requested := []core.RunSpec{app("/api", ""), app("/z", "api")}
	for _, c := range []struct {
		name       string
		specs      []core.RunSpec
		existing   owners
		want, note string
	}{
		{name: "DNS label", specs: one("/prod/shop/web.v1", ""), want: "web-v1-shop-prod"},
		{name: "headless", specs: one("/web", "headless"), want: "web"},
		{name: "long ID", specs: one(core.PathID("/"+strings.Repeat("a", 70)), ""), want: strings.Repeat("a", 63)},
		{name: "leading digit", specs: one("/2048", ""), want: "*", note: `"2048" does not start with a letter`},
		{name: "same label", specs: twins, want: "web-shop *", note: `"web-shop" belongs to another app`},
		{name: "the holder keeps the name", specs: twins, existing: owners{"web-shop": "/web-shop"}, want: "* web-shop"},
		{name: "a request beats a default", specs: requested, want: "* api"},
		{name: "a holder beats a request", specs: requested, existing: owners{"api": "/api"}, want: "api *"},
		{name: "foreign", specs: one("/web", ""), existing: owners{"web": ""}, want: "*", note: "Stadion did not create"},
		{name: "name of a deleted app", specs: twins[:1], existing: owners{"web-shop": "/web-shop"}, want: "web-shop"},
		{name: "upgrade", specs: one("/web", ""), existing: owners{fallbackServiceName("/web"): "/web"}, want: "web+*"},
		{name: "renamed", specs: one("/web", "api"), existing: owners{fallbackServiceName("/web"): "/web"}, want: "api"},
	} {
		d := New(*testConfig(), nil)
		d.framework = "fw"
		existing := make(map[string]*corev1.Service)
		for name, owner := range c.existing {
			if existing[name] = (&corev1.Service{}); owner != "" {
				existing[name].Labels, _ = d.appMetadata(owner, 0)
			}
		}
		got, notes := []string{}, ""
		for _, p := range d.planServices(c.specs, existing) {
			names := strings.TrimSuffix(p.name+"+"+p.formerName, "+")
			got, notes = append(got, strings.ReplaceAll(names, fallbackServiceName(p.spec.SpecID()), "*")), notes+p.note
		}
		if strings.Join(got, " ") != c.want || !strings.Contains(notes, c.note) {
			t.Errorf("%s: planServices = %q with the notes %q, want %q and %q", c.name, got, notes, c.want, c.note)
		}
	}
}

// A cluster that rejects all Services gets a limited number of requests, and a former leader sends none.
func TestFailingServiceWritesAreLimited(t *testing.T) {
	requests := 0
	config := fixedResponseConfig(t, "", http.Header{}, nil)
	config.wrapTransport = func(http.RoundTripper) http.RoundTripper {
		return roundTripFunc(func(r *http.Request) (*http.Response, error) {
			requests++
			return &http.Response{StatusCode: http.StatusForbidden, Request: r, Body: http.NoBody}, nil
		})
	}
	var specs []core.RunSpec
	for n := range 3 * maxServiceFailures {
		specs = append(specs, appWithService(core.PathID(fmt.Sprint("/app", n)), "", 80))
	}
	config.RouteDefinition = func(spec core.RunSpec) core.RunSpec { return spec }
	config.Specs = func() iter.Seq[core.RunSpec] { return slices.Values(specs) }
	d := New(*config, nil)
	restConfig, err := config.restConfig()
	if err != nil {
		t.Fatal(err)
	}
	d.api, d.writer = mustClientset(restConfig), newWriter(d)
	c := &serviceController{d: d, services: cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)}
	if c.reconcile(t.Context()); requests == 0 || requests > maxServiceFailures {
		t.Errorf("reconcile sent %d requests, want 1 to %d", requests, maxServiceFailures)
	}
	requests, d.cfg.Extend = 0, func(context.Context) (time.Time, error) { return time.Time{}, context.DeadlineExceeded }
	if c.reconcile(t.Context()); requests > 0 {
		t.Errorf("reconcile without the lease sent %d requests, want none", requests)
	}
	if known, err := d.Services(); !strings.Contains(fmt.Sprint(known), "cannot be created") {
		t.Errorf("Services() = %v, %v, want a note about the failure", known, err)
	}
}

// awaitValue waits until get returns the wanted value.
func (r *ownershipRig) awaitValue(description, want string, get func() string) {
	r.t.Helper()
	got := ""
	if wait.PollUntilContextTimeout(r.t.Context(), 50*time.Millisecond, time.Minute, true,
		func(context.Context) (bool, error) { got = get(); return got == want, nil }) != nil {
		r.t.Fatalf("%s = %q, want %q", description, got, want)
	}
}

// T-63: a Service with the fallback name keeps its name and address, and follows its app until an operator deletes it.
func TestRealFallbackServiceStays(t *testing.T) {
	t.Parallel()
	r := newOwnershipRig(t)
	services, former := r.api.core.Services(r.cfg.Namespace), fallbackServiceName("/shop/web")
	r.specs.Store(&[]core.RunSpec{appWithService("/shop/web", "", 80)})
	r.awaitService("web-shop", isServiceOf("/shop/web", 80))
	labels, annotations := r.appMetadata("/shop/web", 80)
	old, err := services.Create(t.Context(), &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Name: former, Labels: labels, Annotations: annotations},
		Spec:       corev1.ServiceSpec{Selector: labels, Ports: []corev1.ServicePort{{Port: 80}}}}, metav1.CreateOptions{})
	r.check(err)

	r.specs.Store(&[]core.RunSpec{appWithService("/shop/web", "", 81)})
	r.awaitService(former, func(s *corev1.Service) bool { return s.UID == old.UID && isServiceOf("/shop/web", 81)(s) })
	current, err := services.Get(t.Context(), "web-shop", metav1.GetOptions{})
	r.check(err)
	r.awaitValue("Services()", fmt.Sprintf("map[/shop/web:{web-shop %s 81 [%s] }] <nil>", r.cfg.Namespace, current.Spec.ClusterIP),
		func() string { return fmt.Sprint(r.Services()) })

	r.check(services.Delete(t.Context(), former, metav1.DeleteOptions{}))
	r.check(services.Delete(t.Context(), "web-shop", metav1.DeleteOptions{}))
	r.awaitService("web-shop", isServiceOf("/shop/web", 81))
	if _, err := services.Get(t.Context(), former, metav1.GetOptions{}); err == nil {
		t.Errorf("the deleted Service %s exists again, want it to stay deleted", former)
	}
}

// K-13: every field that Stadion sets is restored, and the additions of an administrator stay.
func TestRealEditedServiceIsRepaired(t *testing.T) {
	t.Parallel()
	r := newOwnershipRig(t)
	services := r.api.core.Services(r.cfg.Namespace)
	r.specs.Store(&[]core.RunSpec{appWithService("/shop/web", "", 80)})
	r.awaitService("web-shop", isServiceOf("/shop/web", 80))

	describe := func() string {
		s, err := services.Get(t.Context(), "web-shop", metav1.GetOptions{})
		if err != nil {
			return err.Error()
		}
		return fmt.Sprint(s.Labels, s.Annotations, s.Spec.Type, s.Spec.Selector, s.Spec.Ports)
	}
	edit := func(patch string) {
		_, err := services.Patch(t.Context(), "web-shop", types.MergePatchType, []byte(patch), metav1.PatchOptions{FieldManager: "kubectl"})
		r.check(err)
	}

	original := describe()
	if !strings.Contains(original, "app.kubernetes.io/name:shop-web app.kubernetes.io/part-of:shop") {
		t.Errorf("the Service is %s, want the recommended labels", original)
	}
	edit(`{"spec": {"type": "ExternalName", "externalName": "example.com"}}`)
	r.awaitValue("the Service after a change of its type", original, describe)

	edit(`{"metadata": {"labels": {"team": "a"}, "annotations": {"note": "b"}}}`)
	want := describe()
	for _, patch := range []string{
		`{"spec": {"selector": {"track": "debug"}}}`,
		`{"spec": {"selector": {"` + labelAdmitted + `": null}}}`,
		`{"spec": {"selector": null}}`,
		`{"spec": {"ports": [{"name": "port0", "port": 80, "targetPort": 81}]}}`,
		`{"metadata": {"annotations": {"` + translate.AnnotationApp + `": "/other"}}}`,
	} {
		edit(patch)
		r.awaitValue("the Service after the patch "+patch, want, describe)
	}
}

// K-13: a new Service has the names of the definition. Its targets, and the names in an existing Service, are those of running pods.
func TestPortNames(t *testing.T) {
	spec := spectest.Parse(t, []byte(`{"id":"/web","cmd":"x","cpus":1,"mem":32,"networks":[{"mode":"container/bridge"}],
		"container":{"type":"DOCKER","docker":{"image":"a"},"portMappings":[
		{"containerPort":80,"hostPort":0,"name":"http","protocol":"tcp","labels":{"VIP_0":"/a:80","VIP_1":"/a:81"}},
		{"containerPort":53,"name":"dns","protocol":"udp,tcp"},
		{"containerPort":82,"name":"longer-than-allowed","protocol":"tcp"},
		{"containerPort":83,"name":"port0","protocol":"tcp"}]}}`))
	d := &Driver{cfg: *testConfig()}
	describe := func(old ...corev1.ServicePort) (out string) {
		s := d.buildService("web", spec)
		keepIndexedPortNames(s, &corev1.Service{Spec: corev1.ServiceSpec{Ports: old}})
		for _, p := range s.Spec.Ports {
			out += *p.Name + ">" + p.TargetPort.StrVal + " "
		}
		return out
	}

	const rest = " port0-81>port0 dns-udp>port1-udp dns>port1 port2>port2 port3>port3 "
	if got := describe(); got != "http>port0"+rest {
		t.Errorf("the ports of a new Service = %s", got)
	}
	if got := describe(corev1.ServicePort{Name: "port0"}); got != "port0>port0"+rest {
		t.Errorf("the ports of a Service that has port0 = %s", got)
	}

	pod, err := d.cfg.BuildPod("f", "node1", d.cfg.SampleLaunch(spec))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, p := range pod.Spec.Containers[0].Ports {
		got = append(got, fmt.Sprint(p.Name, ":", p.ContainerPort))
	}
	if want := "port0:80 port1-udp:53 port1:53 port2:82 port3:83 http:80 dns-udp:53 dns:53"; strings.Join(got, " ") != want {
		t.Errorf("the ports of the pod = %s, want %s", got, want)
	}
}
