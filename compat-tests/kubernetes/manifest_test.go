package kubernetes

import (
	"crypto/sha256"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/net/dns/dnsmessage"

	"stadion/compat-tests/harness"
	"stadion/marathonapi/client"
)

// K-14: the unmodified manifest starts three servers and three etcd members. Through their Service, the servers run an
// app and serve its log and files, and the app keeps running when all servers are replaced. The test supplies the parts
// that this cluster lacks: images, disks, DNS and kube-proxy.
func TestLongManifest(t *testing.T) {
	needLong(t)
	text, err := os.ReadFile(manifest)
	if err != nil {
		t.Fatal(err)
	}
	named := func(pattern string) string { return regexp.MustCompile(pattern).FindString(string(text)) }
	importImage(t, "docker.io/library/stadion:latest", harness.Binary(t), "stadion", "65532")
	importImage(t, named(`quay.io/coreos/etcd:\S+`), os.Getenv("KUBERNETES_ETCD"), "etcd", "0")
	run(t, "", "ctr", "-n", "k8s.io", "images", "tag", "docker.io/library/busybox:latest",
		"docker.io/library/"+named(`busybox:\S+`))
	disks(t, 3)
	serveDNS(t)
	harness.StartBinary(t, "kube-proxy", nil, "--kubeconfig", os.Getenv("KUBECONFIG"), "--hostname-override=node1",
		"--conntrack-max-per-core=0", "--conntrack-tcp-timeout-established=0", "--conntrack-tcp-timeout-close-wait=0")
	kubectl(t, "apply", "-f", manifest)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(kubectl(t, "get", "pods,events", "-n", "stadion"), kubectl(t, "logs", "-n", "stadion", "-l", "app"))
		}
		kubectl(t, "delete", "-f", manifest)
	})
	ready := func(what string) { kubectl(t, "rollout", "status", "-n", "stadion", what, "--timeout=5m") }
	ready("statefulset/etcd")
	ready("deployment/stadion")
	address := kubectl(t, "get", "service", "stadion", "-n", "stadion", "-o", "jsonpath={.spec.clusterIP}")
	s := &server{t: t, namespace: "marathon", deployed: map[string]object{},
		API: harness.NewAPI(t, "http://"+address+":8080")}
	s.deploy("/web", object{"instances": 1, "cmd": "cat ping; exec sleep 1000",
		"fetch": []object{{"uri": s.URL + "/ping"}}})
	before := s.asWanted()
	kubectl(t, "rollout", "restart", "-n", "stadion", "deployment/stadion")
	ready("deployment/stadion")
	s.deploy("/web", object{"instances": 2})
	after := s.asWanted()
	for id, p := range before {
		if after[id] != p {
			t.Errorf("the pod of %s was replaced with the servers", id)
		}
		harness.Await(t, quietLimit, "what was fetched can be downloaded", func() (bool, string) {
			file := harness.ReadAll(s.Client().Download(t.Context(), client.TaskRef{ID: id}, "ping"))
			log := harness.ReadAll(s.Client().Logs(t.Context(), client.TaskRef{ID: id}, client.LogOptions{}))
			return strings.Contains(file, "pong") && !strings.Contains(log, "error"), file + log
		})
	}
}

// importImage loads an image with one program and its shared libraries into the node.
func importImage(t *testing.T, name, binary, program, user string) {
	dir := t.TempDir()
	run(t, dir, "sh", "-ec", `mkdir -m 755 root; cp "$0" "root/$1"
		for library in $(ldd "$0" | grep -o '/[^ ]*'); do cp --parents --dereference "$library" root; done
		tar -C root -cf layer.tar .`, binary, program)
	layer, err := os.ReadFile(filepath.Join(dir, "layer.tar"))
	if err != nil {
		t.Fatal(err)
	}
	config := fmt.Sprintf(`{"architecture": "amd64", "os": "linux", "rootfs": {"type": "layers", "diff_ids":
		["sha256:%x"]}, "config": {"Env": ["PATH=/"], "Entrypoint": ["/%s"], "User": %q}}`, sha256.Sum256(layer),
		program, user)
	list := fmt.Sprintf(`[{"Config": "config.json", "RepoTags": [%q], "Layers": ["layer.tar"]}]`, name)
	run(t, dir, "sh", "-ec", `echo "$0" >config.json; echo "$1" >manifest.json
		tar -c manifest.json config.json layer.tar | ctr -n k8s.io images import -`, config, list)
}

// serveDNS resolves the pods of headless Services from their endpoints. It listens on the DNS address that
// .ci/kubernetes configures for pods.
func serveDNS(t *testing.T) {
	conn, err := net.ListenPacket("udp", "10.89.0.1:53")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	go func() {
		known := make(map[string]netip.Addr)
		for buf := make([]byte, 512); ; {
			var m dnsmessage.Message
			n, from, err := conn.ReadFrom(buf)
			if err != nil {
				return
			} else if m.Unpack(buf[:n]) != nil || len(m.Questions) != 1 {
				continue
			}
			q, name := m.Questions[0], m.Questions[0].Name.String()
			if !known[name].IsValid() && q.Type == dnsmessage.TypeA {
				known[name] = endpointAddress(name)
			}
			m.Response, m.Authoritative, m.Additionals = true, true, nil
			if known[name].IsValid() && q.Type == dnsmessage.TypeA {
				m.Answers = []dnsmessage.Resource{{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class},
					Body: &dnsmessage.AResource{A: known[name].As4()}}}
			}
			answer, _ := m.Pack()
			_, _ = conn.WriteTo(answer, from)
		}
	}()
}

var podName = regexp.MustCompile(`^([\w-]+)\.([\w-]+)\.([\w-]+)\.svc\.cluster\.local\.$`)

func endpointAddress(name string) (address netip.Addr) {
	if m := podName.FindStringSubmatch(name); m != nil {
		out, _ := exec.Command("kubectl", "get", "endpoints", m[2], "-n", m[3], "-o",
			`jsonpath={.subsets[*].addresses[?(@.hostname=="`+m[1]+`")].ip}`).Output()
		address, _ = netip.ParseAddr(string(out))
	}
	return address
}
