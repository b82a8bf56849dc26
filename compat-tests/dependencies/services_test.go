package dependencies

import (
	"crypto/tls"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/http/httputil"
	"net/textproto"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/go-zookeeper/zk"

	"stadion/compat-tests/harness"
)

const password = "a-password-for-tests"

func serve(t *testing.T, handler http.HandlerFunc) (address string) {
	s := httptest.NewServer(handler)
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

type server struct {
	*harness.API
	process *harness.Process
	args    []string
}

// startServer starts a server without waiting for it. It also starts an etcd and a Mesos, unless the first flag replaces one.
func startServer(t *testing.T, env []string, flags ...string) *server {
	ports := harness.NewPorts(t)
	port := fmt.Sprint(ports.Next(t))
	args := append([]string{"server", "--hostname", "127.0.0.1", "--http_address", "127.0.0.1", "--http_port", port}, flags...)
	if flags[0] != "--etcd_endpoints" {
		args = append(args, "--etcd_endpoints", harness.StartEtcd(t, ports).Endpoint, "--etcd_lease_ttl", "60s")
	}
	if flags[0] != "--master" && flags[0] != "--kubeconfig" {
		_, master := harness.Minimesos(t, t.TempDir(), "--simulated")
		args = append(args, "--master", master)
	}
	return &server{harness.NewAPI(t, "http://127.0.0.1:"+port), harness.StartEnv(t, env, args...), args}
}

// runApp creates an app with additional JSON fields unless it exists, and reports whether its task is running.
func (s *server) runApp(name, fields string) (bool, string) {
	response, err := s.Try("GET", "/v2/apps/"+name, nil)
	if response.Status == http.StatusNotFound {
		response, err = s.Try("POST", "/v2/apps", fmt.Sprintf(`{"id":"/%s","cmd":"sleep 9999","cpus":0.01,"mem":32%s}`, name, fields))
	}
	return strings.Contains(string(response.Body), `"tasksRunning":1`), fmt.Sprint(string(response.Body), err)
}

func (s *server) launchTask(name string) func() (bool, string) {
	return func() (bool, string) { return s.runApp(name, "") }
}

// startZooKeeper moves the master to a new address for each piece of work, which only ZooKeeper reveals.
func startZooKeeper(t *testing.T, via func(string) string) work {
	address := harness.StartZooKeeper(t)
	keeper := harness.ConnectZooKeeper(t, address)
	harness.NoError(t, keeper.AddAuth("digest", []byte("mesos:"+password)))
	acl := zk.DigestACL(zk.PermAll, "mesos", password)
	_, err := keeper.Create("/mesos", nil, 0, acl)
	harness.NoError(t, err)
	_, master := harness.Minimesos(t, t.TempDir(), "--simulated")
	s := startServer(t, nil, "--master", "zk://mesos:"+password+"@"+via(address)+"/mesos", "--task_launch_confirm_timeout", "30000")
	ports := harness.NewPorts(t)
	var link *harness.Link
	var node string
	return func(name string) func() (bool, string) {
		if link != nil {
			link.Cut()
			harness.NoError(t, keeper.Delete(node, -1))
		}
		link = harness.NewLink(t, ports, master)
		_, port, _ := net.SplitHostPort(link.Addr())
		node, err = keeper.Create("/mesos/json.info_", []byte(`{"address":{"ip":"127.0.0.1","port":`+port+`}}`), zk.FlagSequence, acl)
		harness.NoError(t, err)
		return s.launchTask(name)
	}
}

func startMesos(t *testing.T, via func(string) string) work {
	_, master := harness.Minimesos(t, t.TempDir(), "--simulated", "--credentials", harness.TempFile(t, "stadion "+password))
	return startServer(t, nil, "--master", via(master), "--mesos_authentication", "--mesos_authentication_principal", "stadion",
		"--mesos_authentication_secret_file", harness.TempFile(t, password)).launchTask
}

// startEtcd restarts the server as systemd does, because a server exits when it cannot connect or loses its lease.
func startEtcd(t *testing.T, via func(string) string) work {
	etcd := harness.StartEtcd(t, harness.NewPorts(t))
	_, userErr := etcd.Client.UserAdd(t.Context(), "root", password)
	_, roleErr := etcd.Client.UserGrantRole(t.Context(), "root", "root")
	_, err := etcd.Client.AuthEnable(t.Context())
	harness.NoError(t, errors.Join(userErr, roleErr, err))
	s := startServer(t, nil, "--etcd_endpoints", "http://"+via(strings.TrimPrefix(etcd.Endpoint, "http://")),
		"--etcd_username", "root", "--etcd_password_file", harness.TempFile(t, password))
	return func(name string) func() (bool, string) {
		return func() (bool, string) {
			if s.process.HasExited() {
				code := s.process.Wait()
				if code != 100 && code != 103 {
					t.Fatalf("the exit code is %d, want 100 or 103", code)
				}
				s.process = harness.Start(t, s.args...)
			}
			return s.runApp(name, "")
		}
	}
}

// startKubernetes adds a node for each piece of work and waits for a pod on it, which takes both a watch and a write.
func startKubernetes(t *testing.T, via func(string) string) work {
	if os.Getenv("KUBERNETES_TESTS") == "" {
		t.Skip("needs the API server of .ci/kubernetes")
	}
	config, err := os.ReadFile(os.Getenv("KUBECONFIG"))
	harness.NoError(t, err)
	const apiServer = "127.0.0.1:6443"
	s := startServer(t, nil, "--kubeconfig", harness.TempFile(t, strings.ReplaceAll(string(config), apiServer, via(apiServer))),
		"--kubernetes_namespace", "default", "--kubernetes_default_image", "busybox", "--kubernetes_binding", "direct")
	nodes := 0
	return func(name string) func() (bool, string) {
		nodes++
		node := harness.TempFile(t, fmt.Sprintf(`{"apiVersion":"v1","kind":"Node","metadata":{"name":%q,"labels":{"kubernetes.io/os":"linux"}},
			"status":{"allocatable":{"cpu":"4","memory":"4Gi","pods":"10"},"conditions":[{"type":"Ready","status":"True"}],
			"addresses":[{"type":"InternalIP","address":"127.0.1.%d"}]}}`, name, nodes))
		harness.NoError(t, exec.Command("kubectl", "create", "--validate=false", "-f", node).Run())
		return func() (bool, string) {
			_, app := s.runApp(name, fmt.Sprintf(`,"constraints":[["hostname","IS","127.0.1.%d"]]`, nodes))
			pods, err := exec.Command("kubectl", "get", "pods", "-o", "name", "--field-selector", "spec.nodeName="+name).Output()
			return len(pods) > 0, fmt.Sprint(app, err)
		}
	}
}

func startVault(t *testing.T, via func(string) string) work {
	vault := serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("X-Vault-Token") != password:
			http.Error(w, `{"errors":["permission denied"]}`, http.StatusForbidden)
		case r.URL.Path == "/v1/auth/token/lookup-self":
			fmt.Fprint(w, `{"data":{"ttl":0}}`)
		case r.URL.Path == "/v1/sys/internal/ui/mounts/secret":
			fmt.Fprint(w, `{"data":{"type":"kv","path":"secret/","options":{"version":"2"}}}`)
		default:
			fmt.Fprint(w, `{"data":{"data":{"value":"a-secret-value"},"metadata":{"version":1}}}`)
		}
	})
	s := startServer(t, []string{"VAULT_ADDR=http://" + via(vault)}, "--enable_features", "secrets", "--secrets_provider", "vault",
		"--vault_path", "secret", "--vault_token_file", harness.TempFile(t, password), "--secrets_on_open_mesos",
		"--secrets_in_process_arguments")
	return func(name string) func() (bool, string) {
		return func() (bool, string) {
			return s.runApp(name, `,"env":{"KEY":{"secret":"key"}},"secrets":{"key":{"source":"`+name+`/key"}}`)
		}
	}
}

