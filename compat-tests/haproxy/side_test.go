package haproxy

import (
	"bufio"
	"bytes"
	"context"
	"crypto/md5"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const (
	// patience limits the wait for something that happens at once unless a proxy is at fault.
	patience = 25 * time.Second

	noResponse = "no response"
)

// side is one way to reach an app: directly, through HAProxy or through the gateway. It lasts for one measurement.
type side struct {
	*app
	t                    *testing.T
	http, https, service string // addresses
	certificate          string
	source               string // the IP address of the clients; empty for 127.0.0.1
	timeout              time.Duration

	// ctx is canceled when the measurement has finished, which closes all of its listeners and connections.
	ctx       context.Context
	listeners *[]net.Listener // nil outside a measurement
}

func (r *rig) direct(t *testing.T, a *app) *side {
	return &side{app: a, t: t, ctx: t.Context(), timeout: patience, http: loopback(a.ports[0]), service: loopback(a.ports[0])}
}

func (r *rig) behind(t *testing.T, a *app, e entrances) *side {
	return &side{app: a, t: t, ctx: t.Context(), timeout: patience, certificate: r.certificate,
		http: loopback(e.http), https: loopback(e.https), service: loopback(e.firstService + a.index)}
}

func (s *side) run(measure func(*side) string) string {
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	s.ctx, s.listeners = ctx, new([]net.Listener)

	// The context closes the listeners only in the background, where the next measurement could still reach them.
	defer func() {
		for _, listener := range *s.listeners {
			_ = listener.Close()
		}
	}()
	return measure(s)
}

// from returns a side whose clients have another address.
func (s *side) from(ip string) *side {
	other := *s
	other.source = ip
	return &other
}

func (s *side) closeAtEnd(c io.Closer) { context.AfterFunc(s.ctx, func() { _ = c.Close() }) }

// listen opens the port of an instance. It retries, because a forked process holds the previous listener until it calls exec.
func (s *side) listen(instance int) (listener net.Listener) {
	harness.Await(s.t, patience, "the port is free", func() (bool, string) {
		var err error
		listener, err = net.Listen("tcp", loopback(s.ports[instance]))
		return err == nil, fmt.Sprint(err)
	})
	s.closeAtEnd(listener)
	if s.listeners != nil {
		*s.listeners = append(*s.listeners, listener)
	}
	return listener
}

// peer is one end of a connection. Its methods ignore errors, because the result of a cell shows their effect.
type peer struct {
	net.Conn
	reader *bufio.Reader
}

func (s *side) newPeer(conn net.Conn) *peer {
	s.closeAtEnd(conn)
	_ = conn.SetDeadline(time.Now().Add(s.timeout))
	return &peer{conn, bufio.NewReader(conn)}
}

func (p *peer) send(data string) *peer {
	_, _ = io.WriteString(p.Conn, data)
	return p
}

func (p *peer) closeWrite() *peer {
	_ = p.Conn.(interface{ CloseWrite() error }).CloseWrite()
	return p
}

// abort closes a plain TCP connection with a reset.
func (p *peer) abort() {
	_ = p.Conn.(*net.TCPConn).SetLinger(0)
	_ = p.Close()
}

func (p *peer) readLine() string {
	line, _ := p.reader.ReadString('\n')
	return strings.TrimRight(line, "\r\n")
}

// readRest returns the remaining data, and whether the other end has closed the connection before the deadline.
func (p *peer) readRest() (data string, isClosed bool) {
	rest, err := io.ReadAll(p.reader)
	return string(rest), !isTimeout(err)
}

func isTimeout(err error) bool {
	timeout, ok := err.(interface{ Timeout() bool })
	return ok && timeout.Timeout()
}

// accept serves each connection to an instance in a goroutine, and closes it afterwards.
func (s *side) accept(instance int, serve func(*peer)) {
	listener := s.listen(instance)
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				serve(s.newPeer(conn))
			}()
		}
	}()
}

// serve runs an HTTP server on an instance. Like most servers, it keeps a connection until the proxy asks it not to.
func (s *side) serve(instance int, respond func(*peer, *message)) {
	s.accept(instance, func(p *peer) { p.serveRequests(respond) })
}

func (p *peer) serveRequests(respond func(*peer, *message)) {
	for request := p.readRequest(); request != nil; request = p.readRequest() {
		respond(p, request)
		if request.header("Connection") == "close" {
			return
		}
	}
}

func respondOK(p *peer, _ *message) { p.send(reply("200 OK", "", "ok")) }

// reply returns a response with a length. Each of the further header lines must end with CRLF.
func reply(status, headers, body string) string {
	return fmt.Sprintf("HTTP/1.1 %s\r\n%sContent-Length: %d\r\n\r\n%s", status, headers, len(body), body)
}

// message is a request or a response. Unlike net/http, its parser accepts almost anything and normalizes nothing.
type message struct {
	start   []string // the words of the first line
	headers [][2]string
	body    string
	isCut   bool // the body has ended early
}

// header returns the values of a header, joined by commas.
func (m *message) header(name string) string { return strings.Join(m.values(name), ", ") }

func (m *message) values(name string) (values []string) {
	for _, h := range m.headers {
		if strings.EqualFold(h[0], name) {
			values = append(values, h[1])
		}
	}
	return values
}

// status returns the status code of a response, which may be nil.
func (m *message) status() string {
	if m == nil {
		return noResponse
	}
	return m.start[1]
}

// summary returns the body of a complete response with the status 200, and otherwise the status.
func (m *message) summary() string {
	if m.status() != "200" {
		return m.status()
	}
	if m.isCut {
		return "cut off"
	}
	return m.body
}

