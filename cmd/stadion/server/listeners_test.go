package server

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"stadion/cmd/stadion/installation"
	"stadion/core/dial"
	"stadion/core/dial/memnet"
	"stadion/core/pkitest"
)

// loopbackOptions returns options for an HTTP server on a free loopback port.
func loopbackOptions() HTTP {
	return HTTP{Plain: true, Address: "127.0.0.1", TLSAddress: "127.0.0.1", MaxHeaderBytes: 64 << 10}
}

// startListeners serves a handler on the server's listeners until the test finishes.
func startListeners(t *testing.T, o HTTP, h http.HandlerFunc) *Listeners {
	t.Helper()
	l, err := Listen(o)
	if err != nil {
		t.Fatal(err)
	}
	l.serve(h, zap.NewNop())
	t.Cleanup(func() { l.stop(time.Second) })
	return l
}

func TestLocalURLNamesTheListeningAddress(t *testing.T) {
	for address, host := range map[string]string{"127.0.0.1": "127.0.0.1", "127.0.0.2": "127.0.0.2", "": "127.0.0.1"} {
		l := startListeners(t, HTTP{Plain: true, Address: address}, http.NotFound)
		if got, want := l.localURL(), fmt.Sprintf("http://%s:%d", host, l.port); got != want {
			t.Errorf("localURL() with the address %q = %q, want %q", address, got, want)
		}
	}
}

// writeTempFile writes text to a temporary file and returns its path.
func writeTempFile(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// get requests / on a new connection and returns the status and body. Status 0 means that there was no response.
func get(address string, header http.Header) (int, string) {
	req, err := http.NewRequest(http.MethodGet, "http://"+address+"/", nil)
	if err != nil {
		return 0, err.Error()
	}
	if header != nil {
		req.Header = header
	}
	req.Close = true
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer func() { _ = res.Body.Close() }()
	b, err := io.ReadAll(res.Body)
	if err != nil { // the server may have closed the connection after the status
		return res.StatusCode, err.Error()
	}
	return res.StatusCode, string(b)
}

// reloadFiles reloads changed files and reports whether all of them were accepted.
func (l *Listeners) reloadFiles() bool {
	all := true
	for _, f := range l.files {
		f.reloadIfChanged(zap.NewNop()) // a changed file is read on the second check
		all = f.reloadIfChanged(zap.NewNop()) && all
	}
	return all
}

func (l *Listeners) addr(n int) string { return l.listeners[n].Addr().String() }

func hello(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "hello") }

// secureGet sends a request over TLS and returns the serial number of the server's certificate.
func secureGet(t *testing.T, a *pkitest.Authority, addr string, edit ...func(*tls.Config)) (serial string, err error) {
	t.Helper()
	roots := x509.NewCertPool()
	roots.AddCert(a.Cert)
	c := &tls.Config{RootCAs: roots}
	for _, f := range edit {
		f(c)
	}
	conn, err := tls.Dial("tcp", addr, c)
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }()
	_, _ = fmt.Fprintf(conn, "GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
	b, err := io.ReadAll(conn)
	if err == nil && !strings.HasSuffix(string(b), "hello") {
		err = fmt.Errorf("answer %q", b)
	}
	return conn.ConnectionState().PeerCertificates[0].SerialNumber.String(), err
}

