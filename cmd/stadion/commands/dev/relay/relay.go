package relay

import (
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"stadion/core/discovery"
	"stadion/marathonapi/routing"
)

const (
	dnsPort     = 53
	vipTTL      = 5 // seconds
	dialTimeout = 5 * time.Second

	// maxConnections limits the connections to all VIPs of one network, because they use the file descriptors of the server.
	maxConnections = 1000
	// acceptRetryDelay is the pause after a failed accept, for example when the file descriptors have run out.
	acceptRetryDelay = 50 * time.Millisecond
	// tablePollInterval is the time between checks for the gateway's first routing table.
	tablePollInterval = 100 * time.Millisecond
)

// relay serves DNS and VIPs in one Docker network.
type relay struct {
	gateway    Gateway
	log        *zap.Logger
	host       netip.Addr // the address of this machine in the network
	nameServer netip.Addr
	slots      chan struct{} // holds one element for each forwarded connection

	mu        sync.Mutex // guards the following fields
	helper    helper
	addresses *addressPool
	sockets   map[netip.AddrPort]bool // the open ports of VIPs
	closers   []io.Closer
}

func (r *relay) startNameServer() (err error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.nameServer, err = r.addresses.addressOf("") // No VIP has this name.
	if err != nil {
		return err
	}
	addr := netip.AddrPortFrom(r.nameServer, dnsPort)

	udp, err := r.helper.listenUDP(addr)
	if err != nil {
		return err
	}
	r.closers = append(r.closers, udp)
	tcp, err := r.helper.listenTCP(addr)
	if err != nil {
		return err
	}
	r.closers = append(r.closers, tcp)

	// The servers return when their sockets are closed.
	go func() { _ = dns.ActivateAndServe(nil, udp, r) }()
	go func() { _ = dns.ActivateAndServe(tcp, nil, r) }()
	return nil
}

// isAlive reports whether the helper still responds. It exits if the user removes its container or restarts Docker.
func (r *relay) isAlive() bool {
	r.mu.Lock()
	defer r.mu.Unlock()

	probe, err := r.helper.listenUDP(netip.AddrPortFrom(r.nameServer, 0))
	if err != nil {
		return false
	}
	_ = probe.Close()
	return true
}

func (r *relay) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, closer := range r.closers {
		_ = closer.Close()
	}
	_ = r.helper.Close()
}

// ServeDNS passes a query to the gateway, and adapts the response to the network.
func (r *relay) ServeDNS(w dns.ResponseWriter, query *dns.Msg) {
	upstream := dns.Client{Net: w.RemoteAddr().Network()}
	response, _, err := upstream.Exchange(query, r.gateway.DNS.String())
	if err != nil {
		_ = w.WriteMsg(new(dns.Msg).SetRcode(query, dns.RcodeServerFailure))
		return
	}

	// The agents have loopback addresses, which work only for a container in the host's network.
	peer, _ := netip.ParseAddrPort(w.RemoteAddr().String())
	isInHostNetwork := peer.Addr().Unmap() == r.host
	if response.Authoritative && !isInHostNetwork {
		r.replaceLoopback(response.Answer)
		r.replaceLoopback(response.Extra)
	}

	// The library rejects a query that does not have exactly one question.
	if q := query.Question[0]; q.Qtype == dns.TypeA {
		if addr, ok := r.openVIP(q.Name); ok {
			header := dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: vipTTL}
			response.Answer = []dns.RR{&dns.A{Hdr: header, A: addr.AsSlice()}}
			response.Ns = nil
		}
	}

	response.Compress = true // The gateway has limited the size of the compressed response.
	_ = w.WriteMsg(response)
}

func (r *relay) replaceLoopback(records []dns.RR) {
	for _, record := range records {
		if a, ok := record.(*dns.A); ok && a.A.IsLoopback() {
			a.A = r.host.AsSlice()
		}
	}
}