// readHead returns nil if the connection has ended.
func (p *peer) readHead() *message {
	m := &message{start: strings.FieldsFunc(p.readLine(), func(r rune) bool { return r == ' ' })}
	if len(m.start) < 2 {
		return nil
	}

	for line := p.readLine(); line != ""; line = p.readLine() {
		if line[0] == ' ' && len(m.headers) > 0 {
			m.headers[len(m.headers)-1][1] += line
			continue
		}
		name, value, _ := strings.Cut(line, ":")
		m.headers = append(m.headers, [2]string{name, strings.Trim(value, " ")})
	}
	return m
}

// readBody reads a body that has a length or chunks, and reports whether the message has either.
func (p *peer) readBody(m *message) bool {
	var body bytes.Buffer
	var err error
	if strings.Contains(strings.ToLower(m.header("Transfer-Encoding")), "chunked") {
		_, err = io.Copy(&body, httputil.NewChunkedReader(p.reader))
		for err == nil && p.readLine() != "" {
			continue // Skip the trailers.
		}
	} else if length, _, _ := strings.Cut(m.header("Content-Length"), ","); length != "" {
		size, _ := strconv.ParseInt(length, 10, 64)
		_, err = io.CopyN(&body, p.reader, size)
	} else {
		return false
	}

	m.body, m.isCut = body.String(), err != nil
	return true
}

func (p *peer) readRequest() *message {
	m := p.readHead()
	if m != nil {
		p.readBody(m)
	}
	return m
}

// readResponse returns the final response to a request other than HEAD, or nil.
func (p *peer) readResponse() *message {
	m := p.readHead()
	for m != nil && m.status() < "200" {
		m = p.readHead()
	}
	if m == nil || m.status() == "204" || m.status() == "304" {
		return m
	}

	if !p.readBody(m) {
		m.body, _ = p.readRest()
	}
	return m
}

func (s *side) dialer() *net.Dialer {
	return &net.Dialer{Timeout: s.timeout, LocalAddr: &net.TCPAddr{IP: net.ParseIP(s.source)}}
}

// dial connects to an address. If that fails, it returns a closed connection.
func (s *side) dial(address string) *peer {
	conn, err := s.dialer().Dial("tcp", address)
	if err != nil {
		conn = &net.TCPConn{}
	}
	return s.newPeer(conn)
}

func (s *side) tlsConfig(protocols ...string) *tls.Config {
	return &tls.Config{ServerName: s.host(), InsecureSkipVerify: true, NextProtos: protocols}
}

func (s *side) dialTLS(address string, config *tls.Config) *peer {
	return s.newPeer(tls.Client(s.dial(address).Conn, config))
}

// request returns a request for the app's host. Each of the further header lines must end with CRLF.
func (s *side) request(method, target, headers, body string) string {
	if body != "" {
		headers += fmt.Sprintf("Content-Length: %d\r\n", len(body))
	}
	return fmt.Sprintf("%s %s HTTP/1.1\r\nHost: %s\r\n%s\r\n%s", method, target, s.host(), headers, body)
}

// exchange sends data on a new connection to the HTTP port, and returns the response or nil.
func (s *side) exchange(data string) *message {
	p := s.dial(s.http)
	defer p.Close()
	return p.send(data).readResponse()
}

// call sends a request on a new connection. A POST has a small body.
func (s *side) call(method, target string) *message {
	if method == "POST" {
		return s.exchange(s.request(method, target, "", "seat=12"))
	}
	return s.exchange(s.request(method, target, "", ""))
}

func (s *side) status(method, target string) string { return s.call(method, target).status() }

// repeat calls a function count times in a row, and returns the tally of its results.
func repeat(count int, call func() string) string {
	var results tally
	for range count {
		results.add(call())
	}
	return results.String()
}

// together is like repeat, but makes all calls at once.
func together(count int, call func() string) string {
	var results tally
	var running sync.WaitGroup
	for range count {
		running.Go(func() { results.add(call()) })
	}
	running.Wait()
	return results.String()
}

// receive returns the next value of a channel, or "nothing" after the timeout.
func (s *side) receive(values <-chan string) string {
	select {
	case value := <-values:
		return value
	case <-time.After(s.timeout):
		return "nothing"
	}
}

// eventually reports whether a condition holds before the timeout.
func (s *side) eventually(isDone func() bool) bool {
	for deadline := time.Now().Add(s.timeout); !isDone(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// newBarrier returns a function that blocks until it has been called count times, or until the measurement has finished.
func (s *side) newBarrier(count int) func() {
	var calls tally
	ctx, cancel := context.WithCancel(s.ctx)
	return func() {
		if calls.add(""); calls.count("") >= count {
			cancel()
		}
		<-ctx.Done()
	}
}

// serveHandler runs Go's HTTP server on an instance, with HTTP/1 and unencrypted HTTP/2.
func (s *side) serveHandler(instance int, handler http.HandlerFunc) {
	server := &http.Server{Handler: handler, Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	listener := s.listen(instance)
	s.closeAtEnd(server)
	go func() { _ = server.Serve(listener) }()
}

// shorten replaces a long string by its length and its hash.
func shorten(data string) string {
	if len(data) <= 80 {
		return data
	}
	return fmt.Sprintf("(%d bytes, %.4x)", len(data), md5.Sum([]byte(data)))
}

// describeHeaders returns the sorted headers with lowercase names, except for those that belong to one connection.
func describeHeaders(headers [][2]string) string {
	var lines []string
	for _, h := range headers {
		name := strings.ToLower(h[0])
		if !slices.Contains([]string{"connection", "content-length", "transfer-encoding", "date"}, name) {
			lines = append(lines, name+": "+shorten(strings.Join(strings.Fields(h[1]), " ")))
		}
	}
	slices.Sort(lines)
	return fmt.Sprint(lines)
}