func TestHTTPS(t *testing.T) { // S2
	a := pkitest.New(t)
	file := a.Issue("localhost", time.Hour, "127.0.0.1")
	o := loopbackOptions()
	o.Cert, o.Key = file, file
	w := startListeners(t, o, hello)
	if w.scheme != "http" || len(w.listeners) != 2 {
		t.Errorf("scheme %s with %d listeners", w.scheme, len(w.listeners))
	}
	first, err := secureGet(t, a, w.addr(1))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := secureGet(t, a, w.addr(1),
		func(c *tls.Config) { c.MaxVersion = tls.VersionTLS11; c.MinVersion = tls.VersionTLS10 }); err == nil {
		t.Error("TLS 1.1 is accepted")
	}
	if status, text := get(w.addr(0), nil); status != 200 || text != "hello" {
		t.Errorf("plain: %d %s", status, text)
	}
	// A changed certificate is used without a restart. If it is invalid, the previous one stays in use.
	a.Issue("localhost", time.Hour, "127.0.0.1")
	if !w.reloadFiles() {
		t.Error("reloadFiles() rejected the new certificate")
	}
	second, err := secureGet(t, a, w.addr(1))
	if err != nil || second == first {
		t.Errorf("after a new certificate: %s %v, before %s", second, err, first)
	}
	if err := os.WriteFile(file, []byte("half"), 0o600); err != nil {
		t.Fatal(err)
	}
	if w.reloadFiles() {
		t.Error("reloadFiles() accepted an invalid certificate")
	}
	if last, err := secureGet(t, a, w.addr(1)); err != nil || last != second {
		t.Errorf("after a broken certificate: %s %v, want %s", last, err, second)
	}

	o.Plain, o.Cert = false, a.Issue("other", time.Hour, "127.0.0.1")
	o.Key = o.Cert
	only := startListeners(t, o, hello)
	if only.scheme != "https" || len(only.listeners) != 1 {
		t.Errorf("without http: scheme %s with %d listeners", only.scheme, len(only.listeners))
	}
	if _, err := secureGet(t, a, only.addr(0)); err != nil {
		t.Error(err)
	}
}

func TestMarathonsAddressesAreAdded(t *testing.T) {
	cluster, marathon := pkitest.New(t), pkitest.New(t)
	o := loopbackOptions()
	o.Cert = cluster.Issue("localhost", time.Hour, "127.0.0.1")
	o.Key = o.Cert
	o.MarathonCert = marathon.Issue("localhost", time.Hour, "127.0.0.2")

	// The test holds the ports on 127.0.0.1, so that the kernel gives them to no other listener.
	reserve := func() installation.ListenAddress {
		return installation.ListenAddress{Host: "127.0.0.2", Port: startListeners(t, loopbackOptions(), hello).port}
	}
	o.Marathon = installation.MarathonAddresses{HTTP: reserve(), HTTPS: reserve()}
	plain, secure := fmt.Sprint("127.0.0.2:", o.Marathon.HTTP.Port), fmt.Sprint("127.0.0.2:", o.Marathon.HTTPS.Port)

	for _, o.Plain = range []bool{true, false} {
		t.Run(fmt.Sprint("plain=", o.Plain), func(t *testing.T) {
			l := startListeners(t, o, hello)
			if status, _ := get(plain, nil); (status == http.StatusOK) != o.Plain {
				t.Errorf("Marathon's plain port responds with status %d", status)
			}
			if _, err := secureGet(t, marathon, secure); err != nil {
				t.Errorf("a client that trusts only Marathon's CA: %v", err)
			}

			ownTLS := l.addr(0)
			if o.Plain {
				ownTLS = l.addr(1)
			}
			if _, err := secureGet(t, cluster, ownTLS); err != nil {
				t.Errorf("a client that trusts only the cluster's CA: %v", err)
			}
		})
	}
}

