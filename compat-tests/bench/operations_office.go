package main

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/oauth2-proxy/mockoidc"
	"golang.org/x/crypto/bcrypt"
)

const (
	adminName, limitedName = "admin", "alice"
	adminEntrance          = "administrator"
	sessionName            = "sam@example.com"
	password               = "benchmark"
	permissions            = "admin * /\nalice * /shop\nalice * /team1\nalice * /project\n" + sessionName + " * /\n"
)

// office is a cluster with users, permissions and an estate of mixed definitions, in which the rows of operations.txt run.
type office struct {
	*cluster // its requests come from the administrator
	apps     int
	isReal   bool   // tasks are processes, on one agent
	home     string // the working directory of the commands

	stopKubernetes func() // nil unless the estate runs on Kubernetes

	provider *mockoidc.MockOIDC
	standby  *process
	relay    *httptest.Server // counts the requests of the commands
	requests atomic.Int64

	admin, limited entrance
	others         []entrance // further ways in which an administrator reaches the server

	variables  map[string]string
	executions int
}

// entrance is a user together with a way to reach the server.
type entrance struct {
	name   string
	user   string // the login of the commands
	url    string
	client *http.Client
}

// newOffice starts a cluster and creates an estate with the given number of apps. The caller must close the result.
func newOffice(apps int, isReal bool) (_ *office, err error) {
	o := &office{apps: apps, isReal: isReal, variables: map[string]string{}}
	defer func() {
		if err != nil {
			o.close()
		}
	}()

	if o.home, err = os.MkdirTemp(os.Getenv("BENCH_DIR"), "stadion-bench-"); err != nil {
		return nil, err
	}
	if o.provider, err = mockoidc.Run(); err != nil {
		return nil, err
	}
	ports, err := freePorts(3)
	if err != nil {
		return nil, err
	}
	leaderTLS, standbyTLS, standbyPlain := ports[0], ports[1], ports[2]

	if err := o.startCluster(leaderTLS); err != nil {
		return nil, err
	}
	o.standby, err = startUnannounced(otherCore,
		append(slices.Clone(o.serverArguments), "--http_port", standbyPlain, "--https_port", standbyTLS)...)
	if err != nil {
		return nil, err
	}

	if err := errors.Join(o.writeFiles(), o.populate()); err != nil {
		return nil, err
	}
	return o, o.openEntrances("https://127.0.0.1:"+leaderTLS, "http://127.0.0.1:"+standbyPlain)
}

func (o *office) close() {
	if o.relay != nil {
		o.relay.Close()
	}
	if o.provider != nil {
		_ = o.provider.Shutdown() // The benchmark no longer needs the provider.
	}
	o.standby.stop()
	if o.isReal && o.relay != nil {
		// The processes of tasks would outlive the emulator.
		_, err := o.do(http.MethodDelete, "/v2/groups?force=true", nil)
		if err := errors.Join(err, o.awaitDeployments()); err != nil {
			fmt.Fprintln(os.Stderr, "bench:", err)
		}
	}
	if o.cluster != nil {
		o.cluster.close()
	}
	if o.stopKubernetes != nil {
		o.stopKubernetes()
	}
	_ = os.RemoveAll(o.home) // The directory is temporary.
}

func (o *office) startCluster(httpsPort string) error {
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.DefaultCost)
	if err != nil {
		return err
	}
	certificate, err := writeCertificate()
	if err != nil {
		return err
	}
	if err := os.Rename(certificate, filepath.Join(o.home, "certificate.pem")); err != nil {
		return err
	}

	flags := []string{"--secrets_on_open_mesos", "--secrets_in_process_arguments", "--task_exec", "--mesos_role", "bench",
		"--mesos_authentication_principal", "bench", "--ssl_cert_file", filepath.Join(o.home, "certificate.pem"),
		"--https_address", "127.0.0.1", "--https_port", httpsPort, "--oidc_issuer", o.provider.Issuer(),
		"--oidc_client_id=" + o.provider.ClientID, "--event_subscriber", "http_callback"}
	for flag, content := range map[string]string{
		"http_credentials_file":   fmt.Sprintf("%s:%s\n%s:%[2]s\n", adminName, hash, limitedName),
		"http_permissions_file":   permissions,
		"secrets_key_file":        rand.Text() + rand.Text(),
		"oidc_client_secret_file": o.provider.ClientSecret,
	} {
		if err := o.write(flag, content); err != nil {
			return err
		}
		flags = append(flags, "--"+flag, filepath.Join(o.home, flag))
	}

	if currentEnvironment() == kubernetesAPI {
		engineFlags, err := o.startKubernetes()
		if err != nil {
			return err
		}
		flags = append(flags, engineFlags...)
	}

	agents, masterFlags := max(o.apps/10, 10), []string{"--attributes", "rack:r%d", "--allocation_interval", "100ms"}
	if o.isReal {
		agents, masterFlags = 1, append(masterFlags, "--disable_simulated")
	}
	o.cluster, err = newClusterAs(clientWith("Authorization", basicLogin(adminName), nil), masterFlags, agents, flags...)
	return err
}

