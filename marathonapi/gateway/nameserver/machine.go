package nameserver

// This file follows the name servers of the machine, and tests the machine's path to this server.

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"stadion/core/ctxtime"
)

const (
	resolvConfInterval = time.Second
	mesosDNSInterval   = 15 * time.Second

	// A self-test has several attempts, so that a lost packet or a busy machine does not fail it.
	selfTestAttempts = 3
	selfTestTimeout  = time.Second
)

// repeat calls f now and after each interval, until the server is closed.
func (s *Server) repeat(interval time.Duration, f func()) {
	for s.ctx.Err() == nil {
		f()

		ctxtime.Sleep(s.ctx, interval)
	}
}

// isOwn reports whether queries to a server would arrive at this one.
func (s *Server) isOwn(server netip.AddrPort) bool {
	return server == netip.AddrPortFrom(s.config.LocalAddr.Addr(), 53) || slices.Contains(s.Addrs(), server)
}

// reloadResolvConf applies a change of the upstream servers. It keeps the previous ones if the file names no other server than
// this one, or is being rewritten.
func (s *Server) reloadResolvConf() {
	servers, err := readResolvConf(s.config.ResolvConf)
	servers = slices.DeleteFunc(servers, s.isOwn)
	if err != nil || len(servers) == 0 {
		return
	}

	if current := s.resolvers.Load(); current == nil || !slices.Equal(current.servers, servers) {
		s.resolvers.Store(newForwarder(servers, s.log))
		s.log.Info("The upstream DNS servers have changed", zap.Stringers("servers", servers))
	}
}

// detectMesosDNS finds out whether the upstream servers know the zone of Mesos-DNS. While they fail, it keeps its last result.
func (s *Server) detectMesosDNS() {
	resolvers := s.resolvers.Load()
	if resolvers == nil {
		return
	}
	resolves := func(name string) (isFound, isCertain bool) {
		response, err := resolvers.queryServers(s.ctx, query{Question: dns.Question{Name: name, Qtype: dns.TypeA, Qclass: dns.ClassINET}})
		if err != nil {
			return false, false
		}
		return len(response.Answer) > 0, response.Rcode != dns.RcodeServerFailure
	}

	hasZone, isCertain := resolves("leader." + s.index.zone.name())
	if hasZone {
		// A local cache may send the zone back to this server, and some providers resolve every name.
		var resolvesOwnName bool
		resolvesOwnName, isCertain = resolves(s.testName)
		hasZone = !resolvesOwnName
	}
	if isCertain {
		s.resolversHaveZone.Store(hasZone)
	}
}

// otherFrameworks returns the servers for the names of other frameworks, or nil.
func (s *Server) otherFrameworks() *forwarder {
	if s.mesosDNS == nil && s.resolversHaveZone.Load() {
		return s.resolvers.Load()
	}
	return s.mesosDNS
}

// HasMesosDNS reports whether other servers resolve the zone of Mesos-DNS. Only a server with Config.LocalAddr detects them.
func (s *Server) HasMesosDNS() bool { return s.otherFrameworks() != nil }

// CheckRedirection returns an error unless queries to port 53 at the IP address of Config.LocalAddr reach this server. The
// query over TCP passes the same firewall rule as a connection to a VIP. The same fault always has the same message.
func (s *Server) CheckRedirection() error {
	return s.checkAddress(netip.AddrPortFrom(s.config.LocalAddr.Addr(), 53))
}

func (s *Server) checkAddress(addr netip.AddrPort) error {
	for _, network := range []string{"udp", "tcp"} {
		if !s.isReachedAt(network, addr) {
			return fmt.Errorf("the machine's firewall does not pass %s queries for %s to it", strings.ToUpper(network), addr)
		}
	}
	return nil
}

func (s *Server) isReachedAt(network string, addr netip.AddrPort) bool {
	client := dns.Client{Net: network, Timeout: selfTestTimeout}
	for range selfTestAttempts {
		response, _, err := client.ExchangeContext(s.ctx, new(dns.Msg).SetQuestion(s.testName, dns.TypeA), addr.String())
		if err == nil && len(response.Answer) > 0 {
			return true
		}
	}
	return false
}