// S2: with --ssl_client_ca_file, all clients, including standbys, must present a certificate signed by one of the CAs.
func TestClientCertificates(t *testing.T) {
	servers, clients, strangers := pkitest.New(t), pkitest.New(t), pkitest.New(t)
	o := loopbackOptions()
	o.Cert, o.ClientCAs = servers.Issue("localhost", time.Hour, "127.0.0.1"), clients.File
	o.Key = o.Cert
	w := startListeners(t, o, hello)
	show := func(file string) func(*tls.Config) {
		pair, err := tls.LoadX509KeyPair(file, file)
		if err != nil {
			t.Fatal(err)
		}
		return func(c *tls.Config) { // sent even if the server does not list its CA
			c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
		}
	}
	if _, err := secureGet(t, servers, w.addr(1), show(clients.Issue("ci", time.Hour))); err != nil {
		t.Errorf("with a good certificate: %v", err)
	}
	for name, edit := range map[string]func(*tls.Config){
		"no certificate":                func(*tls.Config) {},
		"one of another authority":      show(strangers.Issue("ci", time.Hour)),
		"one of the servers' authority": show(servers.Issue("ci", time.Hour)),
		"one that has expired":          show(clients.Issue("old", -time.Hour)),
	} {
		if _, err := secureGet(t, servers, w.addr(1), edit); err == nil {
			t.Errorf("%s is accepted", name)
		}
	}
	// The CA file is reloaded, so certificates from a removed CA are rejected.
	named, err := os.ReadFile(strangers.File)
	if err == nil {
		err = os.WriteFile(clients.File, named, 0o600)
	}
	if err != nil || !w.reloadFiles() {
		t.Fatalf("the new authorities: %v", err)
	}
	if _, err := secureGet(t, servers, w.addr(1), show(strangers.Issue("ci", time.Hour))); err != nil {
		t.Errorf("with a certificate of a new authority: %v", err)
	}
	if _, err := secureGet(t, servers, w.addr(1), show(clients.Issue("ci", time.Hour))); err == nil {
		t.Error("an authority that is no longer named is accepted")
	}
	own := strangers.Issue("standby", time.Hour)
	standby, err := leaderTLS(own, own, servers.File, false)
	if err != nil {
		t.Fatal(err)
	}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: standby}}
	defer client.CloseIdleConnections()
	resp, err := client.Get("https://" + w.addr(1) + "/")
	if err != nil {
		t.Fatalf("a standby: %v", err)
	}
	_ = resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Errorf("a standby: %s", resp.Status)
	}
}

// S2: a standby follows a change of the CA in --ssl_ca_file without a restart.
func TestLeaderCAsAreReloaded(t *testing.T) {
	oldCA, newCA := pkitest.New(t), pkitest.New(t)
	startLeader := func(a *pkitest.Authority) string {
		o := loopbackOptions()
		o.Cert = a.Issue("localhost", time.Hour, "127.0.0.1")
		o.Key = o.Cert
		return startListeners(t, o, hello).addr(1)
	}
	oldLeader, newLeader := startLeader(oldCA), startLeader(newCA)
	o := loopbackOptions()
	o.LeaderCAs = oldCA.File
	standby := startListeners(t, o, hello)
	isTrusted := func(address string) bool {
		conn, err := tls.Dial("tcp", address, standby.leaderTLS())
		return err == nil && conn.Close() == nil
	}
	if !isTrusted(oldLeader) || isTrusted(newLeader) {
		t.Fatal("before the change, the standby must trust only the old CA")
	}
	if err := os.Rename(newCA.File, oldCA.File); err != nil || !standby.reloadFiles() {
		t.Fatalf("replace the CA file: %v", err)
	}
	if isTrusted(oldLeader) || !isTrusted(newLeader) {
		t.Error("after the change, the standby must trust only the new CA")
	}
}

func TestListenErrors(t *testing.T) { // S2
	a := pkitest.New(t)
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = taken.Close() }()
	port := taken.Addr().(*net.TCPAddr).Port
	cert := a.Issue("localhost", time.Hour)
	for text, c := range map[string]struct {
		code int
		edit func(*HTTP)
	}{
		"--disable_http":       {ExitFlag, func(o *HTTP) { o.Plain = false }},
		"/no/such.pem":         {ExitFlag, func(o *HTTP) { o.Cert = "/no/such.pem" }},
		"Java keystore":        {ExitFlag, func(o *HTTP) { o.Cert = writeTempFile(t, "\xfe\xed\xfe\xed\x00\x00") }},
		"PKCS #12":             {ExitFlag, func(o *HTTP) { o.Cert = writeTempFile(t, "\x30\x82\x0a\x00") }},
		"server certificate":   {ExitFlag, func(o *HTTP) { o.Cert = writeTempFile(t, "nothing") }},
		"--ssl_client_ca_file": {ExitFlag, func(o *HTTP) { o.Cert, o.ClientCAs = cert, writeTempFile(t, "nothing") }},
		"load trusted CAs":     {ExitFlag, func(o *HTTP) { o.LeaderCAs = writeTempFile(t, "nothing") }},
		"--http_port":          {ExitBind, func(o *HTTP) { o.Port = port }},
		"--https_port":         {ExitBind, func(o *HTTP) { o.Cert, o.TLSPort = cert, port }},
	} {
		o := loopbackOptions()
		c.edit(&o)
		o.Key = o.Cert
		l, err := Listen(o)
		var e *Error
		if !errors.As(err, &e) || e.Code != c.code || !strings.Contains(err.Error(), text) {
			t.Errorf("%v, want code %d with %q", err, c.code, text)
		}
		if err == nil {
			l.Close()
		}
	}
}