// startKubernetes creates the nodes for the estate, and returns the flags that make them the server's default engine.
func (o *office) startKubernetes() (flags []string, _ error) {
	k, err := connectKubernetes(max(o.apps/3, 30))
	if err != nil {
		return nil, err
	}

	kubeconfig := filepath.Join(o.home, "kubeconfig")
	o.stopKubernetes, err = k.startRunningPodProxy(kubeconfig)
	return kubernetesFlags(kubeconfig, fmt.Sprint("office-", o.apps)), err
}

// openEntrances logs the users in.
func (o *office) openEntrances(tlsURL, standbyURL string) error {
	o.admin = entrance{name: adminEntrance, user: adminName, url: o.url, client: o.client}
	o.limited = entrance{name: "limited user", user: limitedName, url: o.url,
		client: clientWith("Authorization", basicLogin(limitedName), nil)}

	server, err := url.Parse(o.url)
	if err != nil {
		return err
	}
	forwarder := httputil.NewSingleHostReverseProxy(server)
	forwarder.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	o.relay = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		o.requests.Add(1)
		forwarder.ServeHTTP(w, r)
	}))
	o.variables["url"] = o.relay.URL

	certificate, err := os.ReadFile(filepath.Join(o.home, "certificate.pem"))
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(certificate)

	token, tokenErr := o.createToken()
	browser, sessionErr := o.startSession(tlsURL, roots)
	o.others = []entrance{
		{name: "token", url: o.url, client: clientWith("Authorization", "Bearer "+token, nil)},
		{name: "single sign-on", url: tlsURL, client: browser},
		{name: "TLS", url: tlsURL, client: clientWith("Authorization", basicLogin(adminName), roots)},
		{name: "standby", url: standbyURL, client: o.client},
	}
	return errors.Join(tokenErr, sessionErr)
}

func (o *office) createToken() (string, error) {
	body, err := o.do(http.MethodPost, "/v2/tokens", object{"name": "bench", "permissions": []string{"* /"}})
	if err != nil {
		return "", err
	}

	var created struct{ Token string }
	err = json.Unmarshal(body, &created)
	return created.Token, err
}

// startSession returns a client with the cookie of a single sign-on.
func (o *office) startSession(serverURL string, roots *x509.CertPool) (*http.Client, error) {
	o.provider.QueueUser(&mockoidc.MockUser{Subject: sessionName, Email: sessionName, EmailVerified: true})
	browser := clientWith("Sec-Fetch-Site", "same-origin", roots)
	browser.CheckRedirect = nil
	browser.Jar, _ = cookiejar.New(nil) // New never fails.

	response, err := browser.Get(serverURL + "/auth/start")
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("log in with single sign-on: %s", response.Status)
	}
	return browser, nil
}

func basicLogin(user string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

// clientWith returns a client that adds a header to each request, and follows no redirects. The roots may be nil.
func clientWith(name, value string, roots *x509.CertPool) *http.Client {
	client := newHTTPClient()
	client.Transport.(*http.Transport).TLSClientConfig = &tls.Config{RootCAs: roots}
	client.Transport = headerTransport{client.Transport, name, value}
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return client
}

type headerTransport struct {
	next        http.RoundTripper
	name, value string
}

func (t headerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set(t.name, t.value)
	return t.next.RoundTrip(r)
}
