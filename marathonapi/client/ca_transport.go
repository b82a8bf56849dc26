package client

import (
	"bytes"
	"crypto/tls"
	"net/http"
	"os"
	"sync"

	"stadion/core/cafile"
)

// caTransport is an http.RoundTripper that trusts the system's CAs and the current contents of a file. A gateway runs for months, so
// it outlives changes of the servers' CA.
type caTransport struct {
	file string

	mu       sync.Mutex
	current  *http.Transport
	contents []byte // of the file when it was last loaded
}

// trustCAFile returns a transport like base that also trusts the CAs in a file. It returns base if the name is empty.
func trustCAFile(base *http.Transport, file string) (http.RoundTripper, error) {
	if file == "" {
		return base, nil
	}

	t := &caTransport{file: file, current: base, contents: readRegularFile(file)}
	if err := t.load(); err != nil {
		return nil, err
	}
	return t, nil
}

// RoundTrip implements http.RoundTripper.
func (t *caTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	return t.reloadIfChanged().RoundTrip(request)
}

// CloseIdleConnections closes the connections that no request is using.
func (t *caTransport) CloseIdleConnections() { t.reloadIfChanged().CloseIdleConnections() }

// reloadIfChanged returns the transport for the next request. The previous CAs stay in effect while the file is missing or invalid.
func (t *caTransport) reloadIfChanged() *http.Transport {
	t.mu.Lock()
	defer t.mu.Unlock()

	contents := readRegularFile(t.file)
	if contents == nil || bytes.Equal(contents, t.contents) {
		return t.current
	}

	if err := t.load(); err == nil {
		t.contents = contents
	}
	return t.current
}

// load replaces the whole transport, so that no request reuses a connection that a removed CA has certified. Running requests and
// streams continue.
func (t *caTransport) load() error {
	roots := cafile.SystemPool()
	if err := cafile.Append(roots, t.file); err != nil {
		return err
	}

	t.current.CloseIdleConnections()
	t.current = t.current.Clone()
	t.current.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots}
	return nil
}

// readRegularFile returns the contents of a file, or nil if it is unreadable. It skips a pipe, which can be read only once.
func readRegularFile(file string) []byte {
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return nil
	}

	contents, err := os.ReadFile(file)
	if err != nil {
		return nil
	}
	return contents
}