// Clients that send headers or bodies too slowly, or read too slowly, are disconnected. Steady clients are served.
func TestSlowClients(t *testing.T) { // F26
	synctest.Test(t, func(t *testing.T) {
		big := strings.Repeat("x", 1<<20)
		l := &Listeners{options: loopbackOptions(), listeners: []net.Listener{memnet.Listen(t)}}
		l.serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPut {
				http.Error(w, "rejected", http.StatusForbidden)
				return
			}
			if r.Method == "POST" {
				b, err := io.ReadAll(r.Body)
				if err != nil {
					http.Error(w, "slow", http.StatusRequestTimeout)
					return
				}
				time.Sleep(2 * clientTimeout) // exceeds the body timeout, which no longer applies
				_, _ = fmt.Fprint(w, len(b), r.Context().Err())
				return
			}
			for range 64 {
				if _, err := io.WriteString(w, big); err != nil {
					return
				}
			}
		}), zap.NewNop())
		defer l.stop(time.Second)

		connect := func() net.Conn {
			c, err := dial.Dialer{}.DialContext(t.Context(), "tcp", l.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = c.Close() })
			return c
		}

		began := time.Now()
		var clients sync.WaitGroup
		defer clients.Wait()
		sendAndStall := func(request string, check func(c net.Conn)) {
			c := connect()
			_, _ = io.WriteString(c, request)
			clients.Go(func() { check(c) })
		}
		expectAtTimeout := func(name, prefix string) func(net.Conn) {
			return func(c net.Conn) {
				b, _ := io.ReadAll(c)
				if waited := time.Since(began); waited.Truncate(time.Second) != clientTimeout || !strings.HasPrefix(string(b), prefix) {
					t.Errorf("%s: got %q after %s, want %q after %s", name, b, waited, prefix, clientTimeout)
				}
			}
		}

		sendAndStall("GET / HT", expectAtTimeout("slow headers", ""))
		sendAndStall("POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\nab", expectAtTimeout("slow body", "HTTP/1.1 408"))
		sendAndStall("PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\nab", expectAtTimeout("rejected body", "HTTP/1.1 403"))
		sendAndStall("GET / HTTP/1.1\r\nHost: x\r\n\r\n", func(c net.Conn) {
			// The server has closed the connection by then, so only buffered data remains.
			time.Sleep(clientTimeout + time.Second)
			if n, _ := io.Copy(io.Discard, c); n >= 64<<20 {
				t.Error("a slow reader got everything")
			}
		})

		// The steady client needs longer than the timeout, but keeps the minimum rate.
		steady := connect()
		_, _ = fmt.Fprintf(steady, "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n", 60*minBodyRate)
		for range 60 {
			_, _ = io.WriteString(steady, strings.Repeat("y", minBodyRate))
			time.Sleep(time.Second)
		}
		res, err := http.ReadResponse(bufio.NewReader(steady), nil)
		if err != nil {
			t.Fatal(err)
		}
		if b, _ := io.ReadAll(res.Body); res.StatusCode != http.StatusOK || string(b) != fmt.Sprint(60*minBodyRate, nil) {
			t.Errorf("steady client: %d %s", res.StatusCode, b)
		}
	})
}

