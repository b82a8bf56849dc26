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
)

// masterServer is a master process: an address with an HTTP server. All share the state of the cluster; the leading
// one answers, the others redirect to it.
type masterServer struct {
	c        *Cluster
	addr     string // host:port, the same after a restart
	listener net.Listener
	server   *http.Server // nil while the process is gone
	serving  sync.WaitGroup
}

// masterAddr is the address of master i: the i-th port after that of addr, or any if that is 0.
func masterAddr(addr string, i int) (string, error) {
	host, text, err := net.SplitHostPort(addr)
	if err != nil {
		return "", fmt.Errorf("minimesos: address of the master: %w", err)
	}
	port, err := strconv.Atoi(text)
	if err != nil {
		return "", fmt.Errorf("minimesos: port of the master: %w", err)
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
	l, err := net.Listen("tcp", s.addr)
	if err != nil {
		return fmt.Errorf("minimesos: listen on %s: %w", s.addr, err)
	}
	s.listener, s.addr = l, l.Addr().String()
	return nil
}

// RefusePages refuses what web pages send through a browser on this machine. No origin is its own: it has no pages, and
// any site can make its name point to 127.0.0.1.
func RefusePages(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") == "cross-site" {
			http.Error(w, "requests of web pages are not taken", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func (s *masterServer) serve() {
	fast := newCallConns(s.listener.Addr())
	server := &http.Server{Handler: RefusePages(s), ReadHeaderTimeout: time.Minute, ConnContext: connContext,
		BaseContext: func(net.Listener) context.Context {
			return context.WithValue(context.Background(), callConnsKey{}, fast)
		}}
	s.server = server
	for _, l := range []net.Listener{s.listener, fast} {
		s.serving.Go(func() {
			if err := server.Serve(l); err != nil && !errors.Is(err, http.ErrServerClosed) {
				s.c.log("minimesos: serving %s ended: %v", s.addr, err)
			}
		})
	}
}

// stop ends the process of the master: all its connections are cut.
func (s *masterServer) stop() error {
	if s.server == nil {
		return s.listener.Close()
	}
	err := s.server.Close()
	s.serving.Wait()
	s.server = nil
	return err
}

// answeredByEveryMaster are the endpoints that need no leader.
var answeredByEveryMaster = map[string]bool{"/health": true, "/version": true, "/flags": true}

// ServeHTTP answers on the leading master; the others answer 307 to it, or 503 if there is none.
func (s *masterServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.c.mu.Lock()
	lead := s.c.leader
	s.c.mu.Unlock()
	path := strings.TrimPrefix(r.URL.Path, "/master")
	switch {
	case path == "/redirect" && lead != nil:
		redirect(w, lead, "") // the leader does, too (recording 33)
	case lead == s || answeredByEveryMaster[path]:
		s.c.handler.ServeHTTP(w, r)
	case lead == nil:
		writeText(w, http.StatusServiceUnavailable, "No leader elected")
	default:
		redirect(w, lead, r.URL.RequestURI())
	}
}

func redirect(w http.ResponseWriter, to *masterServer, path string) {
	w.Header().Set("Location", "//"+to.addr+path)
	w.WriteHeader(http.StatusTemporaryRedirect)
}

// Masters are the host:port of all masters, the first one included, whichever leads.
func (c *Cluster) Masters() []string {
	var out []string
	for _, s := range c.servers {
		out = append(out, s.addr)
	}
	return out
}

// KillMaster kills the process of the leading master: its streams are cut, and nobody
// leads until StartMaster. Without a leader it does nothing.
func (c *Cluster) KillMaster() error {
	c.mu.Lock()
	if c.closed || c.master == nil {
		c.mu.Unlock()
		return nil
	}
	c.master.stop()
	c.master = nil
	dead := c.leader
	c.leader, c.killed = nil, dead
	c.mu.Unlock()
	return dead.stop()
}

// StartMaster makes the next master the leader after KillMaster, the one that was killed
// if there is no other, and starts the killed one again. Agents come back by themselves;
// frameworks have to subscribe again.
func (c *Cluster) StartMaster() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.killed == nil {
		return nil
	}
	if err := c.killed.listen(); err != nil {
		return err
	}
	at := 0
	for i, s := range c.servers {
		if s == c.killed {
			at = i
		}
	}
	c.leader = c.servers[(at+1)%len(c.servers)]
	c.master = newMaster(c)
	c.master.start()
	wait := max(c.cfg.AgentReregisterBackoff, c.master.delayRecovery(c.faults.recoveryTime))
	for i, n := range c.nodes {
		c.timers.stop(n.pingTimeout)
		c.timers.after(wait+c.cfg.AgentReregisterSpread*time.Duration(i)/time.Duration(len(c.nodes)), n.register)
	}
	c.killed.serve()
	c.killed = nil
	return nil
}

// RestartMaster is KillMaster and, after down, StartMaster.
func (c *Cluster) RestartMaster(down time.Duration) error {
	if err := c.KillMaster(); err != nil {
		return err
	}
	time.Sleep(down)
	return c.StartMaster()
}

// delayRecovery makes a new master answer 503 for a while, as if it read a large registry.
func (m *master) delayRecovery(d time.Duration) time.Duration {
	if d > 0 {
		m.recovering = true
		m.c.timers.after(d, func() { m.recovering = false })
	}
	return d
}

// notReady answers 503 while the leader reads its registry, and reports whether it did.
func (c *Cluster) notReady(w http.ResponseWriter) bool {
	c.mu.Lock()
	reading := c.master != nil && c.master.recovering
	c.mu.Unlock()
	if reading {
		writeText(w, http.StatusServiceUnavailable, "Master has not finished recovery")
	}
	return reading
}
