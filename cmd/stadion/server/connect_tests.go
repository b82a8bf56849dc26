package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/core/ctxtime"
	"stadion/core/dial"
)

// In a connect test, every server tries to open a TCP connection to some tasks. The leader writes the request to one key in etcd,
// and all servers write their responses to another. The test does not use the API, so no user can request one, and it also works
// for a leader that cannot open any new connection.

const (
	connectTimeout = 2 * time.Second // for one connection; covers the retransmission of a lost packet
	// connectTestTimeout limits the wait for the responses. A server that is down sends none.
	connectTestTimeout = 2 * connectTimeout
	// maxConnectAddresses limits the addresses of one test, and thereby the open sockets.
	maxConnectAddresses = 1024
)

// connectResponse is one server's result of a connect test.
type connectResponse struct {
	Server   string   `json:"server"`
	Request  int64    `json:"request"`  // revision at which the request was written
	Accepted []string `json:"accepted"` // the addresses that have accepted a connection
}

// connectResults holds the addresses that have accepted a connection, by server. It omits the servers that did not respond.
type connectResults map[string]map[string]bool

// connectTester requests connect tests and responds to them.
type connectTester struct {
	client     *clientv3.Client
	prefix     string
	identity   string
	candidates func(context.Context) ([]string, error)
	dial       func(ctx context.Context, network, address string) (net.Conn, error)
}

func (h *healthCheck) connectTester() connectTester {
	return connectTester{
		client:     h.client,
		prefix:     strings.TrimSuffix(h.opts.Store.Prefix, "/"),
		identity:   h.identity,
		candidates: h.election.Candidates,
		dial:       dial.Dialer{}.DialContext,
	}
}

func (c connectTester) requestKey() string  { return c.prefix + "/connect-test/request" }
func (c connectTester) responseKey() string { return c.prefix + "/connect-test/response" }

// run tests the addresses on all servers, and reports whether there are other servers. Without them, it tests nothing.
func (c connectTester) run(ctx context.Context, addresses []string) (_ connectResults, hasStandbys bool, _ error) {
	missing, err := c.candidates(ctx)
	if err != nil {
		return nil, false, err
	}
	if hasStandbys := len(missing) > 1; !hasStandbys || len(addresses) == 0 {
		return nil, hasStandbys, nil
	}

	revision, err := c.put(ctx, c.requestKey(), addresses)
	if err != nil {
		return nil, false, fmt.Errorf("request a connect test: %w", err)
	}

	ctx, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), connectTestTimeout)
	defer cancel()
	results := connectResults{}
	for changes := range c.client.Watch(ctx, c.responseKey(), clientv3.WithRev(revision)) {
		if err := changes.Err(); err != nil {
			return nil, false, fmt.Errorf("await the results of a connect test: %w", err)
		}

		for _, event := range changes.Events {
			var response connectResponse
			if json.Unmarshal(event.Kv.Value, &response) != nil || response.Request != revision {
				continue
			}

			results[response.Server] = map[string]bool{}
			for _, address := range response.Accepted {
				results[response.Server][address] = true
			}
			missing = slices.DeleteFunc(missing, func(server string) bool { return server == response.Server })
		}
		if len(missing) == 0 {
			break
		}
	}

	if len(results) == 0 {
		return nil, false, errors.New("etcd has not even delivered this server's own result of a connect test")
	}
	return results, true, nil
}

// respond takes part in all connect tests until ctx is canceled.
func (c connectTester) respond(ctx context.Context) {
	for ctx.Err() == nil {
		// Without this option, the watch would stay on a member that is cut off.
		for changes := range c.client.Watch(clientv3.WithRequireLeader(ctx), c.requestKey()) {
			if len(changes.Events) == 0 {
				continue
			}

			request := changes.Events[len(changes.Events)-1].Kv
			var addresses []string
			if json.Unmarshal(request.Value, &addresses) != nil {
				continue
			}

			response := connectResponse{Server: c.identity, Request: request.ModRevision, Accepted: c.connect(ctx, addresses)}
			_, _ = c.put(ctx, c.responseKey(), response) // The leader does not wait long for a missing response.
		}

		ctxtime.Sleep(ctx, loadRetryInterval)
	}
}

// connect returns the addresses that accept a connection. It sends no data.
func (c connectTester) connect(ctx context.Context, addresses []string) (accepted []string) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()

	var mu sync.Mutex
	var attempts sync.WaitGroup
	for _, address := range addresses[:min(len(addresses), maxConnectAddresses)] {
		attempts.Go(func() {
			conn, err := c.dial(ctx, "tcp", address)
			if err != nil {
				return
			}
			_ = conn.Close()

			mu.Lock()
			defer mu.Unlock()
			accepted = append(accepted, address)
		})
	}

	attempts.Wait()
	return accepted
}

// put writes a value as JSON and returns the revision of the write.
func (c connectTester) put(ctx context.Context, key string, value any) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, reportWriteTimeout)
	defer cancel()

	encoded, _ := json.Marshal(value) // cannot fail for strings and numbers
	response, err := c.client.Put(ctx, key, string(encoded))
	if err != nil {
		return 0, err
	}
	return response.Header.Revision, nil
}
