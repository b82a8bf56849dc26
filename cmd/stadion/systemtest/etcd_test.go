package systemtest

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"

	"stadion/cmd/stadion/server"
	"stadion/core/pkitest"
	"stadion/leader/election"
	"stadion/leader/store/etcdtest"
)

// secureEtcd starts an etcd that requires TLS, client certificates and user authentication.
func secureEtcd(t *testing.T, a *pkitest.Authority, cert string) string {
	t.Helper()
	s := etcdtest.Start(t, func(c *embed.Config) {
		for _, u := range [][]url.URL{c.ListenClientUrls, c.AdvertiseClientUrls} {
			u[0].Scheme = "https"
		}
		c.ClientTLSInfo.CertFile, c.ClientTLSInfo.KeyFile = cert, cert
		c.ClientTLSInfo.TrustedCAFile, c.ClientTLSInfo.ClientCertAuth = a.File, true
	})
	return "https://" + s.Endpoint
}

// S3: the server connects with mutual TLS and a password, as in production, and reports misconfigurations.
func TestSecureEtcd(t *testing.T) {
	a, stranger := pkitest.New(t), pkitest.New(t)
	member, mine := a.Issue("member", time.Hour, "127.0.0.1"), a.Issue("mine", time.Hour)
	endpoint := secureEtcd(t, a, member)
	tls, err := (election.TLSFiles{CA: a.File, Cert: mine, Key: mine}).Config()
	if err != nil {
		t.Fatal(err)
	}
	ctx := etcdtest.Context(t)
	admin, err := election.Dial(ctx, election.EtcdConfig{Endpoints: []string{endpoint}, TLS: tls})
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []func() error{
		func() error { _, err := admin.UserAdd(ctx, "root", "geheim"); return err },
		func() error { _, err := admin.UserGrantRole(ctx, "root", "root"); return err },
		func() error { _, err := admin.UserAdd(ctx, "stadion", "secret"); return err },
		func() error { _, err := admin.RoleAdd(ctx, "stadion"); return err },
		func() error {
			_, err := admin.RoleGrantPermission(ctx, "stadion", "/marathon/", clientv3.GetPrefixRangeEnd("/marathon/"),
				clientv3.PermissionType(clientv3.PermReadWrite))
			return err
		},
		func() error { _, err := admin.UserGrantRole(ctx, "stadion", "stadion"); return err },
		func() error { _, err := admin.AuthEnable(ctx); return err },
	} {
		if err := step(); err != nil && !strings.Contains(err.Error(), "role name already exists") {
			t.Fatal(err)
		}
	}
	_ = admin.Close()
	master := mini(t)
	password := writeTempFile(t, "secret\n")
	args := func(ca, cert, user, password, timeout string) []string {
		return []string{"server", "--master", master, "--etcd_endpoints", endpoint, "--hostname", "127.0.0.1",
			"--http_address", "127.0.0.1", "--http_port", fmt.Sprint(etcdtest.FreePort(t)),
			"--etcd_lease_ttl", "60s", "--etcd_ca_file", ca, "--etcd_cert_file", cert, "--etcd_key_file", cert,
			"--etcd_username", user, "--etcd_password_file", password,
			"--zk_connection_timeout", timeout}
	}
	good := launch(t, "the right one", args(a.File, mine, "stadion", password, "60000")...)
	eventually(t, atMost, "the server leads", func() bool { return strings.Contains(good.log(), "ready: ") || good.hasExited() })
	if good.hasExited() {
		t.Fatal("the server exited, want it to become leader")
	}
	good.addr = strings.TrimPrefix(strings.TrimSpace(strings.Split(strings.Split(good.log(), "ready: ")[1], "\n")[0]),
		"http://")
	good.deploy("/app", 1)
	const tried = "8000" // milliseconds for which failed connections are retried
	name := args(a.File, mine, "", "", tried)
	// The certificate does not match the endpoint.
	name[4] = secureEtcd(t, a, a.Issue("elsewhere", time.Hour, "127.0.0.9"))
	refused := map[string]struct {
		args []string
		text string
	}{
		"wrong CA":       {args(stranger.File, mine, "stadion", password, tried), "certificate"},
		"no client cert": {args(a.File, "", "stadion", password, tried), "certificate"},
		"expired":        {args(a.File, a.Issue("expired", -time.Hour), "stadion", password, tried), "certificate"},
		"wrong password": {args(a.File, mine, "stadion", writeTempFile(t, "wrong"), "60000"), "authentication failed"},
		"name mismatch":  {name, "127.0.0.1"},
	}
	servers := map[string]*subprocess{}
	for name, c := range refused {
		servers[name] = launch(t, name, c.args...)
	}
	for name, c := range refused {
		s := servers[name]
		if code := s.exitCode(atMost); code != server.ExitStoreUnreachable || !strings.Contains(s.log(), c.text) {
			t.Errorf("%s: exit code %d, want %d with %q:\n%s", name, code, server.ExitStoreUnreachable, c.text, s.log())
		}
		if strings.Contains(s.log(), "secret") {
			t.Errorf("%s: the password is in the log", name)
		}
	}
}

