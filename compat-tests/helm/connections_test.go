package helm

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os/exec"
	"regexp"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/yaml"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"stadion/compat-tests/harness"
)

const traefikPort = "8000"

// startTraefik runs Traefik as the controller of the IngressClass and the Gateway named "traefik".
func (r *row) startTraefik() {
	r.Helper()
	definitions := harness.Run(r, "", "go", "list", "-m", "-f", "{{.Dir}}/config/crd/standard", "sigs.k8s.io/gateway-api")
	r.kubectl("apply --server-side -f " + definitions)
	r.kubectl("wait --for=condition=Established crd --all")
	r.apply(`
{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: traefik}, spec: {controller: traefik.io/ingress-controller}}
---
{apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: {name: traefik},
  spec: {controllerName: traefik.io/gateway-controller}}
---
{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: traefik, namespace: stadion},
  spec: {gatewayClassName: traefik, listeners: [{name: web, protocol: HTTP, port: ` + traefikPort + `}]}}`)

	// Traefik can name the expected host of a backend only in a resource of its own.
	harness.StartBinary(r, "traefik", nil, "--entrypoints.web.address="+harness.FirstNodeAddress+":"+traefikPort,
		"--providers.kubernetesingress", "--providers.kubernetesgateway", "--serverstransport.insecureskipverify",
		"--global.checknewversion=false")
}

func (r *row) awaitAcceptedRoute(name string) {
	r.Helper()
	r.await("Traefik accepts the HTTPRoute "+name, func() error {
		var route gatewayv1.HTTPRoute
		if err := r.get("/apis/"+gatewayv1.GroupVersion.String()+"/namespaces/"+namespace+"/httproutes/"+name, &route); err != nil {
			return err
		}
		for _, parent := range route.Status.Parents {
			for _, condition := range parent.Conditions {
				if condition.Type == string(gatewayv1.RouteConditionAccepted) && condition.Status == "True" {
					return nil
				}
			}
		}
		return fmt.Errorf("the status is %v", route.Status)
	})
}

// connectThroughTraefik uses an app and the API from a machine that reaches only Traefik.
func connectThroughTraefik(r *row) {
	r.needShop()
	r.startTraefik()
	l := r.startLaptop(traefikPort, virtualHost, "ingress.example.org", "route.example.org")
	r.Cleanup(func() { r.upgrade() })

	r.upgrade(`
api: {ingress: {enabled: true, className: traefik, hosts: [ingress.example.org]}}
gateway: {ingress: {enabled: true, className: traefik, hosts: ["*.example.com"]}}`)
	l.useStadion("ingress.example.org")

	// Traefik applies the two kinds of objects independently, so a response could otherwise still come from the Ingress.
	r.upgrade()
	r.await("Traefik has removed the Ingress", func() error {
		if _, err := requestShop("http://" + harness.FirstNodeAddress + ":" + traefikPort); err == nil {
			return errors.New("it still responds")
		}
		return nil
	})

	r.upgrade(`
api: {httpRoute: {enabled: true, parentRefs: [{name: traefik}], hosts: [route.example.org]}}
gateway: {httpRoute: {enabled: true, parentRefs: [{name: traefik}], hosts: ["*.example.com"]}}`)
	r.awaitAcceptedRoute("stadion")
	r.awaitAcceptedRoute("stadion-gateway")
	l.useStadion("route.example.org")
}

// useStadion releases /shop/web through Traefik under traffic. Traefik sends consecutive requests to different servers.
func (l *laptop) useStadion(host string) {
	l.Helper()
	login := fmt.Sprintf("export STADION_URL=http://%s:%s STADION_USER=admin STADION_PASSWORD=%s\n", host, traefikPort, l.password)
	l.await(host+" leads to the API", func() error {
		if output, err := try(l.command(login+"sleep 1; curl -fsS $STADION_URL/ping"), ""); err != nil {
			return errors.New(output)
		}
		return nil
	})
	traffic := l.startTraffic("http://" + net.JoinHostPort(harness.FirstNodeAddress, traefikPort))

	for range serverNames {
		l.expect(login+`grep -m1 event_stream_attached < <(curl -fsSNL -m 30 -u admin:$STADION_PASSWORD -H 'Accept: text/event-stream' \
			$STADION_URL/v2/events)`, "event_stream_attached")
	}
	for range serverNames {
		l.expect(login+`echo hello | stadion exec /shop/web sed s/hello/executed/`, "executed")
	}
	l.expect(login+"stadion set /shop/web env.WORD="+host+" --yes --steady=2s; curl -fsS http://"+virtualHost+":"+traefikPort, "\n"+host)
	traffic.expectClean()
}

