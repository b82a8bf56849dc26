package proxy

// This file sends a request over HTTP/1 on a connection that carries no other request. That is the default, because a reused
// connection occupies a worker of the app, can be closed just as a request is sent, and passes leftovers to the next client.
// A backend that allows reuse shares this code; see idle_conns.go.

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http/httpguts"
)

const (
	maxResponseHeaderBytes = 1 << 20
	// continueTimeout is how long a body waits for the app's "100 Continue", which some apps never send.
	continueTimeout = time.Second
)

var (
	connReaders = sync.Pool{New: func() any { return bufio.NewReader(nil) }}
	connWriters = sync.Pool{New: func() any { return bufio.NewWriter(nil) }}
)

// ownConn is a connection to a target for the duration of a single request.
type ownConn struct {
	socket net.Conn
	stream net.Conn   // the socket, or the TLS connection on top of it
	idle   *idleConns // receives the socket after a complete exchange; nil if the socket serves only this request

	hasResponded bool // the app has sent at least one byte

	written      atomic.Int64          // bytes of the request
	isBroken     bool                  // a write has failed; only the writing goroutine uses it
	writeFailure atomic.Pointer[error] // why the request was not written completely
	// The following channels are nil for a request without a body.
	uploaded chan struct{} // closed when the writing goroutine has finished
	proceed  chan struct{} // receives a value when the app wants the body; also nil without "Expect: 100-continue"
}

// sendOnOwnConn connects to the target and sends the request, whose Close and Body fields it may change. The connection is closed
// together with the body of the response, or when the request's context is done.
func (t *target) sendOnOwnConn(out *http.Request, client *clientConn) (*http.Response, error) {
	out.Close = out.Header.Get("Upgrade") == ""
	return t.dialAndSend(&ownConn{}, out, client)
}

// dialAndSend gives c a new socket and sends the request on it.
func (t *target) dialAndSend(c *ownConn, out *http.Request, client *clientConn) (*http.Response, error) {
	socket, err := t.dial(out.Context(), targetDialer, client)
	if err != nil {
		return nil, err
	}

	c.socket = socket
	return c.roundTrip(out, t.tlsConfig())
}

// roundTrip sends the request on the socket and returns the response. It starts TLS first, unless config is nil.
func (c *ownConn) roundTrip(out *http.Request, config *tls.Config) (*http.Response, error) {
	c.stream = c.socket
	stopClosing := context.AfterFunc(out.Context(), c.close)

	if config != nil {
		secured := tls.Client(c.socket, config)
		if err := secured.Handshake(); err != nil {
			c.close()
			return nil, fmt.Errorf("TLS handshake: %w", err)
		}
		c.stream = secured
	}

	c.startRequest(out)
	reader := connReaders.Get().(*bufio.Reader)
	response, err := c.readResponse(reader, out)
	if err != nil {
		c.close()
		return nil, c.explain(err)
	}

	if isProtocolSwitch(response) {
		stopClosing() // The new protocol decides how the connection ends.
		response.Body = switchedConn{Conn: c.stream, reader: reader}
		return response, nil
	}

	isAccepted := response.StatusCode < http.StatusMultipleChoices
	if isAccepted {
		c.allowBody()
	}
	response.Body = &ownConnBody{
		body: response.Body, conn: c, reader: reader, stopClosing: stopClosing, isAccepted: isAccepted,
		isKeptAlive: c.idle != nil && !response.Close && response.StatusCode >= http.StatusOK,
	}
	return response, nil
}

// startRequest writes the request. A body is written in the background, because the app may respond before it has read the body.
func (c *ownConn) startRequest(out *http.Request) {
	if out.Body == nil {
		c.writeRequest(out)
		return
	}

	if httpguts.HeaderValuesContainsToken(out.Header["Expect"], "100-continue") {
		c.proceed = make(chan struct{}, 1)
		out.Body = &expectingBody{ReadCloser: out.Body, proceed: c.proceed, canceled: out.Context().Done()}
	}

	c.uploaded = make(chan struct{})
	go func() {
		defer close(c.uploaded)
		c.writeRequest(out)
	}()
}

func (c *ownConn) writeRequest(out *http.Request) {
	writer := connWriters.Get().(*bufio.Writer)
	defer connWriters.Put(writer)
	writer.Reset(c)
	defer writer.Reset(nil)

	err := out.Write(writer)
	if err == nil {
		err = writer.Flush()
	}

	// An app that has stopped reading may still have sent a response. After any other error, it would wait for the rest in vain.
	if err != nil && !c.isBroken {
		c.writeFailure.Store(new(err))
		c.close()
	}
}

func (c *ownConn) Write(data []byte) (int, error) {
	n, err := c.stream.Write(data)
	c.written.Add(int64(n))
	if err != nil {
		c.isBroken = true
		c.writeFailure.Store(new(err))
	}
	return n, err
}

// ReadFrom makes a bufio.Writer pass on each part of a body at once, instead of waiting until its buffer is full.
func (c *ownConn) ReadFrom(body io.Reader) (int64, error) {
	buffer := copyBuffers.Get()
	defer copyBuffers.Put(buffer)
	return io.CopyBuffer(struct{ io.Writer }{c}, body, buffer)
}