// A server configured with an etcd user can use an etcd without authentication, and logs a warning.
func TestEtcdUserWithoutAuthentication(t *testing.T) { // S3
	endpoint := "http://" + etcdtest.Start(t).Endpoint
	for user, warned := range map[string]bool{"stadion": true, "": false} {
		args := []string{"server", "--master", mini(t), "--etcd_endpoints", endpoint, "--hostname", "127.0.0.1",
			"--http_address", "127.0.0.1", "--http_port", fmt.Sprint(etcdtest.FreePort(t))}
		if user != "" {
			args = append(args, "--etcd_username", user, "--etcd_password_file", writeTempFile(t, "secret"))
		}
		s := launch(t, "user "+user, args...)
		eventually(t, atMost, "the server leads", func() bool { return strings.Contains(s.log(), "ready: ") || s.hasExited() })
		if got := strings.Contains(s.log(), "authentication is disabled in etcd"); got != warned || s.hasExited() {
			t.Errorf("user %q: warned = %v, exited = %v:\n%s", user, got, s.hasExited(), s.log())
		}
		s.signal(syscall.SIGTERM)
		s.exitCode(atMost)
	}
}

// When etcd is out of space, reads continue and writes are rejected with 503. The server recovers without a restart.
func TestEtcdOutOfSpace_Slow(t *testing.T) { // F10, R13
	etcd := etcdtest.Start(t, func(c *embed.Config) { c.QuotaBackendBytes = 3 << 20 })
	c := &cluster{t: t, endpoint: "http://" + etcd.Endpoint, master: mini(t), ttl: 60}
	s := c.start(etcdtest.FreePort(t))
	running := s.deploy("/app", 2)
	client, ctx := etcd.Client(t), etcdtest.Context(t)
	for n := 0; ; n++ {
		if _, err := client.Put(ctx, fmt.Sprintf("/foreign/%d", n), strings.Repeat("x", 100<<10)); err != nil {
			break // etcd has raised its alarm
		}
	}
	status, _, text := s.call("PUT", "/v2/apps/app?force=true", testApp("/app", 4))
	if status != 503 {
		t.Errorf("a write: %d: %s", status, text)
	}
	status, head, text := s.call("PUT", "/v2/apps/other", testApp("/other", 1))
	if status != 503 || head.Get("Retry-After") == "" || !strings.Contains(text, "out of space") {
		t.Errorf("a second write: %d: %v %s", status, head, text)
	}
	if got := s.tasks("/app"); len(got) != len(running) {
		t.Errorf("reads see %v", got)
	}
	eventually(t, atMost, "the health endpoint reports the full etcd", func() bool {
		status, _, text := s.call("GET", "/v2/health", "")
		return status == 503 && strings.Contains(text, "NOSPACE")
	})
	for path, want := range map[string]string{"/v2/status": "NOSPACE", "/metrics/prometheus": "store_full_gauge 1"} {
		if _, _, text := s.call("GET", path, ""); !strings.Contains(text, want) {
			t.Errorf("%s does not contain %q", path, want)
		}
	}
	if _, err := client.Delete(ctx, "/foreign/", clientv3.WithPrefix()); err != nil {
		t.Fatal(err)
	}
	at, err := client.Get(ctx, "/foreign/")
	if err == nil {
		_, err = client.Compact(ctx, at.Header.Revision, clientv3.WithCompactPhysical())
	}
	if err == nil {
		_, err = client.Defragment(ctx, etcd.Endpoint)
	}
	if err == nil {
		_, err = client.AlarmDisarm(ctx, &clientv3.AlarmMember{})
	}
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, atMost, "writes are taken again", func() bool {
		status, _, _ := s.call("PUT", "/v2/apps/app?force=true", testApp("/app", 4))
		return status == 200
	})
	eventually(t, atMost, "four tasks run", func() bool { return len(s.tasks("/app")) == 4 })
	if s.hasExited() {
		t.Error("the server did not survive")
	}
}

// Unreadable rows are reported and left untouched at every start. Everything else keeps working.
func TestUnreadableRowsAreReported(t *testing.T) { // F14
	c := newCluster(t, 60, 1)
	lead, _ := c.leader()
	running := lead.deploy("/app", 1)
	if err := lead.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	<-lead.exited
	client, err := election.Dial(context.Background(), election.EtcdConfig{Endpoints: []string{c.endpoint}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	keys := []string{"/marathon/v1/apps/foreign", "/marathon/v1/nonsense", "/marathon/v1/deployments/d"}
	for _, k := range keys {
		if _, err := client.Put(etcdtest.Context(t), k, "{half"); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 {
		next := c.start(lead.port())
		eventually(t, atMost, "the next leads", func() bool { return next.reportedLeader() == next.addr })
		for _, k := range keys {
			if !strings.Contains(next.log(), k) {
				t.Errorf("%s is not reported", k)
			}
			if got, err := client.Get(etcdtest.Context(t), k); err != nil || len(got.Kvs) != 1 {
				t.Errorf("%s was touched: %v", k, err)
			}
		}
		eventually(t, atMost, "the task is known", func() bool {
			got := next.tasks("/app")
			return len(got) == 1 && got[0] == running[0]
		})
		_ = next.cmd.Process.Kill()
		<-next.exited
	}
}
