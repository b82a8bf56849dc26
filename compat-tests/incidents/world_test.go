package incidents

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"stadion/cmd/stadion/incidents"
	"stadion/compat-tests/harness"
	"stadion/core/pkitest"
)

const siteCertificate = "certificates/site.pem"

// world is an incidents.World of real processes. Mesos is the emulator.
type world struct {
	t        *testing.T
	dir      string
	server   *harness.Node
	gateways []*harness.Gateway
	https    []string // the address of each gateway
	visitors *http.Client

	authority *pkitest.Authority
	site      string // the host for which the gateways have a certificate

	mu       sync.Mutex
	messages []delivery
}

// delivery is a message to the receiver of a group, or to "/ops".
type delivery struct {
	to      string
	message incidents.Message
}

func startWorld(t *testing.T, rows []incidents.Row) *world {
	w := &world{t: t, dir: t.TempDir(), authority: pkitest.New(t), site: "other.example"}
	if rows[0].Shop.TLS == incidents.AtGateway {
		w.site = incidents.Host(rows[0].Group() + "/web")
	}

	cluster := harness.StartCluster(t, harness.ClusterOptions{
		MesosFlags:  []string{"--agents", "3"},
		ServerFlags: []string{"--alerts_file", w.startWebhooks(rows)},
	})
	w.server = cluster.Nodes[0]
	w.server.Process().Ready()

	// As after "stadion setup", the gateways read a directory. It also has the certificate of another site.
	certificates := filepath.Join(w.dir, "certificates")
	if err := os.Mkdir(certificates, 0o700); err != nil {
		t.Fatal(err)
	}
	w.write("certificates/another.pem", w.issue("another.example"))
	w.write(siteCertificate, w.issue(w.site))

	ports := harness.NewPorts(t)
	for range 3 {
		w.https = append(w.https, fmt.Sprint("127.0.0.1:", ports.Next(t)))
		w.gateways = append(w.gateways, cluster.StartGateway(t, "--https", w.https[len(w.https)-1], "--ssl_certs", certificates))
	}
	w.server.AwaitGateways(3)

	roots := x509.NewCertPool()
	roots.AddCert(w.authority.Cert)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: w.site}, MaxIdleConnsPerHost: 100}
	w.visitors = &http.Client{Transport: transport}
	t.Cleanup(transport.CloseIdleConnections)
	return w
}

// startWebhooks starts a receiver for each row and one for the cluster. It returns the path of the alerts file.
func (w *world) startWebhooks(rows []incidents.Row) string {
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		d := delivery{to: r.URL.Path}
		if err := json.NewDecoder(r.Body).Decode(&d.message); err != nil {
			w.t.Errorf("decode a message: %v", err)
		}

		w.mu.Lock()
		defer w.mu.Unlock()
		w.messages = append(w.messages, d)
	}))
	w.t.Cleanup(receiver.Close)

	webhooks, routes := fmt.Sprintf("ops: {url: '%s/ops'}", receiver.URL), "/: 'webhook:ops'"
	for _, row := range rows {
		group := row.Group()
		webhooks += fmt.Sprintf(", %s: {url: '%s%s'}", group[1:], receiver.URL, group)
		routes += fmt.Sprintf(", %s: 'webhook:%s'", group, group[1:])
	}
	return w.write("alerts.yaml", fmt.Appendf(nil, "{webhooks: {%s}, routes: {%s}, ops: 'webhook:ops'}", webhooks, routes))
}

// write replaces a file in one step, and returns its path.
func (w *world) write(name string, data []byte) string {
	path, temporary := filepath.Join(w.dir, name), filepath.Join(w.dir, filepath.Base(name)+".new")
	if err := os.WriteFile(temporary, data, 0o600); err != nil {
		w.t.Error(err)
	}
	if err := os.Rename(temporary, path); err != nil {
		w.t.Error(err)
	}
	return path
}