func (c *ownConn) allowBody() {
	select {
	case c.proceed <- struct{}{}:
	default:
	}
}

// readResponse attaches the reader to the connection and returns the final response. It passes interim responses to ReverseProxy.
func (c *ownConn) readResponse(reader *bufio.Reader, out *http.Request) (*http.Response, error) {
	limited := &io.LimitedReader{R: c.stream}
	reader.Reset(limited)

	for {
		limited.N = maxResponseHeaderBytes
		response, err := http.ReadResponse(reader, out)
		c.hasResponded = c.hasResponded || limited.N < maxResponseHeaderBytes
		if err != nil && limited.N == 0 {
			return nil, fmt.Errorf("the response headers exceed %d bytes", maxResponseHeaderBytes)
		}
		if err != nil {
			return nil, err
		}

		status := response.StatusCode
		if status/100 != 1 || status == http.StatusSwitchingProtocols {
			limited.N = math.MaxInt64
			return response, nil
		}

		if err := httptrace.ContextClientTrace(out.Context()).Got1xxResponse(status, textproto.MIMEHeader(response.Header)); err != nil {
			return nil, err
		}
		if status == http.StatusContinue {
			c.allowBody()
		}
	}
}

// explain returns the cause of a failed read. The kernel reports a dead machine only once, to either the reader or the writer.
func (c *ownConn) explain(readErr error) error {
	if writeErr := c.writeFailure.Load(); writeErr != nil && !isHostDown(readErr) {
		return *writeErr
	}
	return readErr
}

// close closes the connection. Like HAProxy, it resets a connection that was opened for a single request. After an orderly close, the
// side that has closed first cannot use its port for a minute, which would limit the proxy to 470 requests per second and target. A
// reset would discard unacknowledged data, however.
func (c *ownConn) close() {
	if tcp, isTCP := c.socket.(*net.TCPConn); isTCP && c.idle == nil && !hasUnacknowledgedData(tcp) {
		_ = tcp.SetLinger(0)
	}
	_ = c.socket.Close()
}

// ownConnBody is the body of a response on an ownConn. Close must not be called during Read.
type ownConnBody struct {
	body        io.Reader
	conn        *ownConn
	reader      *bufio.Reader // nil after Close
	stopClosing func() bool
	isAccepted  bool // the status is a success
	isKeptAlive bool // both the backend and the response allow another request on the connection
	isComplete  bool // the body has been read to its end
}

func (b *ownConnBody) Read(buffer []byte) (int, error) {
	if b.reader == nil {
		return 0, http.ErrBodyReadAfterClose
	}

	n, err := b.body.Read(buffer)
	b.isComplete = err == io.EOF
	return n, err
}

// Close closes the connection or keeps it for reuse. It does not read the rest of the response, which may be endless.
func (b *ownConnBody) Close() error {
	if b.reader == nil {
		return nil
	}

	// Bytes beyond the end of the response show that the app and the proxy disagree about its length.
	isReusable := b.isKeptAlive && b.isComplete && b.reader.Buffered() == 0
	b.reader.Reset(nil)
	connReaders.Put(b.reader)
	b.reader = nil

	// The client may be waiting for the end of the response, which follows this call. So wait only while the upload advances.
	for written := int64(-1); b.isUploading() && written != b.conn.written.Load(); {
		written = b.conn.written.Load()
		select {
		case <-b.conn.uploaded:
		case <-time.After(lingerTimeout):
		}
	}

	c := b.conn
	if b.stopClosing() && isReusable && !c.isWriting() && c.writeFailure.Load() == nil && c.idle.add(c.socket) {
		return nil
	}
	c.close()
	return nil
}

// isUploading reports whether the app has confirmed the request before it has received the whole body.
func (b *ownConnBody) isUploading() bool { return b.isAccepted && b.conn.isWriting() }

// isWriting reports whether the goroutine that writes a request with a body is still running.
func (c *ownConn) isWriting() bool {
	if c.uploaded == nil {
		return false
	}

	select {
	case <-c.uploaded:
		return false
	default:
		return true
	}
}

// expectingBody delays the first Read until the app wants the body. That Read makes the client start its upload.
type expectingBody struct {
	io.ReadCloser
	proceed, canceled <-chan struct{}
	hasWaited         bool
}

func (b *expectingBody) Read(buffer []byte) (int, error) {
	if !b.hasWaited {
		b.hasWaited = true
		select {
		case <-b.proceed:
		case <-time.After(continueTimeout):
		case <-b.canceled:
			return 0, context.Canceled
		}
	}
	return b.ReadCloser.Read(buffer)
}

func isProtocolSwitch(response *http.Response) bool {
	return response.StatusCode == http.StatusSwitchingProtocols && response.Header.Get("Upgrade") != "" &&
		httpguts.HeaderValuesContainsToken(response.Header["Connection"], "Upgrade")
}

// switchedConn is a connection after a switch of protocols. Its reader may already hold data of the new protocol.
type switchedConn struct {
	net.Conn
	reader *bufio.Reader
}

func (c switchedConn) Read(buffer []byte) (int, error) { return c.reader.Read(buffer) }
func (c switchedConn) CloseWrite() error               { return closeWrite(c.Conn) }
