package interruptions

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// request identifies a request in every run of an operation, although the number of polls before it varies.
type request struct {
	route      string // see routeOf
	occurrence int    // counts from 1 for each route
}

func (r request) String() string { return fmt.Sprintf("%s #%d", r.route, r.occurrence) }

// variablePart matches the parts of a path that differ between runs: groups, deployment IDs and timestamps.
var variablePart = regexp.MustCompile(`shop\d+|[0-9a-f-]{36}|\d{4}-\d\d-\d\dT[^/]*`)

func routeOf(method, path string, isDryRun bool) string {
	route := method + " " + variablePart.ReplaceAllString(path, "_")
	if isDryRun {
		return route + " (dry run)"
	}
	return route
}

// exchange is a request that the proxy has forwarded.
type exchange struct {
	request
	status             int // 0 if the server did not respond
	response           []byte
	isAfterRivalDeploy bool
}

// arrival is a request that waits at the point of the interruption.
type arrival struct {
	canceled <-chan struct{} // closed if the command has abandoned the request
	proceed  chan bool       // receives false to close the connection
}

// proxy forwards the requests of one command, and stops at one of them.
type proxy struct {
	*httptest.Server
	target    string
	point     point
	arrivals  chan arrival
	transport http.Transport
	ctx       context.Context

	// gate is locked during an interruption, so that the command cannot overtake it.
	gate sync.Mutex

	mu               sync.Mutex
	counts           map[string]int
	exchanges        []exchange
	hasRivalDeployed bool
}

func startProxy(t *testing.T, target string, at point) *proxy {
	p := &proxy{target: target, point: at, arrivals: make(chan arrival), counts: map[string]int{}, ctx: t.Context()}

	// A reused connection would let the proxy and the command repeat a request that has failed.
	p.transport.DisableKeepAlives = true
	p.Server = httptest.NewUnstartedServer(p)
	p.Config.SetKeepAlivesEnabled(false)
	p.Start()
	t.Cleanup(p.Close)
	return p
}

func (p *proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}

	id := p.admit(r)
	if id == p.point.request && !p.point.isAfter {
		p.awaitInterruption(r)
	}

	e := exchange{request: id}
	header, err := p.forward(r, body, &e)
	p.mu.Lock()
	e.isAfterRivalDeploy = p.hasRivalDeployed
	p.exchanges = append(p.exchanges, e)
	p.mu.Unlock()
	if err != nil {
		panic(http.ErrAbortHandler)
	}

	if id == p.point.request && p.point.isAfter {
		p.awaitInterruption(r)
	}
	maps.Copy(w.Header(), header)
	w.WriteHeader(e.status)
	_, _ = w.Write(e.response) // The command may have exited.
}

// admit waits for the end of an interruption, and identifies the request.
func (p *proxy) admit(r *http.Request) request {
	p.gate.Lock()
	defer p.gate.Unlock()
	route := routeOf(r.Method, r.URL.Path, r.URL.Query().Get("dryRun") == "true")
	p.counts[route]++
	return request{route, p.counts[route]}
}

// awaitInterruption hands the request to the trial. It aborts the handler if the trial closes the connection.
func (p *proxy) awaitInterruption(r *http.Request) {
	a := arrival{canceled: r.Context().Done(), proceed: make(chan bool, 1)}
	select {
	case p.arrivals <- a:
	case <-p.ctx.Done():
		panic(http.ErrAbortHandler)
	}

	if !<-a.proceed {
		panic(http.ErrAbortHandler)
	}
}

// forward sends a request to the server, and stores the response in e. The request continues if the command abandons it.
func (p *proxy) forward(r *http.Request, body []byte, e *exchange) (http.Header, error) {
	out, err := http.NewRequestWithContext(p.ctx, r.Method, p.target+r.RequestURI, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	out.Header = r.Header.Clone()
	out.Header.Del("Accept-Encoding") // The transport then decompresses the response.

	response, err := p.transport.RoundTrip(out)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	e.status = response.StatusCode
	e.response, err = io.ReadAll(response.Body)
	return response.Header, err
}

func (p *proxy) noteRivalDeploy() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hasRivalDeployed = true
}

func (p *proxy) log() []exchange {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.exchanges)
}

func (p *proxy) String() string {
	var lines []string
	for _, e := range p.log() {
		lines = append(lines, fmt.Sprintf("%s: %d", e.request, e.status))
	}
	return strings.Join(lines, ", ")
}