// issue returns a new certificate with its key.
func (w *world) issue(host string) []byte {
	data, err := os.ReadFile(w.authority.Issue(host, 90*24*time.Hour))
	if err != nil {
		w.t.Error(err)
	}
	return data
}

func (w *world) Run(stdin string, args ...string) (string, int) {
	command := exec.Command(harness.Binary(w.t), args...)
	command.Env = []string{"HOME=" + w.dir, "STADION_URL=" + w.server.URL}
	command.Stdin = strings.NewReader(stdin)

	output, err := command.CombinedOutput()
	if command.ProcessState == nil {
		w.t.Errorf("run stadion: %v", err)
	}
	return string(output), command.ProcessState.ExitCode()
}

func (w *world) Get(path string) string {
	response, err := w.server.Try(http.MethodGet, path, nil)
	if err != nil {
		w.t.Errorf("get %s: %v", path, err)
	}
	return string(response.Body)
}

func (w *world) Messages(group string) (messages []incidents.Message) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, d := range w.messages {
		if d.to == group || d.to == "/ops" {
			messages = append(messages, d.message)
		}
	}
	return messages
}

func (w *world) Program(group string) string {
	self, err := os.Executable()
	if err != nil {
		w.t.Error(err)
	}
	return fmt.Sprintf("%s='%s' exec '%s'", scriptVariable, filepath.Join(w.dir, group), self)
}

func (w *world) SetScript(group string, s incidents.Script) {
	data, _ := json.Marshal(s) // A script always has an encoding.
	w.write(group, data)
}

func (w *world) Send(app string, r incidents.Request, onError func()) {
	n := rand.IntN(len(w.gateways))
	if r.IsMalformed {
		go sendMalformed(strings.TrimPrefix(w.gateways[n].URL, "http://"), incidents.Host(app))
		return
	}

	url := w.gateways[n].URL
	if r.TLS == incidents.AtGateway {
		url = "https://" + w.https[n]
	}

	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), r.Patience)
		defer cancel()

		request, _ := http.NewRequestWithContext(ctx, http.MethodGet, url+r.Path, nil) // The URL is valid.
		request.Host = incidents.Host(app)
		request.Close = r.TLS == incidents.AtGateway // An old connection would hide a new certificate.
		if r.TLS == incidents.AtLoadBalancer {
			request.Header.Set("X-Forwarded-Proto", "https")
		}

		response, err := w.visitors.Do(request)
		if err != nil {
			return
		}
		harness.ReadAll(response.Body, nil)
		if response.StatusCode >= http.StatusBadRequest {
			onError()
		}
	}()
}

// malformedRequests holds requests with the host as their argument.
var malformedRequests = []string{
	"POST / HTTP/1.1\r\nHost: %s\r\nTransfer-Encoding: chunked\r\n\r\nnot a chunk\r\n\r\n",
	"POST / HTTP/1.1\r\nHost: %s\r\nContent-Length: 100\r\n\r\ntoo short",
	"GET /%%zz HTTP/1.1\r\nHost: %s\r\n\r\n",
	"GET / HTTP/1.1\r\nHost: %s\r\nConnection: upgrade\r\nUpgrade: \xff\r\n\r\n",
}

func sendMalformed(address, host string) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer conn.Close()

	_ = conn.SetDeadline(time.Now().Add(time.Second))
	_, _ = fmt.Fprintf(conn, malformedRequests[rand.IntN(len(malformedRequests))], host)
	_, _ = io.Copy(io.Discard, conn)
}

func (w *world) Cause(e incidents.Event, _ string) {
	switch e {
	case incidents.KeyIsWrong:
		certificate, _ := pem.Decode(w.issue(w.site))
		_, otherKey := pem.Decode(w.issue(w.site))
		w.write(siteCertificate, slices.Concat(pem.EncodeToMemory(certificate), otherKey))
		for _, g := range w.gateways {
			g.Stop()
			g.Start(w.t)
		}
	case incidents.CertificateIsOther:
		w.write(siteCertificate, w.issue("other.example"))
	default:
		w.t.Errorf("only the simulation has the event %q", e)
	}
}
