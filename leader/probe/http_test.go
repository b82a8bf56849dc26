package probe

import (
	"bufio"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"stadion/leader/machine"
)

func probeOf(protocol string, l net.Listener) *machine.Probe {
	return &machine.Probe{Protocol: protocol, Host: "localhost", Port: l.Addr().(*net.TCPAddr).Port, Ignore1xx: true}
}

func TestSloppyResponses(t *testing.T) {
	for text, want := range map[string]machine.ProbeOutcome{
		"HTTP/1.1 200\n\n":                                                   machine.ProbeHealthy,
		"HTTP/1.0 200 OK\r\n":                                                machine.ProbeHealthy,
		"HTTP/1.1 200 OK\r\nno colon\r\nX: \x01\r\n\r\n":                     machine.ProbeHealthy,
		"HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\nshort":                 machine.ProbeHealthy,
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: identity\r\n\r\nok":           machine.ProbeHealthy,
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nnot a chunk":   machine.ProbeHealthy,
		"HTTP/1.1 302 Found\r\nLocation: http://%zz\r\n\r\n":                 machine.ProbeHealthy,
		"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n\r\n":               machine.ProbeHealthy,
		"HTTP/1.1 102 Processing\r\n\r\n":                                    machine.ProbeIgnored,
		"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 503 Unavailable\r\nx\r\n\r\n": machine.ProbeFailed,
		"HTTP/1.1 2000\r\n\r\n":                                              machine.ProbeFailed,
		"220 mail.example ESMTP\r\n":                                         machine.ProbeFailed,
	} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			conn, err := l.Accept()
			if err == nil {
				defer conn.Close()
				_, _ = io.WriteString(conn, text)
				_, _ = http.ReadRequest(bufio.NewReader(conn))
			}
		}()
		got := CheckHealth(t.Context(), probeOf("HTTP", l))
		if got.Outcome != want {
			t.Errorf("%q: got %+v, want the outcome %v", text, got, want)
		}
		_ = l.Close()
	}
}

func TestOldTLS(t *testing.T) {
	rejectName := func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if hello.ServerName != "" {
			return nil, errors.New("unrecognized name")
		}
		return nil, nil
	}
	for name, config := range map[string]*tls.Config{
		"TLS 1.0":        {MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS10},
		"RSA and 3DES":   {MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{tls.TLS_RSA_WITH_3DES_EDE_CBC_SHA}},
		"no server name": {GetConfigForClient: rejectName},
	} {
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		s.TLS = config
		s.Config.ErrorLog = log.New(io.Discard, "", 0)
		s.StartTLS()
		got := CheckHealth(t.Context(), probeOf("HTTPS", s.Listener))
		if got.Outcome != machine.ProbeHealthy {
			t.Errorf("%s: got %+v", name, got)
		}
		s.Close()
	}
}

func TestFailedLookupSendsNoProbe(t *testing.T) {
	for _, protocol := range []string{"TCP", "HTTP", "HTTPS"} {
		// The resolver rejects this name without a query.
		got := CheckHealth(t.Context(), &machine.Probe{Protocol: protocol, Host: "agent..invalid", Port: 80})
		if got.Outcome != machine.ProbeNotSent || got.FailedAddress == "" {
			t.Errorf("CheckHealth(%s) = %+v, want ProbeNotSent with an address for the other servers to try", protocol, got)
		}
	}
}
