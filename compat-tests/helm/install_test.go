package helm

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"stadion/compat-tests/harness"
)

// renderTwice checks what Argo CD needs of a chart: the same objects each time, and no generated secret.
func renderTwice(r *row) {
	const options = `
backup: {enabled: true, upload: {image: busybox, args: [/backup/stadion.tar.gz.age]}}
serviceMonitor: {enabled: true}
networkPolicy: {enabled: true}
api: {ingress: {enabled: true, hosts: [api.example.com]}}
gateway: {httpRoute: {enabled: true, parentRefs: [{name: public}]}}`

	first := r.helm("template stadion "+r.chart+" "+r.sharedValues(), options)
	if second := r.helm("template stadion "+r.chart+" "+r.sharedValues(), options); first != second {
		r.Errorf("the chart rendered\n%s\nand then\n%s", first, second)
	}
	if !strings.Contains(first, "kind: StatefulSet") || strings.Contains(first, "kind: Secret") {
		r.Errorf("want a StatefulSet and no Secret:\n%s", first)
	}
}

// notesCommand matches a command in the chart's notes, including its here document or its second line.
var notesCommand = regexp.MustCompile(`(?m)^  (\w.*<<'EOF'\n(?s:.*?)\nEOF|\w.*\|\n.*|\w.*)$`)

// installFromLaptop installs the chart and follows its notes, with access only to the API server.
func installFromLaptop(r *row) {
	const (
		maxCommands = 5
		maxDuration = 5 * time.Minute
		// A user waits for the output of port-forward before typing the next command.
		awaitPorts = `until [ "$(ss -Htln4 | wc -l)" = "$(jobs | wc -l)" ]; do sleep 0.2; done`
	)
	r.removeEverything()
	r.prepareNamespace()
	l := r.startLaptop("6443")

	start := time.Now()
	notes := r.run(l.command("helm install stadion "+r.chart+" -n stadion --create-namespace "+r.sharedValues()), "")
	var toResponse, afterResponse []string
	next := &toResponse
	for _, match := range notesCommand.FindAllStringSubmatch(notes, -1) {
		*next = append(*next, match[1]+"\n"+awaitPorts+"\n")
		if strings.HasPrefix(match[1], "curl") {
			next = &afterResponse
		}
	}

	l.expect(strings.Join(toResponse, ""), "\nHello")
	commands := 1 + len(toResponse)
	r.Logf("the first response took %d commands and %s", commands, since(start))
	if commands > maxCommands || time.Since(start) > maxDuration {
		r.Errorf("want at most %d commands and %s", maxCommands, maxDuration)
	}

	const useCommandLine = "stadion scale /hello 1 --yes --steady 0s; stadion list; stadion delete /hello --yes"
	l.expect(strings.Join(afterResponse, "")+useCommandLine, "1 of 1")
	r.awaitFreshInstallation()
	r.deployShop()
}

// installTenTimes adds to the fresh installations of the other rows until there have been ten.
func installTenTimes(r *row) {
	for r.installations < 10 {
		r.removeEverything()
		r.prepareNamespace()
		r.install()
		r.awaitFreshInstallation()
	}
}

// foreignPod is a pod in a namespace that has nothing to do with Stadion.
type foreignPod struct{ pid string }

// startForeignPod runs a foreign pod until the row ends.
func (r *row) startForeignPod() foreignPod {
	r.Helper()
	r.Cleanup(func() { r.kubectl("-n default delete pod stranger") })
	r.apply(`{apiVersion: v1, kind: Pod, metadata: {name: stranger, namespace: default}, spec: {nodeName: node1,
		terminationGracePeriodSeconds: 1, containers: [{name: c, image: busybox, imagePullPolicy: Never, command: [sleep, "424242"]}]}}`)
	r.kubectl(fmt.Sprint("-n default wait --for=condition=Ready pod/stranger --timeout=", timeout))
	return foreignPod{pid: harness.Run(r, "", "pgrep", "-xf", "sleep 424242")}
}

// status runs curl in the pod's network, and returns the HTTP status. The status of a failed connection is 000.
func (p foreignPod) status(url string, flags ...string) string {
	args := append([]string{"-t", p.pid, "-n", "curl", "-skm10", "-o/dev/null", "-w%{http_code}", url}, flags...)
	output, _ := try(exec.Command("nsenter", args...), "")
	return output
}