// Marathon lets a client be silent for 30 seconds at any point of a request.
func TestClientMayPauseAtEveryByte(t *testing.T) {
	const request = "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n{}"

	synctest.Test(t, func(t *testing.T) {
		l := &Listeners{options: loopbackOptions(), listeners: []net.Listener{memnet.Listen(t)}}
		l.serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) }), zap.NewNop())
		defer l.stop(time.Second)

		for n := range len(request) {
			c, err := dial.Dialer{}.DialContext(t.Context(), "tcp", l.Addr().String())
			if err != nil {
				t.Fatal(err)
			}

			_, _ = io.WriteString(c, request[:n])
			time.Sleep(29 * time.Second)
			_, _ = io.WriteString(c, request[n:])
			response, _ := io.ReadAll(c)
			_ = c.Close()
			if !strings.HasSuffix(string(response), "\r\n\r\n{}") {
				t.Errorf("after a pause at byte %d, the response is %q, want the request's body", n, response)
			}
		}
	})
}

func TestUploadTimeouts(t *testing.T) {
	const burst = 4 << 20
	for name, c := range map[string]struct {
		first, pauses int // the client sends one more byte after each pause
		pause         time.Duration
		want          string
	}{
		"two pauses":            {1, 2, 20 * time.Second, "complete after 40s"},
		"silence after a burst": {burst, 1, time.Hour, "failed after 30s"},
		"trickle after a burst": {burst, 100, 25 * time.Second, "failed after 1m0s"},
	} {
		synctest.Test(t, func(t *testing.T) {
			start, result := time.Now(), make(chan string, 1)
			l := &Listeners{options: loopbackOptions(), listeners: []net.Listener{memnet.Listen(t)}}
			l.serve(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				outcome := "complete"
				if _, err := io.ReadAll(r.Body); err != nil {
					outcome = "failed"
				}
				result <- fmt.Sprint(outcome, " after ", time.Since(start).Truncate(time.Second))
			}), zap.NewNop())
			defer l.stop(time.Second)

			conn, err := dial.Dialer{}.DialContext(t.Context(), "tcp", l.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()

			_, _ = fmt.Fprintf(conn, "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n", c.first+c.pauses)
			_, _ = conn.Write(make([]byte, c.first))
			for range c.pauses {
				time.Sleep(c.pause)
				_, _ = conn.Write([]byte{0})
			}
			if got := <-result; got != c.want {
				t.Errorf("%s: %s, want %s", name, got, c.want)
			}
		})
	}
}

func TestHeaderAndConnectionLimits(t *testing.T) { // F25, F26
	hold := make(chan struct{})
	entered := make(chan struct{}, 8)
	o := loopbackOptions()
	o.MaxConnections, o.MaxHeaderBytes = 2, 8192
	w := startListeners(t, o, func(w http.ResponseWriter, _ *http.Request) {
		entered <- struct{}{}
		<-hold
		hello(w, nil)
	})
	answers := make(chan int, 3)
	for range 3 {
		go func() {
			status, _ := get(w.addr(0), nil)
			answers <- status
		}()
	}
	<-entered
	<-entered
	select {
	case <-entered:
		t.Error("a third connection is served")
	case <-time.After(100 * time.Millisecond):
	}
	close(hold)
	for range 3 {
		if s := <-answers; s != 200 {
			t.Errorf("status %d", s)
		}
	}
	many := http.Header{}
	for n := range 1000 {
		many.Set(fmt.Sprintf("X-%d", n), "0123456789")
	}
	if status, text := get(w.addr(0), many); status != http.StatusRequestHeaderFieldsTooLarge {
		t.Errorf("many headers: %d %s", status, text)
	}
}

func TestWebSocketsDoNotCountAsConnections(t *testing.T) {
	o := loopbackOptions()
	o.MaxConnections = 1
	l := startListeners(t, o, func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err == nil {
			t.Cleanup(func() { conn.Close() })
			_, _ = conn.Write([]byte("HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n"))
		}
	})

	for range 2 {
		if status, _ := get(l.addr(0), nil); status != http.StatusNoContent {
			t.Fatalf("status %d, want 204", status)
		}
	}
}