// resolveNames calls /shop/web by its names from two pods. One uses the cluster's DNS, and the other does not depend on the Corefile.
func resolveNames(r *row) {
	r.needShop()
	traffic := r.startTraffic(viaGateway, viaService)
	r.deleteLater("/caller", "/own-dns")
	r.deploy(busyboxDefinition("/caller", idle, "") + busyboxDefinition("/own-dns/caller", idle, ""))
	word, err := requestShop(viaService)
	harness.NoError(r, err)

	for _, caller := range []string{"/caller", "/own-dns/caller"} {
		for _, host := range []string{"web-shop.marathon.mesos:8080", "shop.marathon.l4lb.thisdcos.directory", "web-shop"} {
			r.awaitOutput(word, "exec", caller, "wget", "-qO-", "http://"+host)
		}
	}
	config := r.stadion("exec", "/own-dns/caller", "cat", "/etc/resolv.conf")
	if strings.Contains(config, harness.FirstNodeAddress) {
		r.Errorf("the patched pod uses the cluster's DNS:\n%s", config)
	}
	traffic.expectClean()
}

// serviceMonitor holds the fields of a ServiceMonitor that the chart sets.
type serviceMonitor struct {
	Selector  struct{ MatchLabels map[string]string }
	Endpoints []scrapeEndpoint
}

type scrapeEndpoint struct {
	Port, Scheme, Path string
	Params             url.Values
	BasicAuth          struct{ Username, Password corev1.SecretKeySelector }
	TLSConfig          struct {
		ServerName string
		CA         struct{ Secret corev1.SecretKeySelector }
	}
}

// leadingMetric matches the metrics of a leader.
var leadingMetric = regexp.MustCompile(`(?m)^marathon_leadership_duration_gauge_seconds [0.]*[1-9]`)

// monitorServers sends the requests that the ServiceMonitor describes; the Prometheus Operator itself does not run. It then reads the
// advice about a missing server. Every row checks the logs and the other messages.
func monitorServers(r *row) {
	r.needShop()
	traffic := r.startTraffic(viaGateway, viaService)

	var monitor struct{ Spec serviceMonitor }
	manifests := r.helm("template stadion " + r.chart + " --set serviceMonitor.enabled=true --show-only templates/monitoring.yaml")
	for decoder := yaml.NewYAMLToJSONDecoder(strings.NewReader(manifests)); len(monitor.Spec.Endpoints) == 0; {
		harness.NoError(r, decoder.Decode(&monitor))
	}
	endpoint := monitor.Spec.Endpoints[0]
	addresses := strings.Fields(r.run(exec.Command("kubectl", "-n", namespace, "get", "endpointslices", "-l",
		labels.FormatLabels(monitor.Spec.Selector.MatchLabels), "-o", "jsonpath={..addresses[0]}"), ""))
	port := r.run(exec.Command("kubectl", "-n", namespace, "get", "endpointslices", "-l",
		labels.FormatLabels(monitor.Spec.Selector.MatchLabels), "-o", `jsonpath={..ports[?(@.name=="`+endpoint.Port+`")].port}`), "")

	leaders := 0
	for _, address := range addresses {
		if leadingMetric.MatchString(r.scrape(endpoint, net.JoinHostPort(address, port))) {
			leaders++
		}
	}
	if len(addresses) != len(serverNames) || leaders != 1 {
		r.Errorf("%d of the targets %s are leaders, want one of three", leaders, addresses)
	}

	r.scaleServers(2)
	r.await("stadion cluster reports the missing server", func() error {
		output, err := r.tryInPod("stadion-0", "cluster", "")
		if err == nil || !strings.Contains(output, "stadion-2") {
			return errors.New(output)
		}
		r.Log(output)
		return nil
	})
	if output, err := r.tryInPod("stadion-0", "recover --yes", ""); err == nil {
		r.Errorf("stadion recover succeeded in a working cluster:\n%s", output)
	}
	r.scaleServers(3)
	r.awaitHealthy()
	traffic.expectClean()
}

// scrape returns the metrics of one target of a ServiceMonitor.
func (r *row) scrape(e scrapeEndpoint, address string) string {
	r.Helper()
	value := func(s corev1.SecretKeySelector) string { return string(r.secret(s.Name)[s.Key]) }
	config := &tls.Config{ServerName: e.TLSConfig.ServerName, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM([]byte(value(e.TLSConfig.CA.Secret)))
	target := url.URL{Scheme: e.Scheme, Host: address, Path: e.Path, RawQuery: e.Params.Encode(),
		User: url.UserPassword(value(e.BasicAuth.Username), value(e.BasicAuth.Password))}

	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
	response, err := client.Get(target.String())
	harness.NoError(r, err)
	defer response.Body.Close()
	metrics, err := io.ReadAll(response.Body)
	harness.NoError(r, err)
	if response.StatusCode != http.StatusOK {
		r.Fatalf("%s responded with %s: %s", address, response.Status, metrics)
	}
	return string(metrics)
}
