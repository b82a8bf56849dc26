package helm

import (
	"fmt"
	"net"
	"net/url"
	"strings"

	"stadion/compat-tests/harness"
)

// nodeNetworks lists the addresses from which the test's own requests reach the pods.
const nodeNetworks = "[{ipBlock: {cidr: 10.89.0.0/24}}, {ipBlock: {cidr: 10.91.0.0/24}}, {ipBlock: {cidr: 10.92.0.0/24}}]"

// enforceNetworkPolicies runs kube-router's firewall on all nodes until the row ends.
func (r *row) enforceNetworkPolicies() {
	r.Helper()
	harness.RequireProgram(r, "kube-router")
	kubeconfig := harness.NamedTempFile(r, "kubeconfig",
		strings.Replace(r.kubectl("config view --raw"), "127.0.0.1", harness.FirstNodeAddress, 1))
	flags := []string{"--kubeconfig", kubeconfig, "--run-router=false", "--run-service-proxy=false", "--enable-cni=false",
		"--service-cluster-ip-range=10.96.0.0/16", "--hostname-override"}

	harness.StartBinary(r, "kube-router", nil, append(flags, "node1")...)
	for name := range r.nodes {
		args := append([]string{"--net=/run/netns/" + name, "kube-router"}, flags...)
		harness.StartBinary(r, "nsenter", nil, append(args, name)...)
	}
}

// awaitStatus waits until a pod gets an HTTP status from the URL of a Service.
func (r *row) awaitStatus(pod foreignPod, want, rawURL string) {
	r.Helper()
	target, err := url.Parse(rawURL)
	harness.NoError(r, err)
	addresses, err := net.LookupHost(target.Hostname()) // curl cannot reach this machine's resolver from the pod's network.
	harness.NoError(r, err)

	r.await(fmt.Sprintf("a foreign pod gets the status %s from %s", want, rawURL), func() error {
		if got := pod.status(rawURL, "--connect-to", "::"+addresses[0]+":", "-HHost:"+virtualHost); got != want {
			return fmt.Errorf("the status is %s", got)
		}
		return nil
	})
}

// releaseUnderDefaultDeny repeats row 16 while both namespaces deny all traffic that no policy allows.
func releaseUnderDefaultDeny(r *row) {
	r.needShop()
	r.enforceNetworkPolicies()
	stranger := r.startForeignPod()
	r.awaitStatus(stranger, "401", apiURL+"/v2/apps")
	r.awaitStatus(stranger, "200", viaService)

	r.apply(r.yamlInManual("kind: NetworkPolicy"))
	r.apply(`{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: clients, namespace: marathon},
		spec: {podSelector: {}, ingress: [{from: ` + nodeNetworks + `}]}}`)
	r.upgrade("networkPolicy: {enabled: true, from: " + nodeNetworks + "}")
	for _, name := range []string{namespace, appsNamespace} {
		r.apply(`{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny, namespace: ` + name + `},
			spec: {podSelector: {}, policyTypes: [Ingress, Egress]}}`)
	}

	// The firewall's rules outlast its process, so they must be gone before it stops.
	r.Cleanup(func() {
		r.kubectl("delete networkpolicies --all")
		r.kubectl("-n marathon delete networkpolicies --all")
		r.awaitStatus(stranger, "401", apiURL+"/v2/apps")
		r.awaitStatus(stranger, "200", viaService)
	})
	r.awaitStatus(stranger, "000", apiURL+"/v2/apps")
	r.awaitStatus(stranger, "000", viaService)
	r.awaitStatus(stranger, "200", viaGateway)

	// The servers form their cluster again behind the firewall.
	r.kubectl("rollout restart statefulset/stadion deployment/stadion-gateway")
	r.awaitRollout()
	r.awaitHealthy()
	releaseApp(r)
}
