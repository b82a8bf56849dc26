package nameserver

import (
	"encoding/json"
	"math"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/miekg/dns"
)

const httpWriteTimeout = 30 * time.Second

// Handler returns the HTTP API of Mesos-DNS. Endpoints that list records return 503 until the first call of Update.
func (s *Server) Handler() http.Handler {
	// A listing of a large cluster takes many megabytes, so only one is built at a time.
	listing := make(chan struct{}, 1)
	serveListing := func(build func(*snapshot) any) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			select {
			case listing <- struct{}{}:
			case <-r.Context().Done():
				return
			}
			defer func() { <-listing }()

			state := s.index.takeSnapshot()
			if state == nil {
				writeUnavailable(w)
				return
			}
			writeJSON(w, build(state))
		}
	}

	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/version", s.serveVersion)
	mux.HandleFunc("GET /v1/config", s.serveConfig)
	mux.HandleFunc("GET /v1/hosts/{name}", s.serveHost)
	mux.HandleFunc("GET /v1/hosts/{name}/ports", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "To be implemented...", http.StatusNotImplemented) // Mesos-DNS sends the same response.
	})
	mux.HandleFunc("GET /v1/services/{name}", s.serveService)
	mux.HandleFunc("GET /v1/enumerate", serveListing(buildEnumeration))
	mux.HandleFunc("GET /v1/axfr", serveListing(s.buildZoneTransfer))
	return mux
}

func writeJSON(w http.ResponseWriter, value any) {
	w.Header().Set("Content-Type", "application/json")
	// Set a deadline so that a client that stops reading cannot block other listings. The error is ignored because not
	// every ResponseWriter supports deadlines.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(httpWriteTimeout))
	_ = json.NewEncoder(w).Encode(value) // fails only if the client is gone
}

func writeUnavailable(w http.ResponseWriter) {
	w.Header().Set("Retry-After", "1")
	http.Error(w, "The records are not available because the gateway cannot reach their source yet.",
		http.StatusServiceUnavailable)
}

func (s *Server) serveVersion(w http.ResponseWriter, _ *http.Request) {
	writeJSON(w, map[string]string{
		"Service": "Mesos-DNS", "Version": s.config.Version, "URL": "https://github.com/mesosphere/mesos-dns",
	})
}

// serveConfig reports the settings using the field names of Mesos-DNS. Fields that do not apply to the gateway are
// empty.
func (s *Server) serveConfig(w http.ResponseWriter, r *http.Request) {
	host, _, _ := parseListenAddr(s.config.Addr)
	if !host.IsValid() {
		host = netip.IPv4Unspecified()
	}

	var port uint16
	if addrs := s.Addrs(); len(addrs) > 0 {
		port = addrs[0].Port()
	}

	httpAddr := netip.AddrPortFrom(netip.IPv4Unspecified(), 0)
	if local, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr); ok {
		httpAddr = local.AddrPort()
	}

	resolvers := []string{}
	if upstream := s.resolvers.Load(); upstream != nil {
		for _, server := range upstream.servers {
			resolvers = append(resolvers, server.String())
		}
	}

	writeJSON(w, map[string]any{
		"Domain": s.index.zone.domain(), "TTL": s.ttl, "RefreshSeconds": s.ttl, "SRVRecordDefaultWeight": 1,
		"Listener": host, "Port": port, "HTTPListener": httpAddr.Addr().Unmap(), "HttpPort": httpAddr.Port(),
		"SOAMname": s.index.zone.nameserver(), "SOARname": s.index.zone.mailbox(),
		"SOASerial":  s.index.lookup(s.index.zone.name()).serial,
		"SOARefresh": soaRefresh, "SOARetry": soaRetry, "SOAExpire": soaExpire, "SOAMinttl": s.ttl,
		"Resolvers": resolvers, "ZoneResolvers": struct{}{}, "Timeout": upstreamTimeout.Seconds(),
		"DnsOn": s.config.Addr != "", "HttpOn": true, "ExternalOn": len(resolvers) > 0,
		"RecurseOn": len(resolvers) > 0, "EnumerationOn": true,
		"SetTruncateBit": true, "EnforceRFC952": false, "IPSources": []string{"netinfo", "host"},
		"Masters": []string{}, "Zk": "", "ZkDetectionTimeout": 0, "StateTimeoutSeconds": 0, "File": "",
		"MesosHTTPSOn": false, "CACertFile": "", "CertFile": "", "KeyFile": "", "IAMConfigFile": "",
		"MesosAuthentication": "", "MesosCredentials": map[string]string{"Principal": "", "Secret": ""},
	})
}

// resolveName resolves a name taken from a request path. Queries for the names of other frameworks are forwarded to
// Mesos-DNS. No query is forwarded to the upstream resolvers.
func (s *Server) resolveName(name string, recordType uint16) *dns.Msg {
	if _, ok := dns.IsDomainName(name); !ok {
		return newResponse(dns.RcodeNameError)
	}
	q := query{Question: dns.Question{Name: dns.CanonicalName(name), Qtype: recordType, Qclass: dns.ClassINET}}
	return s.resolve(s.ctx, q, false, math.MaxInt)
}

// recordAddress returns the address of an A or AAAA record, and "" for other records.
func recordAddress(record dns.RR) string {
	switch record := record.(type) {
	case *dns.A:
		return record.A.String()
	case *dns.AAAA:
		return record.AAAA.String()
	}
	return ""
}

type hostRecord struct {
	Host string `json:"host"`
	IP   string `json:"ip"`
}

func (s *Server) serveHost(w http.ResponseWriter, r *http.Request) {
	name := strings.ReplaceAll(r.PathValue("name"), ".*", "")
	var records []hostRecord
	for _, recordType := range []uint16{dns.TypeA, dns.TypeAAAA} {
		response := s.resolveName(name, recordType)
		if response.Rcode == dns.RcodeServerFailure {
			writeUnavailable(w)
			return
		}

		for _, record := range response.Answer {
			if ip := recordAddress(record); ip != "" {
				records = append(records, hostRecord{record.Header().Name, ip})
			}
		}
	}
	writeRecords(w, records)
}

type serviceRecord struct {
	Service string `json:"service"`
	Host    string `json:"host"`
	IP      string `json:"ip"`
	Port    string `json:"port"`
}

// serveService lists the SRV records of a name. Each record is listed with at most one IPv4 and one IPv6 address.
func (s *Server) serveService(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("name")
	response := s.resolveName(name, dns.TypeSRV)
	if response.Rcode == dns.RcodeServerFailure {
		writeUnavailable(w)
		return
	}

	addrs := map[string][]dns.RR{}
	for _, record := range response.Extra {
		header := record.Header()
		hasSameType := func(other dns.RR) bool { return other.Header().Rrtype == header.Rrtype }
		if recordAddress(record) != "" && !slices.ContainsFunc(addrs[header.Name], hasSameType) {
			addrs[header.Name] = append(addrs[header.Name], record)
		}
	}

	var records []serviceRecord
	for _, record := range response.Answer {
		if srv, ok := record.(*dns.SRV); ok {
			for _, addr := range addrs[srv.Target] {
				records = append(records,
					serviceRecord{name, srv.Target, recordAddress(addr), strconv.Itoa(int(srv.Port))})
			}
		}
	}
	writeRecords(w, records)
}

// writeRecords writes a list. Like Mesos-DNS, it represents an empty list as one record with empty fields.
func writeRecords[T any](w http.ResponseWriter, records []T) {
	if len(records) == 0 {
		records = make([]T, 1)
	}
	writeJSON(w, records)
}
