package kubernetes

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/spectest"
)

func TestOnlyPodsThatMentionANameQueryTheGateway(t *testing.T) {
	const gateway, vip = "10.96.0.53", "db.marathon.l4lb.thisdcos.directory"
	for name, c := range map[string]struct {
		variable, file, secret, parameters, domain string
		isServiceMissing                           bool
		want                                       []string
	}{
		"no name":         {variable: "org.apache.mesos.Main downloads.mesosphere.io"},
		"Java package":    {variable: "-Dlog.org.apache.mesos=WARN -Dlog.mesos=WARN", file: `<logger name="org.apache.mesos"/>`},
		"variable":        {variable: "web.marathon.mesos", want: []string{gateway}},
		"absolute name":   {variable: "web.marathon.mesos.:80", want: []string{gateway}},
		"placeholder":     {variable: "${APP}.Marathon.Mesos/a", want: []string{gateway}},
		"other domain":    {variable: "web.marathon.dc1.test", domain: "DC1.test.", want: []string{gateway}},
		"unserved domain": {variable: "web.marathon.mesos", domain: "dc1.test"},
		"file":            {file: "host = " + vip + "\n", want: []string{gateway}},
		"secret":          {secret: "postgres://a:b@" + vip, want: []string{gateway}},
		"own name server": {variable: vip, parameters: `{"key":"dns","value":"10.0.0.2"}`, want: []string{"10.0.0.2"}},
		"missing Service": {variable: vip, isServiceMissing: true},
	} {
		t.Run(name, func(t *testing.T) {
			state := cluster{cfg: testConfig()}
			state.cfg.DNSService = "stadion-dns.stadion.svc.cluster.local"
			if !c.isServiceMissing {
				service := &corev1.Service{Spec: corev1.ServiceSpec{ClusterIP: gateway}}
				service.Annotations = map[string]string{annotationDNSDomain: c.domain}
				state.gatewayDNS = newGatewayDNS(service, nil)
			}

			app := spectest.DockerAppWith(t, `"env":{"A":"`+c.variable+`"}`, c.parameters).(*core.App)
			app.Container.Volumes = []core.AppVolume{{ContainerPath: "/etc/app.conf", Content: &c.file}}
			app.Labels = map[string]string{"dashboard": "http://grafana.marathon.mesos"}
			pod := podOfSpec(t, state.cfg, app)
			state.setNameServer(pod, &offers.Operation{Spec: app, Secrets: offers.SecretValues{"url": []byte(c.secret)}})

			var got []string
			if pod.Spec.DNSPolicy == corev1.DNSNone {
				got = pod.Spec.DNSConfig.Nameservers
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("the name servers are %v, want %v", got, c.want)
			}
		})
	}
}

func TestSearchDomainsMatchTheKubelet(t *testing.T) {
	got := listSearchDomains("apps", "k8s.test", "nameserver 10.96.0.10\nsearch stadion.svc.k8s.test svc.k8s.test k8s.test corp.test .\n")
	if want := []string{"apps.svc.k8s.test", "svc.k8s.test", "k8s.test", "corp.test"}; !slices.Equal(got, want) {
		t.Errorf("listSearchDomains() = %v, want %v", got, want)
	}
}