// findVIPs returns the TCP ports of a fully qualified VIP name.
func (r *relay) findVIPs(name string) (vips []*routing.VIP) {
	table := r.gateway.Table()
	if table == nil {
		return nil
	}

	for _, vip := range table.VIPs {
		if vip.Protocol == routing.TCP && strings.EqualFold(name, discovery.VIPHost(vip.Name, table.Cluster.Framework)+".") {
			vips = append(vips, vip)
		}
	}
	return vips
}

// openExistingVIPs opens all VIPs once the gateway has read the apps. A container that has outlived an earlier relay may never
// resolve their names again.
func (r *relay) openExistingVIPs() {
	for ; r.isAlive(); time.Sleep(tablePollInterval) {
		table := r.gateway.Table()
		if table == nil {
			continue
		}

		for _, vip := range table.VIPs {
			r.openVIP(discovery.VIPHost(vip.Name, table.Cluster.Framework) + ".")
		}
		return
	}
}

// openVIP opens the ports of a VIP name and returns their address. It returns false for other names.
func (r *relay) openVIP(name string) (addr netip.Addr, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, vip := range r.findVIPs(name) {
		var err error
		addr, err = r.openPort(strings.ToLower(name), vip.Port)
		if err != nil {
			r.log.Warn("cannot open a VIP for containers", zap.String("name", name), zap.Error(err))
			return netip.Addr{}, false
		}
	}
	return addr, addr.IsValid()
}

// openPort opens one port of a VIP, unless it is already open. The caller holds r.mu.
func (r *relay) openPort(name string, port uint16) (netip.Addr, error) {
	addr, err := r.addresses.addressOf(name)
	socket := netip.AddrPortFrom(addr, port)
	if err != nil || r.sockets[socket] {
		return addr, err
	}

	listener, err := r.helper.listenTCP(socket)
	if err != nil {
		return addr, err
	}
	r.sockets[socket] = true
	r.closers = append(r.closers, listener)

	go r.serveVIP(listener, name, port)
	return addr, nil
}

// serveVIP forwards the connections to one port of a VIP until the listener is closed. It closes a new connection if the relay
// has no free slot.
func (r *relay) serveVIP(listener net.Listener, name string, port uint16) {
	for {
		conn, err := listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			time.Sleep(acceptRetryDelay)
			continue
		}

		select {
		case r.slots <- struct{}{}:
			go func() {
				defer func() { <-r.slots }()
				r.forward(conn.(*net.TCPConn), name, port)
			}()
		default:
			r.log.Warn("closing a container's connection to a VIP, because too many are open",
				zap.String("name", name), zap.Int("limit", cap(r.slots)))
			_ = conn.Close()
		}
	}
}

// forward connects a client to a random healthy task of a VIP. If there is none, it closes the connection.
func (r *relay) forward(client *net.TCPConn, name string, port uint16) {
	defer client.Close()

	var targets []netip.AddrPort
	for _, vip := range r.findVIPs(name) {
		for _, target := range vip.Backend.Targets {
			if vip.Port == port && target.State == routing.Up {
				targets = append(targets, target.Addr)
			}
		}
	}
	if len(targets) == 0 {
		return
	}

	conn, err := net.DialTimeout("tcp", targets[rand.N(len(targets))].String(), dialTimeout)
	if err != nil {
		return
	}
	defer conn.Close()

	task := conn.(*net.TCPConn)
	var sending sync.WaitGroup
	sending.Go(func() { copyUntilEOF(task, client) })
	copyUntilEOF(client, task)
	sending.Wait()
}

// copyUntilEOF copies one direction of a connection. After an error it closes both sides, because the other direction could
// otherwise wait forever and keep its slot.
func copyUntilEOF(to, from *net.TCPConn) {
	if _, err := io.Copy(to, from); err != nil {
		_ = to.Close()
		_ = from.Close()
		return
	}
	_ = to.CloseWrite()
}
