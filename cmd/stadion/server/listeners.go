package server

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"strconv"
	"time"

	"go.uber.org/zap"
	"golang.org/x/net/netutil"

	"stadion/marathonapi"
)

const (
	headerTimeout = 5 * time.Second // F26: slow headers
	idleTimeout   = 30 * time.Second
	bodyRate      = 4 << 10         // bytes per second a body must keep up (F26)
	lastRequests  = 5 * time.Second // for requests under way when the server ends
)

// HTTP says where a server listens (http-api.md 1.1) and what it takes from clients.
type HTTP struct {
	Plain   bool // listen without TLS
	Address string
	Port    int // 0: any

	// Further ports that answer like the first, where clients of these two look for them; 0: none.
	MetronomePort, ChronosPort int

	Cert, Key  string // PEM files of this server; empty: do not listen with TLS
	TLSAddress string
	TLSPort    int    // 0: any
	ClientCAs  string // PEM file: clients on the TLS port must show a certificate of these authorities; empty: none

	// Of a leader that speaks TLS, for a standby:
	LeaderCAs        string // PEM file of further authorities to trust; empty: none
	IgnoreLeaderName bool   // do not compare its host name with its certificate

	MaxConnections int // further ones wait; 0: no bound
	MaxHeaderBytes int
	BodyTimeout    time.Duration // until the first bytes of a body count
	WriteTimeout   time.Duration // for each 64 KiB of an answer
}

// Listeners are the open ports of a server: plain, with TLS, or both.
type Listeners struct {
	options   HTTP
	listeners []net.Listener
	scheme    string      // http, unless it is turned off
	port      int         // of that scheme
	open      []string    // addresses that other machines reach without a certificate
	files     []watched   // with certificates
	leaderTLS *tls.Config // of a standby to its leader
	servers   []*http.Server
	served    chan error
}

// Listen takes the ports and reads the certificates. Do it first: a port that is taken then ends the process before
// anything else is done. Errors are of type Error.
func Listen(o HTTP) (*Listeners, error) {
	l := &Listeners{options: o}
	if !o.Plain && o.Cert == "" {
		return nil, Errorf(ExitFlag, "flag --disable_http needs --ssl_cert_file and --ssl_key_file: nothing would "+
			"listen")
	}
	var secure *tls.Config
	if o.Cert != "" {
		c, err := newCertificate(o.Cert, o.Key)
		if err != nil {
			return nil, err
		}
		if secure, l.files, err = serverTLS(c, o.ClientCAs); err != nil {
			return nil, err
		}
	}
	var err error
	if l.leaderTLS, err = leaderTLS(o.Cert, o.Key, o.LeaderCAs, o.IgnoreLeaderName); err != nil {
		return nil, err
	}
	if o.Plain {
		err = l.listen("http_port", o.Address, o.Port, nil)
	}
	if err == nil && secure != nil {
		err = l.listen("https_port", o.TLSAddress, o.TLSPort, secure)
	}
	if err == nil {
		err = l.listenForJobs(secure)
	}
	if err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

// listenForJobs takes the further ports, with TLS where the server has no plain one.
func (l *Listeners) listenForJobs(secure *tls.Config) (err error) {
	o := l.options
	address := o.TLSAddress
	if o.Plain {
		address, secure = o.Address, nil
	}
	if o.MetronomePort != 0 {
		err = l.listen("metronome_port", address, o.MetronomePort, secure)
	}
	if o.ChronosPort != 0 && err == nil {
		err = l.listen("chronos_port", address, o.ChronosPort, secure)
	}
	return err
}

// listen takes one port, which a flag has named.
func (l *Listeners) listen(flag, address string, port int, secure *tls.Config) error {
	one, err := net.Listen("tcp", net.JoinHostPort(address, strconv.Itoa(port)))
	if err != nil {
		return Errorf(ExitBind, "cannot listen on --%s %d: %w", flag, port, err)
	}
	at := one.Addr().(*net.TCPAddr)
	if l.scheme == "" {
		l.scheme, l.port = "http", at.Port
		if secure != nil {
			l.scheme = "https"
		}
	}
	if !at.IP.IsLoopback() && (secure == nil || l.options.ClientCAs == "") {
		l.open = append(l.open, at.String())
	}
	if limit := l.options.MaxConnections; limit > 0 {
		one = netutil.LimitListener(one, limit)
	}
	if secure != nil {
		one = tls.NewListener(one, secure)
	}
	l.listeners = append(l.listeners, one)
	return nil
}

// Close gives the ports back. Run does it itself.
func (l *Listeners) Close() {
	for _, one := range l.listeners {
		_ = one.Close()
	}
}

// serve answers on all listeners until stop.
func (l *Listeners) serve(h http.Handler, log *zap.Logger) {
	h = &clientTimeouts{body: l.options.BodyTimeout, rate: bodyRate, writing: l.options.WriteTimeout, next: h}
	quiet, err := zap.NewStdLogAt(log.Named("http"), zap.DebugLevel)
	if err != nil {
		quiet = zap.NewStdLog(zap.NewNop())
	}
	l.served = make(chan error, len(l.listeners))
	for _, one := range l.listeners {
		s := &http.Server{Handler: h, ReadHeaderTimeout: headerTimeout, IdleTimeout: idleTimeout,
			MaxHeaderBytes: l.options.MaxHeaderBytes, ErrorLog: quiet}
		if one.Addr().(*net.TCPAddr).Port == l.options.ChronosPort {
			s.Handler = marathonapi.AsChronos(h)
		}
		l.servers = append(l.servers, s)
		go func() { l.served <- s.Serve(one) }()
	}
}

// stop takes no more connections and lets requests under way come to their end for a while.
func (l *Listeners) stop(limit time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	for _, s := range l.servers {
		if s.Shutdown(ctx) != nil {
			_ = s.Close()
		}
	}
	for range l.servers {
		<-l.served
	}
}