// startMail creates an app that fits no agent for each piece of work, and waits for the mail of its alert.
func startMail(t *testing.T, via func(string) string) work {
	certified := httptest.NewTLSServer(nil) // provides a certificate for 127.0.0.1
	certified.Close()
	listener, err := tls.Listen("tcp", "127.0.0.1:0", certified.TLS)
	harness.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	var recipients sync.Map
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go serveSMTP(textproto.NewConn(conn), &recipients)
		}
	}()
	ca := harness.TempFile(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certified.Certificate().Raw})))
	s := startServer(t, []string{"SSL_CERT_FILE=" + ca, "MARATHON_TEST_SETTINGS=alerts_speedup=60"},
		"--alerts_file", harness.TempFile(t, "mailDomains: [example.com]"), "--mail_server", via(listener.Addr().String()), "--mail_ssl",
		"--mail_from", "stadion@example.com", "--mail_user", "stadion", "--mail_password", password)
	return func(name string) func() (bool, string) {
		return func() (bool, string) {
			_, app := s.runApp(name, `,"constraints":[["hostname","IS","none"]],"labels":{"STADION_ALERT":"mail:`+name+`@example.com"}`)
			_, isDelivered := recipients.Load("TO:<" + name + "@example.com>")
			return isDelivered, app
		}
	}
}

