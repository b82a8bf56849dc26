package client

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"stadion/marathonapi/types"
)

// A server can accept connections and still be useless, for example because it is cut off from the other servers. A client
// with several servers therefore searches for a working server whenever it doubts the current one. A read is repeated on that
// server. A write cannot be repeated, so the search comes before it.

const (
	// defaultPatience is how long the client waits for a server before it also queries the next one.
	defaultPatience = time.Second
	searchTimeout   = 5 * time.Second // for one server's response during a search
	// successLifetime is how long a response counts as proof that a server works.
	successLifetime = 5 * time.Second
	// searchPath is cheap, needs no permission, and is forwarded to the leader.
	searchPath = "/v2/leader"
)

// request is a request that is not bound to a server yet.
type request struct {
	client       *http.Client
	method, path string
	header       http.Header
	body         []byte
}

// isRead reports whether the request can safely be repeated. A WebSocket handshake uses GET, but starts a process.
func (r request) isRead() bool {
	return types.IsRead(r.method, r.path) && r.header.Get("Upgrade") == ""
}

// success records when a server was last seen to work.
type success struct {
	server string
	at     time.Time
}

// send sends a request to the current server, and fails over to another server where that is safe.
func (c *Client) send(ctx context.Context, httpClient *http.Client, method, path string, header http.Header, body []byte) (
	*http.Response, error) {
	r := request{client: httpClient, method: method, path: path, header: header, body: body}
	servers := c.currentServers()
	if len(servers) == 1 {
		return c.sendTo(ctx, servers[0], r)
	}

	n := int(c.current.Load()) % len(servers)
	try := c.tryRead
	if !r.isRead() {
		try = c.tryWrite
		if !c.hasWorkedRecently(servers[n]) {
			n = c.findWorkingServer(ctx, servers, n)
			c.current.Store(uint32(n))
		}
	}

	for attempt := 1; ; attempt++ {
		res, next, err := try(ctx, servers, n, r)
		if err == nil && isWorking(res) {
			c.lastSuccess.Store(&success{server: servers[n], at: time.Now()})
		} else {
			c.lastSuccess.Store(nil)
		}
		if next == n || attempt == len(servers) || ctx.Err() != nil {
			return res, err
		}

		if err == nil {
			_ = res.Body.Close()
		}
		n = next
		c.current.Store(uint32(n))
	}
}

func (c *Client) hasWorkedRecently(server string) bool {
	last := c.lastSuccess.Load()
	return last != nil && last.server == server && time.Since(last.at) < successLifetime
}

// isWorking reports whether a response shows that the server is the leader or can reach it. A leader that has lost etcd marks
// its responses with a warning.
func isWorking(res *http.Response) bool {
	switch res.StatusCode {
	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return false
	}
	return res.Header.Get("Warning") == ""
}

// tryWrite sends a write to servers[n]. It returns the index of the server to try next, which is n unless the write has
// certainly not been sent.
func (c *Client) tryWrite(ctx context.Context, servers []string, n int, r request) (_ *http.Response, next int, _ error) {
	var hasRequestedConn, hasConn atomic.Bool
	trace := &httptrace.ClientTrace{
		GetConn: func(string) { hasRequestedConn.Store(true) },
		GotConn: func(httptrace.GotConnInfo) { hasConn.Store(true) },
	}
	res, err := c.sendTo(httptrace.WithClientTrace(ctx, trace), servers[n], r)

	opErr, isOpErr := errors.AsType[*net.OpError](err)
	hasDialFailed := isOpErr && opErr.Op == "dial"
	hasHandshakeFailed := err != nil && hasRequestedConn.Load() && !hasConn.Load()
	if hasDialFailed || hasHandshakeFailed {
		return nil, (n + 1) % len(servers), err
	}
	return res, n, err
}

// tryRead sends a read to servers[n]. It returns the index of the server to try next, which is n if the result is final. A slow
// read is abandoned only if its server fails the search while another server passes it.
func (c *Client) tryRead(ctx context.Context, servers []string, n int, r request) (_ *http.Response, next int, _ error) {
	readCtx, cancelRead := context.WithCancel(ctx)
	searchCtx, cancelSearch := context.WithCancel(ctx)
	defer cancelSearch()

	found := make(chan int, 1)
	watchdog := time.AfterFunc(c.patience, func() {
		working := c.findWorkingServer(searchCtx, servers, n)
		if working != n {
			cancelRead()
		}
		found <- working
	})
	res, err := c.sendTo(readCtx, servers[n], r)

	next = n
	hasFailed := err != nil || !isWorking(res)
	if isSearching := !watchdog.Stop(); isSearching {
		if !hasFailed {
			cancelSearch()
		}
		next = <-found
	} else if hasFailed {
		next = c.findWorkingServer(searchCtx, servers, n)
	}

	if err == nil {
		res.Body = cancelingBody{res.Body, cancelRead}
		return res, next, nil
	}

	cancelRead()
	if next == n { // Even a server without a leader can serve some reads, or name the problem.
		next = (n + 1) % len(servers)
	}
	return nil, next, err
}

// findWorkingServer returns the index of the first server that proves to work, or preferred if none does. It starts with the
// preferred server, and adds the next one whenever a server fails or c.patience has passed.
func (c *Client) findWorkingServer(ctx context.Context, servers []string, preferred int) int {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	const failed = -1
	results := make(chan int, len(servers))
	started, finished := 0, 0
	for finished < len(servers) {
		if started < len(servers) {
			n := (preferred + started) % len(servers)
			started++
			go func() {
				if c.checkServer(ctx, servers[n]) {
					results <- n
				} else {
					results <- failed
				}
			}()
		}

		select {
		case n := <-results:
			if n != failed {
				return n
			}
			finished++
		case <-time.After(c.patience):
		}
	}
	return preferred
}

// checkServer reports whether a server works.
func (c *Client) checkServer(ctx context.Context, server string) bool {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()

	res, err := c.sendTo(ctx, server, request{client: c.http, method: http.MethodGet, path: searchPath, header: http.Header{}})
	if err != nil {
		return false
	}
	defer res.Body.Close()

	_, _ = io.CopyN(io.Discard, res.Body, maxQuotedBytes) // Only a connection whose response was read can be reused.
	return isWorking(res)
}

// cancelingBody releases the context of a request when its response is closed.
type cancelingBody struct {
	io.ReadCloser
	cancel context.CancelFunc
}

func (b cancelingBody) Close() error {
	defer b.cancel()
	return b.ReadCloser.Close()
}
