package nameserver

import (
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"stadion/core/privatenet"
)

const (
	// maxUDPSize is the size in bytes of the largest DNS message that needs no fragmentation on any IPv6 path.
	maxUDPSize = 1232
	// minRecordSize is the size in bytes of an A record with a compressed name.
	minRecordSize = 16

	// The SOA timers are in seconds and match the Mesos-DNS defaults.
	soaRefresh = 60
	soaRetry   = 600
	soaExpire  = 86400
)

// query is a question with the options that affect its response.
type query struct {
	dns.Question
	dnssecOK, checkingDisabled bool
}

// serveDNS responds to one DNS message.
func (s *Server) serveDNS(w dns.ResponseWriter, request *dns.Msg) {
	defer func() {
		if cause := recover(); cause != nil {
			s.log.Error("DNS query caused a panic", zap.Any("cause", cause), zap.Stack("stack"))
			_ = w.WriteMsg(new(dns.Msg).SetRcode(request, dns.RcodeServerFailure))
		}
	}()

	var client netip.AddrPort
	var isUDP bool
	switch addr := w.RemoteAddr().(type) {
	case *net.UDPAddr:
		client = addr.AddrPort()
		isUDP = true
	case *net.TCPAddr:
		client = addr.AddrPort()
	}

	response := s.respond(request, client.Addr().Unmap(), isUDP)
	s.replaceLoopbackOfLeader(response, w.LocalAddr())
	s.countResponse(response)
	if err := w.WriteMsg(response); err != nil {
		s.log.Debug("Failed to send a DNS response", zap.Stringer("client", client), zap.Error(err))
		_ = w.Close()
	}
}

// replaceLoopbackOfLeader replaces a loopback address of the leading server or master with the IPv4 address at which the query has
// arrived. If the only server shares the gateway's machine, the gateway may know it only as 127.0.1.1, which would lead a remote client
// to itself.
func (s *Server) replaceLoopbackOfLeader(response *dns.Msg, local net.Addr) {
	for n, record := range response.Answer {
		a, isA := record.(*dns.A)
		if !isA || !a.A.IsLoopback() || !s.index.isLeaderName(strings.ToLower(a.Hdr.Name)) {
			continue
		}

		own, _ := netip.ParseAddrPort(local.String()) // The zero value is not an IPv4 address.
		if own.Addr().Is4() && own.Addr().IsGlobalUnicast() {
			response.Answer[n] = s.newAddressRecord(a.Hdr.Name, own.Addr())
		}
	}
}

// respond returns the response to a request, truncated to the size that the client accepts.
func (s *Server) respond(request *dns.Msg, client netip.Addr, isUDP bool) *dns.Msg {
	edns := request.IsEdns0()
	size := dns.MaxMsgSize
	if isUDP {
		size = dns.MinMsgSize
		if edns != nil {
			size = min(max(size, int(edns.UDPSize())), maxUDPSize)
		}
	}

	mayRecurse := s.resolvers.Load() != nil && (s.config.InCluster || privatenet.Contains(client))
	var response *dns.Msg
	if rcode := validateRequest(request); rcode != dns.RcodeSuccess {
		response = newResponse(rcode)
	} else {
		q := query{request.Question[0], edns != nil && edns.Do(), request.CheckingDisabled}
		response = s.resolve(s.ctx, q, mayRecurse, size/minRecordSize)
	}

	response.SetRcode(request, response.Rcode)
	response.RecursionAvailable = mayRecurse

	// Set the AD bit only if the request shows that the client understands it (RFC 6840).
	understandsAD := request.AuthenticatedData || (edns != nil && edns.Do())
	response.AuthenticatedData = response.AuthenticatedData && understandsAD

	if edns != nil {
		response.SetEdns0(maxUDPSize, edns.Do())
	}

	answers := len(response.Answer)
	response.Truncate(size)
	if !isUDP {
		// Over TCP, set the TC bit only if answers were dropped. The client cannot retry with a larger size, and it can
		// query dropped additional records separately.
		response.Truncated = len(response.Answer) < answers
	}
	return response
}

// validateRequest returns the error code for a request that the server does not process, or RcodeSuccess.
func validateRequest(request *dns.Msg) int {
	edns := request.IsEdns0()
	switch {
	case request.Opcode != dns.OpcodeQuery:
		return dns.RcodeNotImplemented
	case len(request.Question) != 1:
		return dns.RcodeFormatError
	case edns != nil && edns.Version() != 0:
		return dns.RcodeBadVers
	}

	q := request.Question[0]
	isZoneTransfer := q.Qtype == dns.TypeAXFR || q.Qtype == dns.TypeIXFR
	isSupportedClass := q.Qclass == dns.ClassINET || q.Qclass == dns.ClassANY
	if isZoneTransfer || !isSupportedClass {
		return dns.RcodeRefused
	}
	return dns.RcodeSuccess
}

func newResponse(rcode int) *dns.Msg { return &dns.Msg{MsgHdr: dns.MsgHdr{Rcode: rcode}} }