// serveSMTP stores the argument of RCPT for each complete mail of an authenticated client.
func serveSMTP(conn *textproto.Conn, recipients *sync.Map) {
	defer conn.Close()
	arguments := map[string]string{}
	reply := "220 ready"
	for {
		_ = conn.PrintfLine("%s", reply) // After an error, the read fails too.
		line, err := conn.ReadLine()
		if err != nil {
			return
		}
		verb, argument, _ := strings.Cut(line, " ")
		arguments[verb] = argument
		reply = "250 ok"
		switch {
		case verb == "EHLO":
			reply = "250-hello\r\n250 AUTH PLAIN"
		case arguments["AUTH"] != "PLAIN "+base64.StdEncoding.EncodeToString([]byte("\x00stadion\x00"+password)):
			reply = "535 invalid credentials"
		case verb == "AUTH":
			reply = "235 accepted"
		case verb == "QUIT":
			reply = "221 bye"
		case verb == "DATA":
			_ = conn.PrintfLine("354 continue")
			_, err = conn.ReadDotBytes()
			if err == nil {
				recipients.Store(arguments["RCPT"], true)
			}
		}
	}
}

// startIdentityProvider logs in with a browser that bypasses the faults, so that they affect only the server.
func startIdentityProvider(t *testing.T, via func(string) string) work {
	provider := harness.StartIdentityProvider(t)
	direct := provider.Server.Addr
	provider.Server.Addr = via(direct) // The issuer and the endpoints are derived from this field.
	s := startServer(t, nil, provider.Flags(t, "ann@example.com view /")...)
	target, err := url.Parse(s.URL)
	harness.NoError(t, err)
	balancer := httptest.NewTLSServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(target)
		r.SetXForwarded()
		r.Out.Host = r.In.Host
		r.Out.Header.Set("Sec-Fetch-Site", "same-origin") // The API accepts the session cookie only from its own pages.
	}})
	t.Cleanup(balancer.Close)
	logIn := func() (bool, string) {
		jar, err := cookiejar.New(nil)
		harness.NoError(t, err)
		browser := &http.Client{Jar: jar, Timeout: recoveryTimeout, Transport: balancer.Client().Transport}
		browser.CheckRedirect = func(r *http.Request, _ []*http.Request) error {
			if r.URL.Host == provider.Server.Addr {
				provider.Queue("ann@example.com")
				r.URL.Host = direct
			}
			return nil
		}
		seen := ""
		for _, path := range []string{"/auth/start", "/v2/apps"} {
			response, err := browser.Get(balancer.URL + path)
			if err != nil {
				return false, err.Error()
			}
			seen += harness.ReadAll(response.Body, nil)
		}
		return strings.Contains(seen, `{"apps":[]}`), seen
	}
	return func(string) func() (bool, string) { return logIn }
}