// attackFromForeignPod sends requests from the network of a pod in another namespace.
func attackFromForeignPod(r *row) {
	r.needShop()
	traffic := r.startTraffic(viaGateway, viaService)
	stranger := r.startForeignPod()
	token := r.kubectl("-n default exec stranger -- cat /var/run/secrets/kubernetes.io/serviceaccount/token")

	expect := func(want, url string, flags ...string) {
		r.Helper()
		if got := stranger.status(url, flags...); got != want {
			r.Errorf("the status of %s is %s, want %s", url, got, want)
		}
	}

	for _, pod := range r.servers() {
		host := "https://" + pod.Status.PodIP
		expect("200", host+":8443/v2/apps", "-uadmin:"+r.password)
		for _, path := range []string{"/v2/apps", "/v2/events", "/metrics/prometheus?local=true", "/debug/pprof/heap"} {
			expect("401", host+":8443"+path)
		}
		expect("401", host+":8443/v2/apps", "--json", webDefinition("foreign"), "--oauth2-bearer", token)
		expect("000", "http://"+pod.Status.PodIP+":8080/v2/apps")

		expect("200", host+":2379/version", "--cert", r.volumePath(pod.Name, certificateFile))
		for _, port := range []string{":2379", ":2380"} {
			expect("000", host+port+"/version")
			expect("000", host+port+"/version", "--cert", r.dir+"/cert.pem", "--key", r.dir+"/key.pem")
		}
	}
	expect("403", "https://10.96.0.1/api/v1/namespaces/stadion/secrets/stadion", "--oauth2-bearer", token)
	traffic.expectClean()
}

// certificateFile is the certificate that a server's pod issues to itself, with its key.
const certificateFile = "/etc/stadion/machine.pem"

// servedCertificate returns the certificate that a port presents.
func servedCertificate(host, port string) (certificate []byte) {
	// etcd ends the handshake later, because the client has no certificate.
	conn, err := tls.DialWithDialer(&net.Dialer{Timeout: requestTimeout}, "tcp", net.JoinHostPort(host, port), &tls.Config{
		InsecureSkipVerify: true,
		VerifyConnection: func(state tls.ConnectionState) error {
			certificate = state.PeerCertificates[0].Raw
			return nil
		},
	})
	if err == nil {
		conn.Close()
	}
	return certificate
}

// renewCertificates replaces the operator's certificate for the API in its Secret, and makes each pod renew the one for etcd.
func renewCertificates(r *row) {
	r.removeEverything()
	r.prepareNamespace()
	dir := r.TempDir()
	const create = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes "
	harness.Run(r, dir, "sh", "-ec", create+"-subj /CN=company -keyout ca.key -out ca.crt")
	issue := func() {
		harness.Run(r, dir, "sh", "-ec", create+`-subj /CN=stadion -CA ca.crt -CAkey ca.key -keyout tls.key -out tls.crt \
				-addext basicConstraints=CA:false -addext "subjectAltName=DNS:stadion.stadion.svc,DNS:$0,DNS:$1"
			kubectl -n stadion create secret generic own --from-file=ca.crt,tls.crt,tls.key --dry-run=client -o yaml | kubectl apply -f -`,
			apiHost, "*.stadion-members.stadion.svc.cluster.local")
	}

	issue()
	r.install("tlsSecret: own")
	r.awaitFreshInstallation()
	r.deploy(webDefinition("first"))
	traffic := r.startTraffic(viaGateway, viaService)

	type endpoint struct{ host, port string }
	old := map[endpoint][]byte{}
	for _, pod := range r.servers() {
		for _, port := range []string{"8443", "2379", "2380"} {
			old[endpoint{pod.Status.PodIP, port}] = servedCertificate(pod.Status.PodIP, port)
		}
		harness.NoError(r, os.Remove(r.volumePath(pod.Name, certificateFile)))
	}
	issue()
	r.kubectl("annotate pods --all renewed=true") // The kubelet otherwise takes a minute to update a mounted Secret.

	r.await("all ports have new certificates", func() error {
		for e, certificate := range old {
			if now := servedCertificate(e.host, e.port); now == nil || certificate == nil || bytes.Equal(now, certificate) {
				time.Sleep(4 * pollInterval) // etcd logs each handshake.
				return fmt.Errorf("%s:%s has no new certificate", e.host, e.port)
			}
		}
		return nil
	})
	r.deploy(webDefinition("renewed"))
	traffic.awaitWord("renewed")
	r.awaitHealthy()
	r.expectNoRestarts()
	traffic.expectClean()
}