// resolve returns a response to q in which only the response code and the records are set. For names that the gateway
// serves itself, the response has at most limit answers, which are chosen at random.
func (s *Server) resolve(ctx context.Context, q query, mayRecurse bool, limit int) *dns.Msg {
	name := strings.ToLower(q.Name)
	r := s.index.lookup(name)
	if name == s.testName {
		r = result{addrs: []netip.Addr{netip.IPv4Unspecified()}}
	}

	zone := dcosZone
	if isWithin(name, s.index.zone.name()) {
		zone = s.index.zone.name()
	}

	// The cluster's DNS server may forward this zone to the gateway, so the gateway must not forward the query back.
	if s.config.InCluster && isWithin(name, dcosZone) {
		mayRecurse = false
	}

	mesosDNS := s.otherFrameworks()
	switch {
	case r.outcome == notLoaded:
		return newResponse(dns.RcodeServerFailure)
	case r.outcome == foreign && zone == s.index.zone.name() && mesosDNS != nil:
		forwarded := mesosDNS.forward(ctx, q)
		if r.isParent && forwarded.Rcode == dns.RcodeNameError {
			forwarded.Rcode = dns.RcodeSuccess
		}
		return forwarded
	case r.outcome == foreign && zone != s.index.zone.name() && mayRecurse:
		return s.resolvers.Load().forward(ctx, q)
	case r.outcome == foreign && zone != s.index.zone.name():
		return newResponse(dns.RcodeRefused)
	}

	response := newResponse(dns.RcodeSuccess)
	response.Authoritative = true
	wantsEndpoints := q.Qtype == dns.TypeANY && len(r.endpoints) > 0
	switch {
	case r.outcome != found && !r.isParent:
		response.Rcode = dns.RcodeNameError
	case name == zone && q.Qtype == dns.TypeSOA:
		response.Answer = []dns.RR{s.newSOA(q.Name, r.serial)}
	case name == zone && q.Qtype == dns.TypeNS:
		response.Answer = []dns.RR{&dns.NS{Hdr: s.newHeader(q.Name, dns.TypeNS), Ns: s.index.zone.nameserver()}}
	case q.Qtype == dns.TypeSRV || wantsEndpoints:
		s.addServiceRecords(response, q.Name, r, limit)
	default:
		s.addAddressRecords(response, q.Question, r.addrs, limit)
	}

	if len(response.Answer) == 0 {
		response.Ns = []dns.RR{s.newSOA(zone, r.serial)}
	}
	return response
}

// addAddressRecords adds the addresses of the requested type. The caller must sort addrs with IPv4 addresses first.
func (s *Server) addAddressRecords(response *dns.Msg, q dns.Question, addrs []netip.Addr, limit int) {
	firstIPv6, _ := slices.BinarySearchFunc(addrs, netip.IPv6Unspecified(), netip.Addr.Compare)
	switch q.Qtype {
	case dns.TypeA:
		addrs = addrs[:firstIPv6]
	case dns.TypeAAAA:
		addrs = addrs[firstIPv6:]
	case dns.TypeANY:
		// Return both IPv4 and IPv6 addresses.
	default:
		return
	}

	addrs = sample(addrs, limit)
	response.Answer = make([]dns.RR, len(addrs))
	for i, addr := range addrs {
		response.Answer[i] = s.newAddressRecord(q.Name, addr)
	}
}

// addServiceRecords adds SRV records, and the addresses of their targets as additional records.
func (s *Server) addServiceRecords(response *dns.Msg, name string, r result, limit int) {
	hasAddrs := map[*taskRecords]bool{}
	for _, e := range sample(r.endpoints, limit) {
		target := e.task.targetName() + "." + r.domain.name
		response.Answer = append(response.Answer,
			&dns.SRV{Hdr: s.newHeader(name, dns.TypeSRV), Weight: 1, Port: e.port, Target: target})

		if !hasAddrs[e.task] {
			hasAddrs[e.task] = true
			for _, addr := range e.task.addrs[r.domain.kind] {
				response.Extra = append(response.Extra, s.newAddressRecord(target, addr))
			}
		}
	}
}

// sample returns at most limit randomly chosen items in random order. It uses Floyd's algorithm, so that a UDP query
// for a large app does not have to copy all of the app's addresses.
func sample[T any](items []T, limit int) []T {
	var chosen []T
	if len(items) <= limit {
		chosen = slices.Clone(items)
	} else {
		chosen = make([]T, 0, limit)
		isChosen := make([]bool, len(items))
		for last := len(items) - limit; last < len(items); last++ {
			i := rand.IntN(last + 1)
			if isChosen[i] {
				i = last
			}
			chosen = append(chosen, items[i])
			isChosen[i] = true
		}
	}

	rand.Shuffle(len(chosen), func(i, j int) { chosen[i], chosen[j] = chosen[j], chosen[i] })
	return chosen
}

func addressType(addr netip.Addr) uint16 {
	if addr.Is4() {
		return dns.TypeA
	}
	return dns.TypeAAAA
}

func (s *Server) newHeader(name string, recordType uint16) dns.RR_Header {
	return dns.RR_Header{Name: name, Rrtype: recordType, Class: dns.ClassINET, Ttl: s.ttl}
}

func (s *Server) newAddressRecord(name string, addr netip.Addr) dns.RR {
	if addr.Is4() {
		return &dns.A{Hdr: s.newHeader(name, dns.TypeA), A: addr.AsSlice()}
	}
	return &dns.AAAA{Hdr: s.newHeader(name, dns.TypeAAAA), AAAA: addr.AsSlice()}
}

func (s *Server) newSOA(zone string, serial uint32) dns.RR {
	return &dns.SOA{
		Hdr:     s.newHeader(zone, dns.TypeSOA),
		Ns:      s.index.zone.nameserver(),
		Mbox:    s.index.zone.mailbox(),
		Serial:  serial,
		Refresh: soaRefresh,
		Retry:   soaRetry,
		Expire:  soaExpire,
		Minttl:  s.ttl,
	}
}
