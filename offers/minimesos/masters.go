package minimesos

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"stadion/core/rebinding"
)

// masterServer is the HTTP server of one master, which listens on a fixed address. All masters share the cluster's
// state. The leader serves requests, and the other masters redirect to the leader.
type masterServer struct {
	c        *Cluster
	addr     string // host:port, unchanged by a restart
	listener net.Listener
	server   *http.Server // nil while the master is stopped
	serving  sync.WaitGroup
}

// masterAddr returns the address of master i, which is addr with i added to the port. Port 0 is left unchanged.
func masterAddr(addr string, i int) (string, error) {
	host, portString, err := net.SplitHostPort(addr)
	if err != nil {
		return "", fmt.Errorf("minimesos: invalid master address: %w", err)
	}
	port, err := strconv.Atoi(portString)
	if err != nil {
		return "", fmt.Errorf("minimesos: invalid master port: %w", err)
	}

	if port != 0 {
		port += i
	}
	return net.JoinHostPort(host, strconv.Itoa(port)), nil
}

// listenMasters listens on the addresses of all masters.
func (c *Cluster) listenMasters() error {
	for i := range c.cfg.Masters {
		addr, err := masterAddr(c.cfg.Addr, i)
		if err != nil {
			return err
		}
		s := &masterServer{c: c, addr: addr}
		if err := s.listen(); err != nil {
			return err
		}
		c.servers = append(c.servers, s)
	}
	c.leader = c.servers[0]
	return nil
}

func (s *masterServer) listen() error {
	l, err := s.c.listen(s.addr)
	if err != nil {
		return fmt.Errorf("minimesos: listen on %s: %w", s.addr, err)
	}
	s.listener = l
	s.addr = l.Addr().String()
	return nil
}

// RejectBrowserRequests wraps a handler so that it rejects requests from web pages. Without this check, any website
// could reach minimesos through a browser on this machine. Even the server's own origin is not trusted, because any
// site can point its hostname at 127.0.0.1. minimesos serves no pages, so it needs no exceptions.
//
// A page that reads from its own host sends no Origin, so a public name in the Host header must be among ownHosts.
func RejectBrowserRequests(next http.Handler, ownHosts ...string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") == "cross-site" {
			http.Error(w, "requests from web pages are not allowed", http.StatusForbidden)
			return
		}

		if rebinding.IsForeignHost(r.Host, ownHosts...) {
			http.Error(w, "unknown host name; use localhost or an IP address", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func (s *masterServer) serve() {
	conns := newCallConns(s.listener.Addr())
	server := &http.Server{
		Handler:           RejectBrowserRequests(s),
		ReadHeaderTimeout: time.Minute,
		ConnContext:       connContext,
		BaseContext: func(net.Listener) context.Context {
			return context.WithValue(context.Background(), callConnsKey{}, conns)
		},
	}
	s.server = server

	for _, l := range []net.Listener{s.listener, conns} {
		s.serving.Go(func() {
			if err := server.Serve(l); err != nil && !errors.Is(err, http.ErrServerClosed) {
				s.c.log("minimesos: HTTP server on %s failed: %v", s.addr, err)
			}
		})
	}
}

// stop stops the master's server and closes all its connections.
func (s *masterServer) stop() error {
	if s.server == nil {
		return s.listener.Close()
	}
	err := s.server.Close()
	s.serving.Wait()
	s.server = nil
	return err
}

// standbyEndpoints lists the endpoints that standby masters serve without redirecting.
var standbyEndpoints = map[string]bool{"/health": true, "/version": true, "/flags": true}

// ServeHTTP serves the request if this master is the leader. A standby master redirects to the leader with 307, or
// responds with 503 if there is no leader.
func (s *masterServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.c.mu.Lock()
	leader := s.c.leader
	s.c.mu.Unlock()

	path := strings.TrimPrefix(r.URL.Path, "/master")
	switch {
	case path == "/redirect" && leader != nil:
		// In Mesos, the leader also responds to /redirect with a redirect to itself (recording 33).
		redirect(w, leader, "")
	case leader == s || standbyEndpoints[path]:
		s.c.handler.ServeHTTP(w, r)
	case leader == nil:
		writeText(w, http.StatusServiceUnavailable, "No leader elected")
	default:
		redirect(w, leader, r.URL.RequestURI())
	}
}

func redirect(w http.ResponseWriter, to *masterServer, path string) {
	w.Header().Set("Location", "//"+to.addr+path)
	w.WriteHeader(http.StatusTemporaryRedirect)
}

// Masters returns the host:port of every master, including the leader.
func (c *Cluster) Masters() []string {
	var out []string
	for _, s := range c.servers {
		out = append(out, s.addr)
	}
	return out
}

// KillMaster kills the leading master and aborts its streams. The cluster has no leader until StartMaster is called.
// KillMaster does nothing if there is no leader.
func (c *Cluster) KillMaster() error {
	c.mu.Lock()
	if c.closed || c.master == nil {
		c.mu.Unlock()
		return nil
	}

	c.master.stop()
	c.master = nil
	dead := c.leader
	c.leader = nil
	c.killed = dead
	c.mu.Unlock()
	return dead.stop()
}

// StartMaster restarts the master that KillMaster killed. The master that follows it in the list of masters becomes the
// leader. In a cluster with one master, the restarted master leads again. Agents reregister automatically, but
// frameworks must resubscribe.
func (c *Cluster) StartMaster() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.killed == nil {
		return nil
	}
	if err := c.killed.listen(); err != nil {
		return err
	}

	index := 0
	for i, s := range c.servers {
		if s == c.killed {
			index = i
		}
	}
	c.leader = c.servers[(index+1)%len(c.servers)]
	c.master = newMaster(c)
	c.master.start()

	wait := max(c.cfg.AgentReregisterBackoff, c.master.delayRecovery(c.faults.recoveryTime))
	for i, n := range c.nodes {
		c.timers.stop(n.pingTimeout)
		offset := c.cfg.AgentReregisterSpread * time.Duration(i) / time.Duration(len(c.nodes))
		c.timers.after(wait+offset, n.register)
	}

	c.killed.serve()
	c.killed = nil
	return nil
}

// RestartMaster calls KillMaster, waits for the given duration, and calls StartMaster.
func (c *Cluster) RestartMaster(downtime time.Duration) error {
	if err := c.KillMaster(); err != nil {
		return err
	}
	time.Sleep(downtime)
	return c.StartMaster()
}

// delayRecovery causes a new master to respond with 503 for the duration d, as if it were reading a large registry. It
// returns d.
func (m *master) delayRecovery(d time.Duration) time.Duration {
	if d > 0 {
		m.recovering = true
		m.c.timers.after(d, func() { m.recovering = false })
	}
	return d
}

// rejectIfRecovering responds with 503 and returns true if the leader is still recovering.
func (c *Cluster) rejectIfRecovering(w http.ResponseWriter) bool {
	c.mu.Lock()
	recovering := c.master != nil && c.master.recovering
	c.mu.Unlock()
	if recovering {
		writeText(w, http.StatusServiceUnavailable, "Master has not finished recovery")
	}
	return recovering
}
